//! Checks of this member's endpoints, and of the agent's copy of all endpoints.

use muster_client::Error;
use muster_client::shapes::Services;

use super::finding::Finding;
use crate::cli::commands::services;
use crate::cli::output::messages;
use crate::shapes::Status;

/// Reports nothing for a cluster that does not use services.
pub(super) fn check(status: &Status, all: &Result<Services, Error>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if status.draining {
        let advice = "when its maintenance is over, run `muster drain --off`";
        findings.push(Finding::warn(
            "services",
            "this member is drained, so its endpoints are not listed",
            advice,
        ));
    }
    let listeners = [("DNS", status.dns), ("Consul's API", status.consul_http)];
    let listeners = listeners
        .iter()
        .filter_map(|(name, addr)| Some(format!("; {name} at {}", (*addr)?)));
    let listeners: String = listeners.collect();
    let all = match all {
        Ok(all) => &all.services,
        Err(_) if listeners.is_empty() => return findings,
        Err(error) => {
            let advice =
                "until then, queries get SERVFAIL or status 503; see the cluster's state above";
            findings.push(Finding::warn("services", messages::describe(error), advice));
            return findings;
        }
    };
    let endpoints = || all.iter().flat_map(|service| &service.endpoints);
    let own = || endpoints().filter(|endpoint| endpoint.member == status.name);
    if !status.draining && own().any(|endpoint| endpoint.reason == "member-draining") {
        let found = "a client of Consul's API has put this member into maintenance";
        findings.push(Finding::warn(
            "services",
            found,
            "to list its endpoints again, run `muster drain --off`",
        ));
    }
    for endpoint in own()
        .filter(|endpoint| endpoint.health == "failing" && endpoint.reason != "member-draining")
    {
        let found = format!(
            "{} is not listed: {}",
            endpoint.app,
            services::reason(endpoint)
        );
        let advice = match &*endpoint.reason {
            "draining" => format!(
                "if it should serve, run `muster drain --off --app {}`",
                messages::shell_quote(&endpoint.app)
            ),
            "member-degraded" => {
                "it is listed again once this member stops losing packets".to_owned()
            }
            "check-failed" if endpoint.port != 0 => {
                format!(
                    "check that it runs, and that it listens on {}; then see its log",
                    endpoint.addr()
                )
            }
            _ => "see the app's log, and run its health check by hand".to_owned(),
        };
        findings.push(Finding::warn("services", found, advice));
    }
    for endpoint in
        own().filter(|endpoint| endpoint.address.is_loopback() && !status.addr.ip().is_loopback())
    {
        let found = format!(
            "{} is published at {}, which other hosts cannot reach",
            endpoint.app,
            endpoint.addr()
        );
        findings.push(Finding::warn(
            "services",
            found,
            "remove its address, or set one of the host's",
        ));
    }
    if findings.is_empty() && !(all.is_empty() && listeners.is_empty()) {
        let (services, total, here) = (all.len(), endpoints().count(), own().count());
        let found =
            format!("services: {services}, endpoints: {total}, on this member: {here}{listeners}");
        findings.push(Finding::ok("services", found));
    }
    findings
}
