//! Checks that the table of metrics, the manual and the scraped text agree.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::*;
use crate::api::testing::World;
use crate::api::testing::client::{Stream, ask, get, within};

#[test]
fn the_manual_lists_every_metric_with_its_help_text() {
    let page = fs::read_to_string("../docs/metrics.md").expect("the page is there");
    for metric in table() {
        let (start, end) = (
            format!("| `{}` |", metric.full_name()),
            format!("| {} |", metric.help),
        );
        let mut lines = page.lines();
        let is_there = lines.any(|line| line.starts_with(&start) && line.ends_with(&end));
        assert!(
            is_there,
            "regenerate the page with tests/docs/pages: it lacks {start}"
        );
    }
}

#[test]
fn metric_names_are_valid_and_unique() {
    let mut seen = BTreeSet::new();
    for metric in table() {
        let name = metric.full_name();
        let known = name.starts_with("muster_") || name.starts_with("process_");
        assert!(known, "{name}");
        let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        assert!(name.chars().all(good), "{name}");
        assert!(metric.help.ends_with('.'), "{name}");
        assert!(seen.insert(name.clone()), "{name} is there twice");
    }
}

/// Parses the samples into a map from name and labels to value.
fn samples(text: &str) -> BTreeMap<String, f64> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let sample = |line: &str| {
        let (name, value) = line.rsplit_once(' ').expect("a sample has a value");
        (name.to_owned(), value.parse().expect("a number"))
    };
    lines.map(sample).collect()
}

/// The names of the metric families in a scraped text.
fn families(text: &str) -> BTreeSet<String> {
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    types
        .filter_map(|rest| rest.split(' ').next())
        .map(str::to_owned)
        .collect()
}

/// Whether the metric exists only with a data directory.
fn needs_store(name: &str) -> bool {
    name.starts_with("muster_store")
}

#[test]
fn the_accept_header_selects_the_format() {
    for (accept, expected) in [
        (&[][..], Exposition::Prometheus),
        (&["*/*"], Exposition::Prometheus),
        (&["application/openmetrics-text"], Exposition::OpenMetrics),
        (
            &["text/plain;q=0.5, Application/OpenMetrics-Text; version=1.0.0; q=0.8"],
            Exposition::OpenMetrics,
        ),
        (
            &["text/plain", "application/openmetrics-text"],
            Exposition::OpenMetrics,
        ),
        (
            &["application/openmetrics-text;q=0, text/plain"],
            Exposition::Prometheus,
        ),
        (
            &["application/openmetrics-text; version=1.0.0; Q=0.000"],
            Exposition::Prometheus,
        ),
    ] {
        let found = Exposition::negotiate(accept.iter().copied());
        assert_eq!(found, expected, "{accept:?}");
    }
}

#[test]
fn every_metric_is_scraped_in_both_formats() {
    let world = World::new(100);
    world.add_peer(&[]);
    world.run(async |_| {
        let plain = get(&world.path, "/metrics").await;
        assert_eq!(
            plain.header("content-type"),
            "text/plain; version=0.0.4; charset=utf-8"
        );
        let accept = "Accept: application/openmetrics-text;version=1.0.0,text/plain;q=0.5\r\n";
        let open = ask(&world.path, "GET", "/metrics", accept, b"").await;
        assert!(
            open.header("content-type")
                .starts_with("application/openmetrics-text")
        );
        let (plain, open) = (
            String::from_utf8(plain.body).expect("text"),
            String::from_utf8(open.body).expect("text"),
        );
        assert!(open.ends_with("# EOF\n"), "{open}");
        assert!(
            !plain.contains("# EOF") && !plain.contains("# UNIT"),
            "{plain}"
        );
        let scraped = families(&plain);
        let unmeasured = |name: &str| name.starts_with("muster_round_trip_");
        let expected: BTreeSet<String> = table()
            .map(|metric| metric.full_name())
            .filter(|name| !needs_store(name))
            .collect();
        let missing: Vec<_> = expected
            .difference(&scraped)
            .filter(|name| !unmeasured(name))
            .collect();
        assert!(missing.is_empty(), "{missing:?}");
        assert!(scraped.is_subset(&expected), "{scraped:?}");
        let names = |text: &str| -> BTreeSet<String> { samples(text).into_keys().collect() };
        // The formats may differ for histograms, but there is none here.
        assert_eq!(names(&plain), names(&open));
    });
}

#[test]
fn a_storage_failure_and_a_refused_request_are_reported() {
    let world = World::new(100);
    let shared = world.shared();
    shared.listeners.socket.count(hyper::StatusCode::NOT_FOUND);
    let mut snapshot = Snapshot::take(&shared);
    snapshot.agreement.memory_failed = true;
    let mut registry = Registry::default();
    registry.register_collector(Box::new(snapshot));
    let mut page = String::new();
    prometheus_text::encode(&mut page, &registry).expect("writing to a string cannot fail");
    let found = samples(&page);
    for name in [
        "muster_storage_failed",
        "muster_http_responses_total{status=\"4xx\"}",
    ] {
        assert_eq!(found.get(name), Some(&1.0), "{name} in {page}");
    }
}

#[test]
fn metrics_agree_with_the_status() {
    let world = World::new(100);
    world.add_peer(&[]);
    world.run(async |_| {
        let reply = get(&world.path, "/metrics").await;
        let found = samples(std::str::from_utf8(&reply.body).expect("text"));
        for (name, value) in [
            ("muster_members{state=\"alive\"}", 2.0),
            ("muster_members{state=\"dead\"}", 0.0),
            (
                "muster_member_info{cluster=\"test\",name=\"n0\",zone=\"west\"}",
                1.0,
            ),
            ("muster_quorum{state=\"forming\"}", 1.0),
            ("muster_quorum{state=\"held\"}", 0.0),
            ("muster_ready", 0.0),
            ("muster_stuck", 0.0),
            ("muster_voter", 0.0),
            ("muster_buddies", 1.0),
            ("muster_events_total{type=\"member-reachable\"}", 1.0),
            ("muster_events_kept", 1.0),
            ("muster_subscribers", 0.0),
            ("muster_connections{door=\"socket\"}", 1.0),
            ("muster_http_responses_total{status=\"2xx\"}", 0.0),
        ] {
            assert_eq!(found.get(name), Some(&value), "{name} in {found:#?}");
        }
        let status: crate::shapes::Status = get(&world.path, "/v1/status").await.json();
        assert!(status.stats.streams_accepted > 0);
        let accepted = found["muster_streams_accepted_total"];
        assert_eq!(accepted, status.stats.streams_accepted as f64);
        let gone = Stream::open(&world.path, "", "").await;
        drop(gone);
        get(&world.path, "/v1/members/nobody").await;
        within("the end of the stream to be seen", async {
            loop {
                let page = get(&world.path, "/metrics").await;
                let found = samples(std::str::from_utf8(&page.body).expect("text"));
                assert_eq!(found["muster_http_responses_total{status=\"4xx\"}"], 1.0);
                assert!(found["muster_http_responses_total{status=\"2xx\"}"] >= 3.0);
                let open = found["muster_connections{door=\"socket\"}"];
                if open == 1.0 && found["muster_subscribers"] == 0.0 {
                    break;
                }
            }
        })
        .await;
        assert!(found["process_resident_memory_bytes"] > 1e6);
        assert!(found["process_cpu_seconds_total"] > 0.0);
        assert!(found["process_open_fds"] < found["process_max_fds"]);
    });
}

#[test]
fn only_the_first_and_the_newest_services_and_locks_are_named_and_all_are_counted() {
    let world = World::new(100);
    let shared = world.shared();
    let mut snapshot = Snapshot::take(&shared);
    for (number, (what, count)) in
        (0..100).flat_map(|at| [(at, ("service-down", 1)), (at, ("lock-vacant", 2))])
    {
        let mut problem = muster_client::shapes::OpenProblem::default();
        (problem.what, problem.name, problem.count) =
            (what.into(), Some(format!("n{number}")), count);
        problem.since = Some(crate::history::format_time(number));
        snapshot.problems.push(problem);
    }
    let mut registry = Registry::default();
    registry.register_collector(Box::new(snapshot));
    let mut page = String::new();
    prometheus_text::encode(&mut page, &registry).expect("writing to a string cannot fail");
    let found = samples(&page);
    assert_eq!(found["muster_services_down"], 100.0);
    assert_eq!(found["muster_locks_vacant"], 100.0);
    assert_eq!(found["muster_service_down{service=\"n99\"}"], 1.0);
    assert_eq!(found["muster_service_down{service=\"n0\"}"], 1.0);
    assert_eq!(found["muster_lock_vacant_waiters{lock=\"n0\"}"], 2.0);
    for family in ["muster_service_down{", "muster_lock_vacant_waiters{"] {
        assert_eq!(page.matches(family).count(), 64, "{family}");
    }
}
