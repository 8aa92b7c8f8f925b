//! The encoding of shard messages, and the rejection of invalid ones.

use super::message::{
    Change, Failed, MAX_AGE_SECONDS, Owned, Report, Request, Reservation, Response, Spec, Status,
};
use super::{
    FailingShard, GroupTable, GroupTotals, PastOwner, ShardAnswer, ShardCause, ShardInfo,
    ShardLimit, ShardOwner, ShardQuery, ShardState, WaitReason, WorkerId, WorkerInfo,
};
use crate::agreed_state::Epoch;
use crate::base::{Token, limits};
use crate::features::feature::{decode, encode};
use crate::features::leases::{Failure, FailureKind, Requester};
use crate::members::{Instance, Name};

mod coordinator;

const EPOCH: Epoch = Epoch(1_767_225_601);
const TOKEN: Token = Token(1_767_225_601_000_007);
const ID: WorkerId = WorkerId(0x6474_8462_0403_c505);

fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

fn requester() -> Requester {
    Requester {
        name: name("m3"),
        session: Instance(1_767_225_600_000_003),
        family: 0x1234_8462_0403_c505,
    }
}

fn owned(shard: u32, token: Token) -> Owned {
    Owned {
        shard,
        token,
        is_revoked: false,
        age_seconds: 70,
    }
}

fn report(id: WorkerId, version: Token, shards: Vec<Owned>) -> Report {
    let spec = Spec {
        group: name("orders"),
        count: 2,
        name: name(&format!("w{}", id.0 % 10)),
        is_named: true,
        grace_ms: 0,
    };
    Report {
        id,
        spec,
        version,
        is_leaving: false,
        is_drained: false,
        left_ms: 0,
        shards,
    }
}

fn requests() -> Vec<(&'static str, Request)> {
    let (from, group) = (requester(), name("orders"));
    let reservation = Reservation {
        group: group.clone(),
        count: 16,
        worker: name("w1"),
        left_ms: 2_500,
        shards: vec![3, 4],
    };
    let query = |query| Request::Query { query, from: 5 };
    vec![
        (
            "report",
            Request::Report {
                from: from.clone(),
                epoch: EPOCH,
                closed: vec![(ID, ShardCause::Closed), (ID, ShardCause::Leaving)],
                reports: vec![report(ID, TOKEN, vec![owned(1, TOKEN)])],
            },
        ),
        (
            "renew",
            Request::Renew {
                from,
                workers: vec![(ID, TOKEN)],
            },
        ),
        ("changed", Request::Changed { workers: vec![ID] }),
        ("query-groups", query(ShardQuery::Groups)),
        ("query-table", query(ShardQuery::Table(group.clone()))),
        ("query-shard", query(ShardQuery::Shard(group.clone(), 3))),
        ("query-key", query(ShardQuery::Key(group, 0xcbf4_3926))),
        (
            "watch",
            Request::Watch {
                since: Some((EPOCH, 9)),
            },
        ),
        (
            "report-failures",
            Request::ReportFailures {
                from: requester(),
                epoch: EPOCH,
                closed: Vec::new(),
                reports: vec![report(ID, TOKEN, Vec::new())],
                failures: vec![Failed {
                    id: ID,
                    shards: vec![(1, TOKEN, Failure::new(FailureKind::Error, "no database"))],
                }],
            },
        ),
        (
            "failing",
            Request::Failing {
                group: name("orders"),
                shards: (3, 15),
            },
        ),
        ("failing-totals", Request::FailingTotals),
        (
            "handover",
            Request::HandOver {
                reservations: vec![reservation],
            },
        ),
    ]
}

fn table(owner: &ShardOwner) -> GroupTable {
    let past = PastOwner {
        owner: owner.clone(),
        held_ms: 70_000,
        ended_ms: 300,
        cause: ShardCause::Rebalanced,
    };
    let states = [
        ShardState::Owned(owner.clone()),
        ShardState::Moving(owner.clone()),
        ShardState::Reserved(name("w1")),
        ShardState::Free,
        ShardState::Unknown,
    ];
    let shard = |(shard, state)| ShardInfo {
        shard,
        state,
        age_ms: 200,
        past: Vec::from_iter((shard == 0).then(|| past.clone())),
    };
    GroupTable {
        name: name("orders"),
        count: 5,
        shards: (0..).zip(states).map(shard).collect(),
        workers: vec![WorkerInfo {
            name: name("w1"),
            member: name("m3"),
            waiting: Some(WaitReason::Leaving),
            shards: 2,
        }],
        known_ms: 90_000,
        failing: Vec::new(),
    }
}

fn responses() -> Vec<(&'static str, Response)> {
    let (group, lease_ms) = (name("orders"), 2_900);
    let owner = ShardOwner {
        worker: name("w1"),
        member: name("m3"),
        token: TOKEN,
    };
    let statuses = vec![
        Status::Assigned {
            version: TOKEN,
            waiting: Some(WaitReason::Recovering),
            shards: vec![owned(1, TOKEN)],
        },
        Status::Lost,
        Status::Retry,
        Status::OtherCount(16),
        Status::Full(ShardLimit::Members),
        Status::TooOld(name("m1")),
    ];
    let totals = GroupTotals {
        name: group.clone(),
        count: 16,
        workers: 2,
        owned: 8,
        moving: 4,
        reserved: 3,
        unowned: 1,
        failing: 0,
    };
    let listed = |answer| Response::Listed {
        answer,
        next: Some(7),
    };
    vec![
        ("done", Response::Done),
        ("not-leading", Response::NotLeading),
        ("reported", Response::Reported { lease_ms, statuses }),
        (
            "renewed",
            Response::Renewed {
                lease_ms,
                stale: vec![ID],
            },
        ),
        ("listed-groups", listed(ShardAnswer::Groups(vec![totals]))),
        ("listed-table", listed(ShardAnswer::Table(table(&owner)))),
        (
            "failing",
            Response::Failing {
                shards: vec![FailingShard {
                    shard: 3,
                    failures: 2,
                    failure: Failure::new(FailureKind::Stalled, "10s"),
                    worker: name("w1"),
                    member: name("m3"),
                    age_ms: 300,
                }],
                next: Some(4),
            },
        ),
        (
            "failing-totals",
            Response::FailingTotals(vec![(name("orders"), 2)]),
        ),
        ("no-such-group", Response::NoSuchGroup),
        ("no-such-shard", Response::NoSuchShard { count: 16 }),
        (
            "changes",
            Response::Changes {
                at: (EPOCH, 9),
                has_more: true,
                groups: Some(vec![(group.clone(), 16)]),
                changes: vec![Change {
                    group,
                    owner: Some(owner),
                    shards: vec![3, 4],
                }],
            },
        ),
    ]
}

/// One message of each kind: its golden file, a description, and its bytes.
pub(crate) fn samples() -> Vec<(String, String, Vec<u8>)> {
    let requests = requests().into_iter();
    let requests =
        requests.map(|(file, of)| (format!("request-{file}"), format!("{of:?}"), encode(&of)));
    let responses = responses().into_iter();
    let responses =
        responses.map(|(file, of)| (format!("response-{file}"), format!("{of:?}"), encode(&of)));
    requests.chain(responses).collect()
}

#[test]
fn truncated_and_overlong_messages_are_rejected() {
    for (file, _, bytes) in samples() {
        let is_one = |bytes: &[u8]| match file.starts_with("request") {
            true => decode::<Request>(bytes).is_some(),
            false => decode::<Response>(bytes).is_some(),
        };
        assert!(is_one(&bytes), "{file}");
        assert!(
            is_one(&[&bytes[..], &[3, 200, 1, 7]].concat()),
            "{file}, with a later field"
        );
        assert!((0..bytes.len()).all(|end| !is_one(&bytes[..end])), "{file}");
        assert!(!is_one(&[&bytes[..], b"x"].concat()), "{file}");
    }
    let workers = vec![ID; limits::MEMBER_WORKERS + 1];
    assert_eq!(
        decode::<Request>(&encode(&Request::Changed { workers })),
        None
    );
}

#[test]
fn the_largest_report_fits_into_one_call() {
    let (long, token) = (name(&"n".repeat(limits::NAME_BYTES)), Token(1 << 53));
    let shard = |shard| Owned {
        age_seconds: MAX_AGE_SECONDS,
        ..owned(shard, token)
    };
    let mut report = report(ID, token, (0..limits::GROUP_SHARDS).map(shard).collect());
    (report.spec.group, report.spec.name) = (long.clone(), long.clone());
    let closed = vec![(WorkerId(u64::MAX), ShardCause::Closed); limits::MEMBER_WORKERS];
    let mut room = super::message::Room::after(256);
    assert!(room.fits(&closed) && room.fits(&report));
    let request = Request::Report {
        from: Requester {
            name: long,
            ..requester()
        },
        epoch: EPOCH,
        closed,
        reports: vec![report],
    };
    assert!(encode(&request).len() <= limits::CALL_BYTES);
}

#[test]
fn a_group_is_stopped_only_if_its_last_worker_stopped_gracefully_or_is_drained() {
    let now = crate::base::time::Time::ZERO;
    let working = report(ID, TOKEN, Vec::new());
    let drained = Report {
        is_drained: true,
        ..working.clone()
    };
    let mut group = super::group::Group::new(2, now);
    for (cause, is_stopped) in [
        (ShardCause::Closed, false),
        (ShardCause::Left, true),
        (ShardCause::NotRenewed, false),
        (ShardCause::Leaving, true),
    ] {
        let worker = group.join(&requester(), &working, now);
        assert!(!group.is_stopped());
        group.remove(worker, cause, now);
        assert_eq!(group.is_stopped(), is_stopped, "{cause:?}");
    }
    let [crashes, stays] = [(); 2].map(|()| group.join(&requester(), &working, now));
    group.remove(crashes, ShardCause::Closed, now);
    group.update(stays, &drained, now);
    assert!(group.is_stopped(), "the crash came before the drain");
    let crashes = group.join(&requester(), &working, now);
    group.remove(crashes, ShardCause::Closed, now);
    group.update(stays, &drained, now);
    assert!(!group.is_stopped(), "the crash came after the drain");
}
