//! Members of two releases in one cluster.

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Answer, Ticket, VoterProtocol};

use crate::support::*;

/// Five voters, of which the second and the fourth use the protocol of release 0.1.
fn mixed(seed: u64) -> (Cluster, Vec<Pid>) {
    let mut cluster = Cluster::new(seed, options());
    let pids = cluster.grow(5, |at| {
        let mut launch = Launch::numbered(at + 1);
        launch.config.voters = 5;
        launch.config.protocol = if at % 2 == 0 { 2 } else { 1 };
        launch
    });
    must(&mut cluster, secs(30), "all agree", Cluster::is_unanimous);
    must(&mut cluster, secs(30), "all vote", |cluster| {
        let agreement = cluster.node(pids[0]).agreement(cluster.clock(pids[0]));
        agreement.voters.len() == 5
    });
    (cluster, pids)
}

fn protocols(cluster: &mut Cluster, at: Pid) -> Vec<Option<u8>> {
    let ticket: Ticket = cluster.ask_protocols(at);
    let answer = |cluster: &Cluster| {
        let mut answers = cluster.answers(at).iter();
        answers.find(|(of, _)| *of == ticket).cloned()
    };
    must(cluster, secs(5), "the query is answered", |cluster| {
        answer(cluster).is_some()
    });
    match answer(cluster) {
        Some((_, Answer::Protocols(speakers))) => {
            let names: Vec<&str> = speakers
                .iter()
                .map(|one: &VoterProtocol| one.name.as_str())
                .collect();
            assert_eq!(names, ["n1", "n2", "n3", "n4", "n5"]);
            speakers.into_iter().map(|one| one.protocol).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_voter_reports_its_protocol_version() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = mixed(seed);
        let mixed = [Some(2), Some(1), Some(2), Some(1), Some(2)];
        assert_eq!(protocols(&mut cluster, pids[0]), mixed);
        // The upgraded member reports its new version, and the dead member reports none.
        let upgraded = {
            let mut launch = cluster.launched(pids[1]).clone();
            cluster.crash(pids[1]);
            launch.config.protocol = 2;
            cluster.launch(launch)
        };
        must(&mut cluster, secs(30), "the member is back", |cluster| {
            cluster.node(upgraded).present() == 5 && cluster.is_unanimous()
        });
        cluster.crash(pids[4]);
        let now = [Some(2), Some(2), Some(2), Some(1), None];
        assert_eq!(protocols(&mut cluster, upgraded), now);
        cluster.check();
    }
}
