//! What a store keeps, exchanges and writes to its file.

use std::fs;
use std::time::Duration;

use super::*;
use crate::history::file::FILE;

#[test]
fn busy_locks_do_not_push_out_a_death() {
    let mut store = Store::new(Limits {
        bytes: 64 << 10,
        ..Limits::DEFAULT
    });
    store.add(&death(0, "n2"));
    for token in 1..5000 {
        let mut held = of_lock(token * 10, "lock-held", "n1", token);
        held.lock = Some(format!("tenant-{}", token % 500));
        store.add(&held);
        assert!(store.size() <= 64 << 10);
    }
    assert_eq!(store.time_of_death("n2", 1), Some(BASE));
    assert_eq!(summaries(&store, Query::default()), ["n2 declared dead"]);
}

#[test]
fn old_records_expire_and_knowledge_then_begins_later() {
    let mut store = Store::new(Limits {
        age: Duration::from_secs(60),
        ..Limits::DEFAULT
    });
    store.add(&record(0, "agent-started", "n1", json!({})));
    store.add(&death(1000, "n2"));
    store.add(&death(50_000, "n3"));
    assert_eq!(store.coverage().since(), BASE);
    assert!(store.expire(BASE + 70_000));
    assert_eq!(summaries(&store, Query::default()), ["n3 declared dead"]);
    assert_eq!(store.time_of_death("n2", 1), None);
    assert!((BASE + 10_000..=BASE + 50_000).contains(&store.coverage().since()));
}

#[test]
fn an_agent_imports_what_it_missed_once_and_in_pages() {
    let started = |ms, member| record(ms, "agent-started", member, json!({}));
    let deaths = (0..40).map(|number| death(1000 + number, &format!("m{number}")));
    let voter = store_of(deaths.chain([started(0, "n1"), death(200_000, "seen")]));
    let mut late = store_of([started(100_000, "n9"), death(200_300, "seen")]);
    for expected in [40, 0] {
        let (mut after, mut has_more, mut new, mut pages) = (0, true, 0, 0);
        while has_more {
            let page = voter.export(("n9", &late.coverage()), after, 1000);
            (after, has_more) = (page.until, page.has_more);
            (new, pages) = (new + late.import(&page, 0, &[]).0.len(), pages + 1);
        }
        assert_eq!(new, expected);
        assert!(pages > 2);
    }
    assert_eq!(late.time_of_death("m0", 1), Some(BASE + 1000));
    assert_eq!(late.coverage().since(), BASE + 100_000);
    assert_eq!(late.coverage().with(&voter.coverage()).since(), BASE);
}

#[test]
fn a_member_is_given_the_records_of_its_own_outage() {
    let voter = store_of(["n2", "n3"].map(|name| of_member(50_000, "member-suspect", name, 1)));
    let running = store_of([record(0, "agent-started", "n2", json!({}))]).coverage();
    let lines = voter.export(("n2", &running), 0, 1000).lines;
    assert_eq!(lines, [&*voter.lines()[0]]);
}

#[test]
fn a_gap_remains_only_where_no_agent_was_running() {
    let restarted = |stop: Millis, start| {
        let again = json!({"since": format_time(BASE + stop)});
        let starts = [(0, json!({})), (start, again)];
        store_of(starts.map(|(ms, more)| record(ms, "agent-started", "n1", more))).coverage()
    };
    let both = restarted(100, 500).with(&restarted(300, 900));
    assert_eq!(both.gaps(), [(BASE + 300, BASE + 500)]);
    assert_eq!(restarted(100, 200).with(&restarted(300, 900)).gaps(), []);
}

fn save(dir: &std::path::Path, store: &Store) {
    let mut file = HistoryFile::open(dir, &mut store_of([])).expect("a readable directory");
    file.rewrite(store);
    smol::block_on(file.finish(store));
}

#[test]
fn a_start_rewrites_the_file_only_if_it_is_torn_or_has_dropped_records() {
    for (cut, now, is_kept) in [
        (0, 0, true),
        (1, 0, false),
        (9, 0, false),
        (0, 70_000, false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        save(dir.path(), &store_of([death(0, "n2"), death(1, "n3")]));
        let path = dir.path().join(FILE);
        let whole = fs::read(&path).unwrap();
        fs::write(&path, &whole[..whole.len() - cut]).unwrap();
        let inode = || std::os::unix::fs::MetadataExt::ino(&fs::metadata(&path).unwrap());
        let before = inode();
        let mut store = Store::new(Limits {
            age: Duration::from_secs(60),
            ..Limits::DEFAULT
        });
        let mut file = HistoryFile::open(dir.path(), &mut store).unwrap();
        let added = Vec::from_iter(store.add(&death(50_000, "n4")));
        store.expire(BASE + now);
        file.resume(&store, added);
        smol::block_on(file.finish(&store));
        assert_eq!(inode() == before, is_kept, "{cut} {now}");
        let mut loaded = store_of([]);
        HistoryFile::open(dir.path(), &mut loaded).unwrap();
        assert_eq!(loaded.lines(), store.lines());
    }
}

#[test]
fn damage_to_any_byte_loses_only_the_record_that_has_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_of((0..3).map(|number| death(number, &format!("n{number}"))));
    save(dir.path(), &store);
    let path = dir.path().join(FILE);
    let whole = fs::read(&path).unwrap();
    let load = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        let mut loaded = store_of([]);
        HistoryFile::open(dir.path(), &mut loaded).unwrap();
        loaded.lines()
    };
    assert_eq!(load(&whole), store.lines());
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] = 0;
        let kept = load(&damaged);
        assert_eq!(kept.len(), 2, "byte {at}");
        assert!(kept.iter().all(|line| store.lines().contains(line)));
        let complete = whole[..=at].iter().filter(|byte| **byte == b'\n').count();
        assert_eq!(load(&whole[..at]).len(), complete, "torn at {at}");
    }
}

#[test]
fn the_file_of_an_earlier_release_opens_whole() {
    assert_opens_whole("../tests/compat/releases/17fd188c/history.log");
    assert_opens_whole("../tests/compat/releases/325d1d3a/history.log");
    assert_opens_whole("../tests/compat/releases/e04efb30/history.log");
}

fn assert_opens_whole(path: &str) {
    let stored = fs::read_to_string(path).unwrap();
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(FILE), &stored).unwrap();
    let mut store = store_of([]);
    HistoryFile::open(dir.path(), &mut store).unwrap();

    let understood = |line: &Line| json!(serde_json::from_str::<Record>(line).unwrap());
    let loaded: Vec<Value> = store.lines().iter().map(understood).collect();
    assert_eq!(loaded.len(), stored.lines().count());
    for line in stored.lines() {
        let record: Value = serde_json::from_str(line.split_once(' ').unwrap().1).unwrap();
        assert!(loaded.contains(&record), "{line}");
    }
    let summaries = summaries(&store, Query::default()).join("\n");
    for incident in ["status 3", "n3 in zone z3 declared dead", "quorum lost"] {
        assert!(summaries.contains(incident), "{incident}: {summaries}");
    }
}

#[test]
fn the_fields_of_a_later_release_are_kept() {
    let line = format!(
        r#"{{"time":"{}","type":"new","member":"n1","x":1}}"#,
        format_time(BASE)
    );
    let mut store = store_of([]);
    assert!(store.restore(&line));
    assert_eq!(&*store.lines()[0], line);
    assert_eq!(summaries(&store, with_routine()), [""; 0]);
}

#[test]
fn times_are_read_as_people_write_them() {
    for (text, expected) in [
        ("2026-01-02", "2026-01-02T00:00:00.000Z"),
        ("2026-01-02 03:04", "2026-01-02T03:04:00.000Z"),
        ("2026-01-02 03:04:05 UTC", "2026-01-02T03:04:05.000Z"),
        ("2026-01-02T03:04:05.678Z", "2026-01-02T03:04:05.678Z"),
        ("2026-01-02T03:04:05+01:00", "2026-01-02T02:04:05.000Z"),
    ] {
        assert_eq!(
            parse_timestamp(text).map(format_time).as_deref(),
            Some(expected)
        );
    }
    assert_eq!(parse_timestamp("2026-13-02"), None);
}

#[test]
fn a_rollout_displaces_no_incident_and_nothing_an_open_condition() {
    let mut store = Store::new(Limits {
        bytes: 64 << 10,
        age: Duration::from_secs(60),
    });
    store.add(&record(
        0,
        "service-down",
        "n1",
        json!({"service": "billing", "id": 1}),
    ));
    store.add(&of_endpoint(
        1,
        "n1",
        json!({"cause": "exited", "status": 3}),
    ));
    store.add(&of_endpoint(2, "n1", json!({"health": "passing"})));
    let before = summaries(&store, Query::default());
    for number in 10..5000 {
        store.add(&of_endpoint(
            number,
            &format!("m{number}"),
            json!({"health": "passing"}),
        ));
    }
    assert_eq!(summaries(&store, Query::default()), before);
    store.expire(BASE + 10_000_000);
    assert_eq!(
        summaries(&store, Query::default()),
        ["service billing had no healthy endpoint"]
    );
}

const YEAR: Millis = 365 * 86_400_000;

#[test]
fn a_clock_that_is_wrong_at_boot_erases_nothing() {
    let mut store = store_of([
        record(0, "agent-started", "n1", json!({})),
        app_down(1000, 3),
    ]);
    store.settle();
    store.add(&record(
        YEAR + 5000,
        "agent-started",
        "n1",
        json!({"since": format_time(BASE + 1000)}),
    ));
    store.add(&death(YEAR + 6000, "n2"));
    assert!(!store.expire(BASE + YEAR + 7000));
    store.shift(-YEAR.cast_signed());
    let starts: Vec<_> = incidents(&store, Query::default())
        .into_iter()
        .map(|of| of.start)
        .collect();
    assert_eq!(starts, [1000, 6000].map(|ms| format_time(BASE + ms)));
    assert_eq!(store.coverage().gaps(), [(BASE + 1000, BASE + 5000)]);
}

#[test]
fn a_wrong_clock_on_one_host_duplicates_nothing() {
    let failing = |ms, incarnation| {
        let fields =
            json!({"instance": 1, "incarnation": incarnation, "app": "web", "health": "failing"});
        record(ms, "app-health", "n2", fields)
    };
    let mut own = store_of([failing(0, 1)]);
    let mut ahead = store_of([failing(YEAR, 1)]);
    ahead.settle();
    ahead.add(&failing(YEAR + 60_000, 3));
    let nothing = store_of([record(2 * YEAR, "agent-started", "n1", json!({}))]).coverage();
    let (new, _) = own.import(
        &ahead.export(("n1", &nothing), 0, 10_000),
        -YEAR.cast_signed(),
        &[],
    );
    assert_eq!(new, store_of([failing(60_000, 3)]).lines());
}
