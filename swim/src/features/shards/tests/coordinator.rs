//! The coordinator's responses to reports and renewals that are late or out of order.

use std::time::Duration;

use super::{EPOCH, ID, TOKEN, name, owned, report, requester};
use crate::agreed_state::Epoch;
use crate::agreement::LockLimits;
use crate::base::{Time, Token};
use crate::features::feature::fixture::Fixture;
use crate::features::leases::{Leading, LeaseContext};
use crate::features::shards::message::{Owned, Report, Response, Status};
use crate::features::shards::{ShardCause, Shards, WorkerId};
use crate::members::Instance;

const LEASE: Duration = Duration::from_secs(3);

struct Coordinator {
    shards: Shards,
    member: Fixture,
    now: Time,
    epoch: Epoch,
    /// When the leases of earlier coordinators have expired.
    known_from: Time,
}

impl Coordinator {
    fn new(known_from: Duration) -> Coordinator {
        Coordinator {
            shards: Shards::default(),
            member: Fixture::new(name("m1"), Instance(5)),
            now: Time::ZERO,
            epoch: EPOCH.next(),
            known_from: Time::ZERO + known_from,
        }
    }

    fn run<T>(&mut self, act: impl FnOnce(&mut Shards, &mut LeaseContext<'_>) -> T) -> T {
        self.member.at(self.now, |cx| {
            let mut cx = LeaseContext::new(cx);
            cx.family = Some(requester().family);
            cx.leading = Some(Leading {
                epoch: self.epoch,
                previous: self.epoch.previous(),
                family: cx.family,
                limits: LockLimits {
                    since: Time::ZERO,
                    until: self.now + LEASE,
                    former_until: self.known_from,
                    micros: 0,
                },
            });
            act(&mut self.shards, &mut cx)
        })
    }

    /// The version and the shards of the assignment, unless the worker has lost.
    fn report(&mut self, report: Report) -> Option<(Token, Vec<Owned>)> {
        let from = (&requester(), self.epoch);
        let response =
            self.run(|shards, cx| shards.on_report(from, &[], (&[report], Vec::new()), cx));
        let Some(Response::Reported { mut statuses, .. }) = response else {
            panic!("{response:?}");
        };
        let status = statuses.remove(0);
        if let Status::Assigned {
            version, shards, ..
        } = status
        {
            return Some((version, shards));
        }
        assert_eq!(status, Status::Lost);
        None
    }

    fn renews(&mut self, version: Token) -> bool {
        let workers = vec![(ID, version)];
        let response = self.run(|shards, cx| shards.on_renew(&requester(), workers, None, cx));
        matches!(response, Some(Response::Renewed { stale, .. }) if stale.is_empty())
    }
}

#[test]
fn a_renewal_extends_only_the_current_version_of_a_live_session() {
    let mut coordinator = Coordinator::new(Duration::ZERO);
    let (first, shards) = coordinator.report(report(ID, Token(0), vec![])).unwrap();
    assert!(coordinator.renews(first));
    coordinator.report(report(WorkerId(2), Token(0), vec![]));
    assert!(!coordinator.renews(first), "a shard has been revoked since");
    let (second, shards) = coordinator.report(report(ID, first, shards)).unwrap();
    assert!(coordinator.renews(second));
    coordinator.now += LEASE;
    assert!(!coordinator.renews(second));
    assert_eq!(coordinator.report(report(ID, second, shards)), None);
}

#[test]
fn a_repeated_release_does_not_free_a_shard_that_has_come_back() {
    let mut coordinator = Coordinator::new(Duration::ZERO);
    let (first, shards) = coordinator.report(report(ID, Token(0), vec![])).unwrap();
    let release = report(ID, first, shards[1..].to_vec());
    let regranted = coordinator.report(release.clone()).unwrap();
    assert!(regranted.1[0].token > first);
    assert_eq!(coordinator.report(release), Some(regranted));
}

#[test]
fn a_claim_is_accepted_once_and_only_while_earlier_leases_may_be_valid() {
    let claim = |id, shard| report(id, TOKEN, vec![owned(shard, TOKEN)]);
    let mut coordinator = Coordinator::new(Duration::from_secs(1));
    let meant_for_earlier = |shards: &mut Shards, cx: &mut LeaseContext<'_>| {
        shards.on_report(
            (&requester(), EPOCH),
            &[],
            (&[claim(ID, 0)], Vec::new()),
            cx,
        )
    };
    assert_eq!(coordinator.run(meant_for_earlier), None);
    let (_, shards) = coordinator.report(claim(ID, 0)).unwrap();
    assert_eq!(shards.len(), 1, "the other shard may have an owner");
    assert_eq!(coordinator.report(claim(WorkerId(2), 0)), None);
    let (from, closed) = (
        (&requester(), coordinator.epoch),
        [(ID, ShardCause::Closed)],
    );
    coordinator.run(|shards, cx| shards.on_report(from, &closed, (&[], Vec::new()), cx));
    assert_eq!(coordinator.report(claim(ID, 0)), None, "it arrived late");
    assert_eq!(coordinator.report(claim(WorkerId(2), 2)), None);
    coordinator.now = coordinator.known_from;
    assert_eq!(coordinator.report(claim(WorkerId(2), 1)), None);
}

#[test]
fn a_grant_waits_for_a_new_epoch_when_the_tokens_run_out() {
    let mut coordinator = Coordinator::new(Duration::ZERO);
    let last = coordinator.run(|shards, cx| {
        let tenure = &mut shards.active_table(cx).unwrap().tenure;
        std::iter::from_fn(|| tenure.token()).last().unwrap()
    });
    let join = report(ID, Token(0), vec![]);
    assert_eq!(coordinator.report(join.clone()), Some((Token(0), vec![])));
    coordinator.epoch = coordinator.epoch.next();
    coordinator.now += Duration::from_secs(1);
    coordinator.run(|shards, cx| shards.on_timers(cx));
    let (_, shards) = coordinator.report(join).unwrap();
    assert!(shards.len() == 2 && shards[0].token > last);
}
