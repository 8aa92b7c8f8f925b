use std::net::SocketAddr;
use std::time::Duration;

use super::{Resolved, Seed, check, judge, judge_all};
use crate::cli::commands::doctor::finding::{Finding, Grade};
use crate::cli::support::own_address::OwnAddress;

fn seed(name: &str) -> Seed {
    Seed {
        name: name.to_owned(),
        joined: true,
        last_error: None,
    }
}

fn addr(last: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, last], 7946))
}

fn judged(seed: &Seed, outcome: Result<Vec<SocketAddr>, String>, took_ms: u64) -> Finding {
    let took = Duration::from_millis(took_ms);
    judge(seed, Some(&Resolved { outcome, took }), false)
}

#[test]
fn resolved_seed_is_ok_and_lists_its_addresses() {
    let finding = judged(&seed("db:7946"), Ok((1..=6).map(addr).collect()), 12);
    assert_eq!(finding.grade, Grade::Ok);
    assert_eq!(
        finding.found,
        "db:7946 is 10.0.0.1:7946, 10.0.0.2:7946, 10.0.0.3:7946, 10.0.0.4:7946 and 2 more, \
         resolved in 12 ms"
    );
}

#[test]
fn unresolved_seed_fails() {
    let unknown = judged(&seed("db:1"), Err("no such name".to_owned()), 3);
    assert_eq!(unknown.grade, Grade::Fail);
    assert_eq!(unknown.found, "db:1 does not resolve: no such name");
    assert_eq!(judged(&seed("db:1"), Ok(Vec::new()), 3).grade, Grade::Fail);
    let late = judge(&seed("db:1"), None, false);
    assert_eq!(late.grade, Grade::Fail);
    assert!(late.found.contains("within 5s"), "{late:?}");
}

#[test]
fn slow_or_failed_seed_warns() {
    let slow = judged(&seed("db:1"), Ok(vec![addr(2)]), 1_001);
    assert_eq!(slow.grade, Grade::Warn);
    let failed = Seed {
        joined: false,
        last_error: Some("it does not answer".to_owned()),
        ..seed("db:1")
    };
    let failed = judged(&failed, Ok(vec![addr(2)]), 1);
    assert_eq!(failed.grade, Grade::Warn);
    assert!(
        failed
            .found
            .contains("the last attempt failed: it does not answer"),
        "{failed:?}"
    );
}

#[test]
fn warns_only_if_every_seed_is_this_member() {
    let answer = |addresses: &[u8]| {
        Some(Resolved {
            outcome: Ok(addresses.iter().copied().map(addr).collect()),
            took: Duration::ZERO,
        })
    };
    let seeds = [seed("a:1"), seed("b:1")];
    let grades = |answers: [Option<Resolved>; 2]| -> Vec<Grade> {
        let found = judge_all(&seeds, &answers, |of| *of == addr(1));
        found.iter().map(|finding| finding.grade).collect()
    };
    let (ok, warn, fail) = (Grade::Ok, Grade::Warn, Grade::Fail);
    assert_eq!(grades([answer(&[1]), answer(&[1, 1])]), [ok, ok, warn]);
    assert_eq!(grades([answer(&[1]), answer(&[1, 2])]), [ok, ok]);
    assert_eq!(grades([answer(&[1]), None]), [ok, fail]);
}

#[test]
fn names_are_looked_up() {
    let own = OwnAddress {
        advertised: SocketAddr::from(([127, 0, 0, 1], 7946)),
        bind: None,
        others: Vec::new(),
    };
    let seeds = [
        "127.0.0.1:7946",
        "127.0.0.2:7946",
        "127.0.0.1:7947",
        // The resolver rejects an empty label without asking a name server.
        "nowhere..invalid:1",
    ];
    let found = check(&seeds.map(seed), &own);
    let grades: Vec<(Grade, bool)> = found
        .iter()
        .map(|finding| {
            (
                finding.grade,
                finding.found.ends_with(": this member itself"),
            )
        })
        .collect();
    let (ok, fail) = (Grade::Ok, Grade::Fail);
    assert_eq!(
        grades,
        [(ok, true), (ok, false), (ok, false), (fail, false)],
        "{found:?}"
    );
    assert_eq!(
        check(&[seed("127.0.0.1:7946")], &own).len(),
        2,
        "all are this member"
    );
    assert_eq!(check(&[], &own).len(), 1, "an empty list is reported too");
}
