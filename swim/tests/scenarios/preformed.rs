//! A cluster that starts already formed, as in large simulations, behaves like one whose members
//! joined.

use muster_swim::sim::scenario::{BuiltIn, Outcome, Run, RunOptions};
use muster_swim::sim::{Cluster, Faults, Launch, Options};
use muster_swim::{Config, State};

use crate::support::*;
use crate::verdicts_under_faults::{all_but, voting};

fn outcome(mut run: Run) -> Outcome {
    while run.advance() {}
    run.finish()
}

#[test]
fn a_formed_cluster_has_normal_traffic_and_detection_times() {
    for name in ["quiet", "crash"] {
        let built_in = BuiltIn::named(name).expect("it exists");
        let scenario = built_in.scenario(200, &Config::lan(), &Faults::default());
        let [joined, formed] = [Run::new, Run::formed].map(|start| {
            outcome(start(&scenario, 1, RunOptions::default()).expect("a valid scenario"))
        });
        assert_eq!(formed.violations, []);
        let ratio = formed.traffic.packets_sent / joined.traffic.packets_sent;
        assert!((0.95..1.05).contains(&ratio), "{name}: {ratio}");
        assert_eq!(formed.sizes_at_end, joined.sizes_at_end);
        let mut known = formed.fates.iter().map(|fate| fate.everywhere);
        assert!(known.all(|after| after.is_some_and(|after| after < ms(100))));
    }
}

#[test]
fn a_formed_cluster_handles_crashes_restarts_and_joins() {
    let options = Options {
        watch: false,
        ..options()
    };
    let mut cluster = Cluster::new(1, options);
    let seeded = |at| Launch::numbered(at).seed(Launch::numbered(50).addr);
    let pids: Vec<_> = (0..200).map(|at| cluster.launch(seeded(at))).collect();
    cluster.form();
    assert!(
        cluster.agrees(),
        "all members know each other from the start"
    );
    cluster.run_for(secs(15));
    assert_eq!(voting(&cluster, &pids).len(), 5);
    let dead = [pids[0], pids[77]];
    dead.iter().for_each(|pid| cluster.crash_host(*pid));
    must(&mut cluster, secs(5), "both are removed", |cluster| {
        all_see_state(cluster, &all_but(&pids, &dead), &dead, State::Dead)
    });
    for at in [0, 77, 200] {
        cluster.launch(seeded(at));
    }
    must(&mut cluster, secs(10), "all are members", |cluster| {
        cluster.agrees() && cluster.is_unanimous()
    });
    for pid in cluster.up() {
        cluster.node(pid).check_invariants();
    }
}
