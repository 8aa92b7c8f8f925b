//! Round-trip times between members, measured on demand.

use muster_swim::sim::{Cluster, Latency, Launch, Pid};
use muster_swim::{LatencyRow, Name};

use crate::support::*;
use crate::verdicts::{agreed, agreed_with};

fn names(cluster: &Cluster, pids: &[Pid]) -> Vec<Name> {
    let names = pids.iter().map(|pid| cluster.launched(*pid).name.clone());
    names.collect()
}

/// Each member's times in whole milliseconds, or why it has none.
fn measure(cluster: &mut Cluster, pids: &[Pid]) -> Vec<String> {
    let ticket = cluster.measure_latency(pids[0], &names(cluster, pids));
    cluster.run_for(ms(3_010));
    let rows = cluster
        .take_latency(pids[0], ticket)
        .expect("it is complete");
    let shown = |row| {
        let LatencyRow::Measured(times) = row else {
            return format!("{row:?}");
        };
        let shown = |time: &Option<std::time::Duration>| match time {
            Some(time) => (time.as_millis() / 10 * 10).to_string(),
            None => "-".to_owned(),
        };
        times.iter().map(shown).collect::<Vec<_>>().join(" ")
    };
    rows.into_iter().map(shown).collect()
}

#[test]
fn a_slow_link_stands_out_and_each_failure_is_named() {
    let (mut cluster, pids) = agreed_with(1, 6, Launch::numbered);
    let (one, other) = (cluster.host(pids[1]), cluster.host(pids[2]));
    cluster.network().link(one, other).latency = Latency::Uniform(ms(40)..ms(41));
    cluster.pause(pids[4]);
    let expected = [
        "- 0 0 0 -",
        "0 - 40 0 -",
        "0 40 - 0 -",
        "0 0 0 - -",
        "Silent",
    ];
    assert_eq!(measure(&mut cluster, &pids[..5]), expected);
    cluster.network().link(one, other).latency = Latency::Uniform(ms(20)..ms(21));
    assert_eq!(
        measure(&mut cluster, &pids[..3])[1],
        "0 - 40",
        "it is cached"
    );
    assert_eq!(measure(&mut cluster, &pids[..3])[1], "0 - 20");
}

#[test]
fn many_readers_cause_bounded_traffic_and_no_suspicion() {
    let (mut cluster, pids) = agreed(1, 100);
    let (all, since) = (names(&cluster, &pids), cluster.now());
    let sent = |cluster: &mut Cluster, act: &dyn Fn(&mut Cluster, usize)| {
        let before = cluster.traffic(pids[0]);
        for round in 0..10 {
            act(cluster, round);
            cluster.run_for(secs(1));
        }
        cluster.traffic(pids[0]).since(&before).datagrams_sent / 10
    };
    let idle = sent(&mut cluster, &|_, _| {});
    let flooded = sent(&mut cluster, &|cluster, round| {
        for (reader, pid) in pids[..10].iter().enumerate() {
            let others = all.iter().cycle().skip(1 + round * 10 + reader * 9);
            let selection: Vec<Name> = all[..1].iter().chain(others).take(40).cloned().collect();
            cluster.measure_latency(*pid, &selection);
        }
    });
    // Its own pings, and its acks to those of the others.
    assert!((idle + 30..idle + 200).contains(&flooded), "{flooded}");
    assert_eq!(all_events(&cluster, "member-suspect", since), []);
    cluster.run_for(secs(15));
    assert!(sent(&mut cluster, &|_, _| {}) <= idle + 1);
}
