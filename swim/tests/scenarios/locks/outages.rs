//! How long an outage a lock survives, as `docs/locks.md` states it.

use muster_swim::sim::Launch;
use muster_swim::{Config, LockNews};

use super::{coordinator, new, next_news};
use crate::support::*;
use crate::verdicts::agreed_with;

#[test]
fn a_lease_setting_above_the_default_lengthens_the_lease_of_locks() {
    for (lease, expected) in [(500, 3_000), (2_400, 3_000), (8_000, 13_650)] {
        let lease = ms(lease);
        let launch = |number| Launch {
            config: Config {
                lease,
                ..Config::lan()
            },
            ..Launch::numbered(number)
        };
        let (mut cluster, pids) = agreed_with(1, 3, launch);
        cluster.run_for(secs(60));
        let leader = coordinator(&cluster, &pids);
        let holder = *pids.iter().find(|pid| **pid != leader).expect("a member");
        let lock = cluster.lock(holder, new(None)).expect("a valid request");
        let granted = (0..3).find_map(|_| match next_news(&mut cluster, holder, lock, 5_000)? {
            LockNews::Held { lease, .. } => Some(lease),
            LockNews::Waits { .. }
            | LockNews::Lost { .. }
            | LockNews::Refused { .. }
            | LockNews::Changed(_) => None,
        });
        let granted = granted.expect("the lock is free");
        assert!(
            (ms(expected - 500)..=ms(expected)).contains(&granted),
            "{granted:?} with lease = {lease:?}"
        );
    }
}
