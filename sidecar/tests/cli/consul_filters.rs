//! The parameter `filter` on each route of Consul's API.

use muster_tests::{Agent, TestDir};

use crate::consul::consul;

fn get(addr: &str, route: &str, filter: &str) -> (u16, String) {
    let joint = if route.contains('?') { '&' } else { '?' };
    let filter = filter.replace(' ', "+");
    let (status, _, body) = consul(addr, &format!("GET /v1/{route}{joint}filter={filter}"));
    (status, body)
}

fn start(dir: &TestDir, grace: &str) -> (Agent, String) {
    let services = r#"service = [
        { name = "a", service = "web", port = 81, tags = ["blue"], check = "none" },
        { name = "b", service = "web", port = 82, tags = ["green"], check = "none" },
    ]"#;
    let config = dir.script("muster.toml", services);
    let flags = [
        "--consul-http",
        "127.0.0.1:0",
        "--restart-grace",
        grace,
        "--config",
        &config,
    ];
    let agent = Agent::start_with(dir, "n1", &flags);
    agent.wait_for_endpoints("a passing, b passing");
    let addr = agent.status_field("consul_http");
    (agent, addr)
}

#[test]
fn each_list_is_filtered_by_its_own_selectors() {
    let dir = TestDir::new();
    let (_agent, addr) = start(&dir, "0s");
    for (route, filter) in [
        ("agent/services", "green in Tags"),
        ("agent/checks", "ServiceID == b"),
        ("catalog/services", "ServicePort == 82"),
        ("catalog/service/web", "blue not in ServiceTags"),
        ("catalog/node/n1", "Port != 81"),
        ("catalog/node-services/n1", "ID == b"),
        ("health/service/web?passing", "Checks.ServiceID == b"),
        ("health/checks/web", "ServiceTags contains green"),
        ("health/node/n1", "ServiceID == b"),
        ("health/state/any", "not ServiceID == a"),
    ] {
        let (_, body) = get(&addr, route, filter);
        assert!(
            body.contains("green") && !body.contains("blue"),
            "{route}: {body}"
        );
    }
    for (route, selector) in [("catalog/nodes", "Node"), ("agent/members", "Name")] {
        assert!(
            get(&addr, route, &format!("{selector} == n1"))
                .1
                .contains("n1")
        );
        assert_eq!(get(&addr, route, &format!("{selector} != n1")).1, "[]");
    }
    assert_eq!(get(&addr, "status/leader", "ignored").0, 200);

    // An error needs no document, and does not wait for a change.
    let (_, index, _) = consul(&addr, "GET /v1/health/service/none");
    let route = format!("health/service/none?index={index}&wait=10m");
    let (status, text) = get(&addr, &route, "green in Tags");
    assert!(status == 400 && text.contains("unknown selector"), "{text}");
}

#[test]
fn an_empty_selection_is_refused_while_endpoints_may_be_missing() {
    let dir = TestDir::new();
    let (_agent, addr) = start(&dir, "5m");
    for (route, tags) in [
        ("health/service/web", "Service.Tags"),
        ("catalog/services", "ServiceTags"),
        ("catalog/node/n1", "Tags"),
    ] {
        let status = |tag| get(&addr, route, &format!("{tag} in {tags}")).0;
        assert_eq!(["green", "red"].map(status), [200, 503], "{route}");
    }
}
