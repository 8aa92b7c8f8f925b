//! Every query in the Grafana dashboard returns data from a real Prometheus.

use std::fs;

use muster_tests::wait;
use serde_json::Value;

use crate::prometheus::Prometheus;
use crate::{TIMEOUT, agents, root};

/// The panel title and expression of each query.
fn queries() -> Vec<(String, String)> {
    let text = fs::read_to_string(root().join("sidecar/deploy/grafana/muster.json"));
    let dashboard: Value =
        serde_json::from_str(&text.expect("there is a dashboard")).expect("JSON");
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().expect("it has panels") {
        for target in panel["targets"].as_array().expect("a panel asks something") {
            let query = target["expr"].as_str().expect("a target has a query");
            // Substitute Grafana's variables.
            let query = query
                .replace("$job", "muster")
                .replace("$__rate_interval", "10s")
                .replace("$__range", "1m");
            assert!(!query.contains('$'), "{query}");
            queries.push((panel["title"].to_string(), query));
        }
    }
    queries
}

#[test]
fn every_panel_of_the_dashboard_shows_something() {
    let agents = agents::three();
    let prometheus = Prometheus::start(&agents);
    let queries = queries();
    assert!(queries.len() > 10, "{queries:?}");
    let shown = wait::until(TIMEOUT, || {
        for (title, query) in &queries {
            if prometheus.query(query)?.is_empty() {
                return Err(format!("{title} is empty: {query}"));
            }
        }
        Ok(())
    });
    shown.unwrap_or_else(|why| panic!("{why}\n{}", prometheus.log()));
    println!("{} queries answered", queries.len());
}
