//! Prometheus discovers the endpoints of a service, configured as in docs/proxies.md.
//!
//! Debian builds it without `consul_sd_configs`, so this covers only `http_sd_configs`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::Value;

use crate::agents;
use crate::prometheus::Prometheus;
use crate::site::{Site, documented};

/// The member and address of each target.
fn targets(prometheus: &Prometheus) -> Result<BTreeSet<String>, String> {
    let data = prometheus.get("targets", &["state=active"]);
    let data = data.map_err(|why| format!("{why}\n{}", prometheus.log()))?;
    let targets = data["activeTargets"].as_array().into_iter().flatten();
    let show = |labels: &Value| format!("{} {}", labels["member"], labels["instance"]);
    let labels = targets.map(|target| &target["labels"]);
    Ok(labels.map(show).collect())
}

#[test]
fn prometheus_follows_a_service_through_http_sd() {
    let site = Site::start();
    let prometheus = Prometheus::start_with(&documented("Prometheus"));
    let show = |addr: SocketAddr| {
        let member = if addr.ip() == agents::host(1) { 2 } else { 3 };
        format!(r#""n{member}" "{addr}""#)
    };
    site.assert_follows([8081, 8082], show, || targets(&prometheus));
}
