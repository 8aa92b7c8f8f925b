//! The state that members keep across restarts, and what they must not do without it.

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{Quorum, State};

use crate::support::*;
use crate::verdicts::{agreed_with, agreed_with_three_voters, quorum, view};
use crate::verdicts_under_faults::{all_but, voting};

#[test]
fn non_voting_members_form_no_new_cluster_without_the_voters() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = agreed_with(seed, 8, |at| {
            let mut launch = Launch::numbered(at);
            launch.config.expect = 3;
            launch.config.voters = 3;
            launch.seed("10.0.0.0:7946").seed("10.0.0.3:7946")
        });
        let lineage = cluster
            .node(pids[0])
            .mark()
            .expect("the member has a history")
            .lineage;
        let voting = voting(&cluster, &pids);
        let others = all_but(&pids, &voting);
        assert_eq!((voting.len(), others.len()), (3, 5));
        for pid in &pids {
            cluster.crash(*pid);
        }
        let again: Vec<Pid> = others.iter().map(|pid| cluster.restart(*pid)).collect();
        cluster.run_for(secs(30));
        for pid in &again {
            let mark = cluster
                .node(*pid)
                .mark()
                .expect("the member remembers its history");
            assert_eq!(mark.lineage, lineage);
            assert_eq!(quorum(&cluster, *pid), Quorum::Lost);
        }
        for pid in &voting {
            cluster.restart(*pid);
        }
        must(&mut cluster, secs(60), "all agree", Cluster::is_unanimous);
        cluster.check();
    }
}

#[test]
fn a_lone_survivor_recovers_the_quorum_and_removes_the_others() {
    for seed in seeds_for_cases(0..10, 2) {
        let (mut cluster, pids) = agreed_with(seed, 3, Launch::numbered);
        let survivor = *cluster
            .dice()
            .sample(&pids, 1)
            .first()
            .expect("one of three");
        let gone: Vec<Pid> = pids.into_iter().filter(|pid| *pid != survivor).collect();
        for pid in &gone {
            if seed % 2 == 0 {
                cluster.crash(*pid);
            } else {
                cluster.crash_host(*pid);
            }
        }
        must(&mut cluster, secs(60), "the quorum is lost", |cluster| {
            all_see_state(cluster, &[survivor], &gone, State::Unreachable)
                && quorum(cluster, survivor) == Quorum::Lost
        });
        let name = cluster.launched(survivor).name.clone();
        cluster
            .recover(survivor, &[name])
            .expect("the quorum is lost");
        must(
            &mut cluster,
            secs(10),
            "the others are removed",
            |cluster| all_see_state(cluster, &[survivor], &gone, State::Dead),
        );
        for pid in &gone {
            cluster.restart(*pid);
        }
        must(&mut cluster, secs(60), "all agree", Cluster::is_unanimous);
        cluster.check();
    }
}

/// The returning member knows none of the current voters' keys, and lacks more cuts than any member
/// retains. In half of the runs it also restarts, and loads its old roster from disk.
#[test]
fn a_member_rejoins_after_all_voters_were_replaced() {
    for seed in seeds_for_cases(0..4, 2) {
        let (mut cluster, pids) = agreed_with_three_voters(seed, 9);
        let away = all_but(&pids, &voting(&cluster, &pids))[0];
        cluster.partition(&[away]);
        let before = view(&cluster, away);
        // Wait until it is removed, or it could be appointed as a voter.
        cluster.run_for(secs(20));
        for voter in voting(&cluster, &pids) {
            cluster.crash(voter);
            must(
                &mut cluster,
                secs(120),
                "the voter is replaced",
                |cluster| {
                    let some = all_but(&cluster.up(), &[away])[0];
                    let names = cluster.node(some).agreement(cluster.clock(some)).voters;
                    names.len() == 3 && !names.contains(&cluster.launched(voter).name)
                },
            );
        }
        let others = all_but(&cluster.up(), &[away]);
        let votes = voting(&cluster, &others);
        let mut busy = all_but(&others, &votes)[0];
        let some = votes[0];
        while view(&cluster, some).0 < before.0 + 300 {
            cluster.crash(busy);
            busy = cluster.restart(busy);
            must(
                &mut cluster,
                secs(60),
                "the restarted member has rejoined",
                |cluster| quorum(cluster, busy) == Quorum::Held,
            );
        }
        if seed % 2 == 0 {
            cluster.crash(away);
            cluster.restart(away);
        }
        cluster.network().heal();
        must(&mut cluster, secs(300), "all agree", Cluster::is_unanimous);
        cluster.check();
    }
}
