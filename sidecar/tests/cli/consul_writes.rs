//! Registration through Consul's API, and the TTL checks that it shares with the socket.

use std::fs;
use std::os::unix::fs::MetadataExt;

use muster_client::shapes::Registration;
use muster_tests::{Agent, TestDir, stdout};
use serde_json::{Value, json};

use crate::consul::send;

const REGISTER: &str = "service/register";

fn start(dir: &TestDir, from: &str) -> Agent {
    let config = dir.script(
        "muster.toml",
        "service = [{ name = 'file', port = 0, check.ttl = '1h' }]",
    );
    let flags = [
        "--consul-http=127.0.0.1:0",
        "--restart-grace=0s",
        "--consul-write-from",
        from,
        "--config",
        &config,
        "--data-dir",
        &dir.join("data"),
    ];
    Agent::start_with(dir, "n1", &flags)
}

fn try_put(agent: &Agent, route: &str, body: &str) -> (u16, String) {
    let (status, _, text) = send(
        &agent.status_field("consul_http"),
        &format!("PUT /v1/agent/{route}"),
        "",
        body,
    );
    (status, text)
}

#[track_caller]
fn put(agent: &Agent, route: &str, body: &str) {
    assert_eq!(try_put(agent, route, body), (200, String::new()), "{route}");
}

fn get(agent: &Agent, route: &str) -> Value {
    let text = send(
        &agent.status_field("consul_http"),
        &format!("GET /v1/agent/{route}"),
        "",
        "",
    )
    .2;
    serde_json::from_str(&text).expect("JSON")
}

#[test]
fn registrations_heartbeats_and_maintenance_survive_a_crash() {
    let dir = TestDir::new();
    let mut agent = start(&dir, "127.0.0.1");
    put(
        &agent,
        REGISTER,
        r#"{"NAME":"a","address":"localhost","Tags":null,"check":{"ttl":"1h"}}"#,
    );
    put(
        &agent,
        REGISTER,
        r#"{"Name":"b","Weights":{"Passing":5,"Warning":0}}"#,
    );
    put(
        &agent,
        "service/maintenance/b?enable=True&reason=deploy",
        "",
    );
    put(&agent, "check/warn/service%3Aa?note=busy", "");
    assert_eq!(get(&agent, "checks")["service:a"]["Output"], "busy");
    agent.client().report_check("file", "passing", "").unwrap();
    let all = "a warning, b draining, file passing";
    let named = agent.wait_for_endpoints(all).remove(0);
    assert_eq!(
        (named.addr().to_string().as_str(), named.host.as_deref()),
        ("127.0.0.1:0", Some("localhost"))
    );
    let services = get(&agent, "services");
    put(&agent, "maintenance?enable=true", "");
    let kept = || fs::read_to_string(dir.join("data/checks")).unwrap_or_default();
    muster_tests::wait_for("the last heartbeat", kept, || {
        kept().contains("Passing").then_some(())
    });

    agent.running.signal(rustix::process::Signal::KILL);
    agent.running.wait();
    agent.start_again();
    agent.wait_for_endpoints("a member-draining, b draining, file member-draining");
    assert_eq!(agent.status().get("draining"), None);
    stdout(&mut agent.ask(&["drain", "--off"]));
    agent.wait_for_endpoints(all);
    assert_eq!(get(&agent, "services"), services);
    assert_eq!(
        get(&agent, "checks")["_service_maintenance:b"]["Notes"],
        "deploy"
    );
    put(&agent, "service/deregister/b", "");
    agent.restart();
    agent.wait_for_endpoints("a warning, file passing");
}

#[test]
fn a_write_that_changes_nothing_is_neither_published_nor_stored() {
    let dir = TestDir::new();
    let agent = start(&dir, "127.0.0.0/8");
    let service = r#"{"Name":"a","Check":{"TTL":"1h","Status":"passing"}}"#;
    put(&agent, REGISTER, service);
    agent.wait_for_endpoints("a passing, file starting");
    let state = || {
        let file = fs::metadata(dir.join("data/registrations")).unwrap();
        (
            agent.client().service("a", &[]).unwrap().cursor,
            file.ino(),
            file.modified().unwrap(),
        )
    };
    let before = state();
    for number in 0..5 {
        put(&agent, &format!("check/pass/service:a?note={number}"), "");
        put(&agent, REGISTER, service);
    }
    assert_eq!(state(), before);
}

#[test]
fn a_separate_check_expires_and_stays_until_it_is_replaced() {
    let dir = TestDir::new();
    let agent = start(&dir, "127.0.0.1");
    put(&agent, REGISTER, r#"{"Name":"a"}"#);
    put(
        &agent,
        "check/register",
        r#"{"Name":"c","ServiceID":"a","TTL":"100ms","Status":"passing"}"#,
    );
    put(&agent, REGISTER, r#"{"Name":"a","Tags":["new"]}"#);
    assert!(
        agent.wait_for_endpoints("a check-failed, file starting")[0]
            .note
            .starts_with("TTL expired")
    );
    put(
        &agent,
        "service/register?replace-existing-checks",
        r#"{"Name":"a"}"#,
    );
    agent.wait_for_endpoints("a passing, file starting");
    assert_eq!(try_put(&agent, "check/pass/c", "").0, 500);
}

#[test]
fn a_change_that_cannot_be_stored_is_not_acknowledged_and_a_damaged_file_is_refused() {
    let dir = TestDir::new();
    let mut agent = start(&dir, "127.0.0.1");
    fs::create_dir(dir.join("data/registrations.new")).unwrap();
    assert_eq!(try_put(&agent, REGISTER, r#"{"Name":"a"}"#).0, 500);
    fs::remove_dir(dir.join("data/registrations.new")).unwrap();
    put(&agent, REGISTER, r#"{"Name":"a"}"#);
    agent.restart();
    agent.wait_for_endpoints("a passing, file starting");
    agent.stop();
    let file = dir.join("data/registrations");
    fs::write(&file, "{").unwrap();
    let error = agent.fail_to_start_again();
    assert!(error.contains("registrations is damaged"), "{error}");
    assert_eq!(fs::read(&file).unwrap(), b"{");
    fs::remove_file(file).unwrap();
    agent.start_again();
    agent.wait_for_endpoints("file starting");
}

#[test]
fn a_write_runs_no_command_drops_no_check_and_changes_no_other_app() {
    let dir = TestDir::new();
    let agent = start(&dir, "127.0.0.1");
    let mut registration = Registration::new(0);
    registration.checks =
        serde_json::from_value(json!([{ "ttl": "1h", "id": "beat" }, { "ttl": "1h" }])).unwrap();
    let _own = agent.client().attach_service("own", &registration).unwrap();
    agent.client().report_check("own", "passing", "").unwrap();
    for (field, status, hint) in [
        (
            r#""Check":{"Args":["true"],"Interval":"1s"}"#,
            400,
            "Check.Args would run",
        ),
        (
            r#""Checks":[{"TTL":"1s"},{"GRPC":"localhost:1"}]"#,
            400,
            "Checks.1.GRPC",
        ),
        (
            r#""Check":{"ca_file":"/a"}"#,
            400,
            "Check.ca_file is unknown",
        ),
        (r#""pid_file":"/a""#, 400, "pid_file is unknown"),
        (r#""Check":{"Interval":"1s"}"#, 400, "needs one of"),
        (r#""Check":{"TTL":"soon"}"#, 400, "Check.TTL is"),
        (
            r#""Connect":{"SidecarService":{}}"#,
            400,
            "Connect is not supported",
        ),
        (
            r#""Check":{"TCP":"192.0.2.1:1","Interval":"1s"}"#,
            403,
            "only its own host",
        ),
        (r#""ID":"own""#, 403, "belongs to"),
        (r#""ID":"file""#, 403, "belongs to"),
        (
            r#""Check":{"CheckID":"beat","TTL":"1s"}"#,
            403,
            "belongs to",
        ),
    ] {
        let refusal = try_put(&agent, REGISTER, &format!(r#"{{"Name":"a",{field}}}"#));
        assert!(
            refusal.0 == status && refusal.1.contains(hint),
            "{field}: {refusal:?}"
        );
    }
    for route in [
        "service/deregister/file",
        "service/maintenance/own?enable=true",
        "check/fail/beat",
        "check/pass/service:file",
        "check/deregister/beat",
        "check/register",
    ] {
        assert_eq!(
            try_put(
                &agent,
                route,
                r#"{"Name":"c","ServiceID":"own","TTL":"1s"}"#
            )
            .0,
            403,
            "{route}"
        );
    }
    for (method, headers, status) in [
        ("GET", "", 405),
        ("POST", "", 405),
        ("PUT", "Origin: http://example.com\r\n", 403),
    ] {
        let request = format!("{method} /v1/agent/maintenance?enable=true");
        assert_eq!(
            send(&agent.status_field("consul_http"), &request, headers, "").0,
            status
        );
    }
    agent.wait_for_endpoints("file starting, own passing");
}

#[test]
fn a_caller_outside_the_subnets_is_pointed_to_the_setting() {
    let dir = TestDir::new();
    let (status, text) = try_put(&start(&dir, "192.0.2.0/24"), REGISTER, r#"{"Name":"a"}"#);
    assert!(
        status == 403 && text.contains("consul_write_from"),
        "{text}"
    );
}

#[test]
fn a_service_that_only_warns_is_listed_and_a_drain_is_its_maintenance() {
    let dir = TestDir::new();
    let (mut agent, (port, status)) = (start(&dir, "127.0.0.1"), crate::services::backend());
    status.store(429, std::sync::atomic::Ordering::Relaxed);
    let url = format!("http://localhost:{port}");
    let check = json!({ "HTTP": url, "Interval": "1h", "SuccessBeforePassing": 3 });
    for port in [80, 81] {
        put(
            &agent,
            REGISTER,
            &json!({ "Name": "a", "Port": port, "Check": check }).to_string(),
        );
        agent.wait_for_endpoints("a warning, file starting");
    }
    for (flags, state) in [
        (&["drain", "--app=a"][..], "draining"),
        (&["drain", "--app=a", "--off"], "warning"),
    ] {
        stdout(&mut agent.ask(flags));
        agent.restart();
        agent.wait_for_endpoints(&format!("a {state}, file starting"));
    }
}

#[test]
fn a_program_that_needs_the_store_is_a_problem_until_it_is_dismissed() {
    let dir = TestDir::new();
    let agent = start(&dir, "127.0.0.1");
    let address = agent.status_field("consul_http");
    for (request, status) in [
        ("GET /v1/kv/shop/url?token=secret", 501),
        ("GET /v1/kv/shop/other", 501),
        ("PUT /v1/session/create", 405),
    ] {
        assert_eq!(
            send(&address, request, "User-Agent: shop/2\r\n", "").0,
            status
        );
    }
    let open = || {
        let all = agent.client().problems().unwrap().problems.into_iter();
        Vec::from_iter(all.filter(|problem| problem.what == "consul-store-used"))
    };
    let problems = open();
    assert_eq!(problems.len(), 2, "{problems:?}");
    let program = format!("pid {}, shop/2)", std::process::id());
    assert!(
        problems
            .iter()
            .all(|problem| problem.summary.contains(&program)),
        "{problems:?}"
    );
    let reader = problems
        .iter()
        .find(|problem| problem.summary.ends_with("/v1/kv/shop/url"));
    stdout(&mut agent.ask(&["problems", "--dismiss", &reader.unwrap().id]));
    send(
        &address,
        "GET /v1/kv/shop/url",
        "User-Agent: shop/2\r\n",
        "",
    );
    assert_eq!(open().len(), 1);

    let (_, text) = try_put(&agent, "reload", "");
    assert!(
        text.contains("`muster reload`") && !text.contains("session"),
        "{text}"
    );
}

#[test]
fn a_directory_of_consul_keeps_its_texts_and_its_ignored_settings_are_explained() {
    let dir = TestDir::new();
    let services = dir.join("consul.d");
    fs::create_dir(&services).unwrap();
    let text = r#"
        dns_config { only_passing = true }
        translate_wan_addrs = false
        service {
          name = "db"
          check { name = "Primary", notes = "Ask the team", ttl = "1h" }
        }"#;
    fs::write(format!("{services}/consul.hcl"), text).unwrap();
    let flags = ["--consul-http=127.0.0.1:0", "--service-dir", &services];
    let agent = Agent::start_with(&dir, "n1", &flags);
    agent.wait_for_endpoints("db starting");
    let check = &get(&agent, "checks")["service:db"];
    assert_eq!(
        (&check["Name"], &check["Notes"]),
        (&json!("Primary"), &json!("Ask the team"))
    );
    let logged = agent.running.log();
    assert!(
        logged.contains("answers: dns_config.only_passing (dns_only_passing decides"),
        "{logged}"
    );
    assert!(!logged.contains("translate_wan_addrs ("), "{logged}");
}

#[test]
fn the_end_of_a_registered_service_is_stored_before_the_socket_confirms_it() {
    let dir = TestDir::new();
    let agent = start(&dir, "127.0.0.1");
    let stored = || fs::read_to_string(dir.join("data/registrations")).unwrap();
    let end = |app: &str| {
        let request = muster_client::Request::new("DELETE", format!("/v1/apps/{app}"));
        agent.client().request(&request).map(drop)
    };
    put(&agent, REGISTER, r#"{"Name": "first"}"#);
    put(&agent, REGISTER, r#"{"Name": "second"}"#);
    end("first").unwrap();
    assert!(!stored().contains("first"));

    let obstacle = dir.join("data/registrations.new");
    fs::create_dir(&obstacle).unwrap();
    let error = end("second").unwrap_err().to_string();
    assert!(error.contains("a restart would bring it back"), "{error}");
    fs::remove_dir(obstacle).unwrap();
    muster_tests::wait_for("the retry", stored, || {
        (!stored().contains("second")).then_some(())
    });
}
