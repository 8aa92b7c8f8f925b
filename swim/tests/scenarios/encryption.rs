//! An encrypted datagram is bound to its recipient's name. A member with a different name at that
//! address cannot decrypt it, but is still discovered.

use muster_swim::sim::{Cluster, Condition, Launch, Pid};
use muster_swim::{Key, Keyring, Plaintext, State, Stop};

use crate::support::*;

pub(crate) fn encrypted(launch: Launch) -> Launch {
    let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)]).expect("a valid keyring");
    launch.keys(ring, Plaintext::Refuse)
}

fn non_voting_encrypted(at: usize) -> Launch {
    encrypted(non_voting(at))
}

fn forged(cluster: &Cluster) -> u64 {
    let dropped = |pid: Pid| cluster.node(pid).stats().dropped.forged;
    cluster.up().into_iter().map(dropped).sum()
}

/// A seed is only an address, so the joining member does not know its name.
#[test]
fn a_new_member_joins_without_knowing_the_name_of_its_seed() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = settled_with(seed, options(), 5, non_voting_encrypted);
        let late = non_voting_encrypted(9).seed(cluster.launched(pids[3]).addr);
        let late = cluster.launch(late);
        must(&mut cluster, secs(5), "the member joins", Cluster::agrees);
        assert_eq!(cluster.state(late, pids[0]), Some(State::Alive));
        assert_eq!(forged(&cluster), 0);
        cluster.check();
    }
}

#[test]
fn a_member_at_the_address_of_a_dead_one_is_not_mistaken_for_it() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled_with(seed, options(), 8, non_voting_encrypted);
        cluster.crash(pids[4]);
        let mut launch = non_voting_encrypted(20).seed(cluster.launched(pids[0]).addr);
        launch.addr = cluster.launched(pids[4]).addr;
        let successor = cluster.launch(launch);
        let others = cluster.up();
        must(&mut cluster, secs(20), "the crash is detected", |cluster| {
            all_see_state(cluster, &others, &pids[4..5], State::Unreachable)
        });
        must(
            &mut cluster,
            secs(10),
            "the new member is known",
            Cluster::agrees,
        );
        assert!(all_see_state(&cluster, &others, &[successor], State::Alive));
        assert!(
            forged(&cluster) > 0,
            "it received datagrams meant for the dead member"
        );
        cluster.run_for(secs(120));
        assert!(cluster.agrees());
    }
}

/// The new member knows nobody, but the others keep contacting their seeds (design: Healing).
#[test]
fn a_member_without_seeds_at_a_seed_address_is_discovered() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = settled_with(seed, options(), 5, non_voting_encrypted);
        let gone = pids[0];
        cluster.crash(gone);
        let others = cluster.up();
        must(&mut cluster, secs(20), "the crash is detected", |cluster| {
            all_see_state(cluster, &others, &[gone], State::Unreachable)
        });
        let mut launch = non_voting_encrypted(20);
        launch.addr = cluster.launched(gone).addr;
        let successor = cluster.launch(launch);
        must(
            &mut cluster,
            secs(120),
            "the new member is known",
            |cluster| {
                cluster.agrees() && all_see_state(cluster, &others, &[successor], State::Alive)
            },
        );
        cluster.check();
    }
}

/// The path between two members is cut. Relays ping for them, and encrypt those pings themselves.
#[test]
fn indirect_probes_work_with_encryption() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = settled_with(seed, options(), 6, non_voting_encrypted);
        let [one, other] = [pids[1], pids[4]].map(|pid| cluster.launched(pid).addr.ip());
        let since = cluster.now();
        cluster.network().cut_both_ways(one, other);
        cluster.run_for(secs(60));
        for kind in ["member-suspect", "member-unreachable"] {
            assert_eq!(all_events(&cluster, kind, since), [], "{kind}");
        }
        assert_eq!(forged(&cluster), 0);
    }
}

/// If most members have restarted since the older one was cut off, the older one loses the name.
#[test]
fn a_duplicate_name_stays_with_the_member_that_answers() {
    for (seed, meets) in seeds(0..20)
        .into_iter()
        .zip([false, true].into_iter().cycle())
    {
        let (mut cluster, pids) = settled_with(seed, options(), 9, non_voting_encrypted);
        let older = pids[4];
        if !meets {
            cluster.partition(&[older]);
            cluster.run_for(secs(30));
        }
        let mut launch = non_voting_encrypted(4).seed(cluster.launched(pids[0]).addr);
        launch.addr = Launch::numbered(44).addr;
        let newer = cluster.launch(launch);
        if !meets {
            // These restarted members have never heard from the older one.
            for pid in [
                pids[1], pids[2], pids[3], pids[5], pids[6], pids[7], pids[8],
            ] {
                cluster.crash(pid);
                cluster.restart(pid);
                cluster.run_for(secs(5));
            }
            cluster.network().heal();
        }
        let (stays, ends) = if meets {
            (older, newer)
        } else {
            (newer, older)
        };
        must(&mut cluster, secs(120), "the other one stops", |cluster| {
            let stopped = cluster.condition(ends);
            let taken = matches!(stopped, Condition::Stopped(Stop::NameTaken { .. }, _));
            taken || cluster.node(ends).lost_name()
        });
        must(
            &mut cluster,
            secs(60),
            "all agree on the remaining one",
            Cluster::agrees,
        );
        assert_eq!(*cluster.condition(stays), Condition::Running);
        cluster.check();
    }
}
