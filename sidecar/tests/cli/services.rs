//! Services: registration, draining, and queries.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::Duration;

use muster_client::Request;
use muster_tests::{Agent, Running, TestDir, muster, signal, stdout, wait_for};
use rustix::process::Signal;
use serde_json::Value;

use crate::consul::consul;

/// Runs until it gets a signal or its parent exits.
const RUN_FOREVER: &str = "echo $$; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";

const NO_GRACE: [&str; 2] = ["--restart-grace", "0s"];

/// An HTTP server that answers with the stored status, or never if that is 0.
pub(crate) fn backend() -> (String, Arc<AtomicU16>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it is bound").port();
    let status = Arc::new(AtomicU16::new(503));
    let current = Arc::clone(&status);
    thread::spawn(move || {
        let mut silent = Vec::new();
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 1024]);
            match current.load(Ordering::Relaxed) {
                0 => silent.push(stream),
                status => _ = write!(stream, "HTTP/1.1 {status} X\r\nLocation: /\r\n\r\n"),
            }
        }
    });
    (port.to_string(), status)
}

fn wrap(agent: &Agent, flags: &[&str]) -> Running {
    let mut command = agent.ask(&["attach", "--name", "web"]);
    Running::start(command.args(flags).args(["--", "sh", "-c", RUN_FOREVER]))
}

#[test]
fn another_member_lists_an_endpoint_while_its_check_passes_and_its_process_runs() {
    let dir = TestDir::new();
    let first = Agent::start_with(&dir, "n1", &NO_GRACE);
    let second = Agent::start_with(&dir, "n2", &["--join", &first.status_field("addr")]);
    let (port, status) = backend();
    let check = [
        "--port",
        &port,
        "--check",
        "http:/up",
        "--check-interval",
        "100ms",
    ];
    let web = wrap(&second, &check);
    let steps = [
        (200, "passing", 1, ""),
        (429, "warning", 1, "HTTP 429: GET /up"),
        (302, "check-failed", 0, "HTTP 302: GET /up"),
        (204, "passing", 1, ""),
        (0, "check-failed", 0, "timed out: "),
    ];
    first.wait_for_endpoints("web check-failed");
    for (answer, reason, listed, note) in steps {
        status.store(answer, Ordering::Relaxed);
        let endpoints = first.wait_for_endpoints(&format!("web {reason}"));
        assert!(endpoints[0].note.starts_with(note), "{endpoints:?}");
        assert_eq!(
            first
                .client()
                .service("web", &[])
                .expect("a list")
                .endpoints
                .len(),
            listed
        );
    }
    let pid = web
        .stdout
        .line("its process ID", |_| true)
        .parse()
        .expect("a number");
    signal(pid, Signal::KILL);
    first.wait_for_endpoints("");
}

#[test]
fn with_drain_the_endpoint_is_unlisted_before_the_command_gets_the_signal() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &NO_GRACE);
    let mut patient = wrap(
        &agent,
        &["--port", "80", "--check", "none", "--drain", "10m"],
    );
    patient.stdout.line("its process ID", |_| true);
    agent.wait_for_endpoints("web passing");
    signal(patient.pid(), Signal::TERM);
    agent.wait_for_endpoints("web draining");
    // A second signal ends the wait.
    signal(patient.pid(), Signal::TERM);
    assert_eq!(patient.wait().signal(), Some(15));
    agent.wait_for_endpoints("");
}

#[test]
fn endpoints_stay_listed_while_their_agent_restarts_and_a_drained_member_stays_drained() {
    let dir = TestDir::new();
    let first = Agent::start(&dir, "n1");
    let flags = [
        "--join",
        &first.status_field("addr"),
        "--non-voting",
        "--restart-grace",
        "5m",
    ];
    let mut second = Agent::start_with(&dir, "n2", &flags);
    let _web = wrap(&second, &["--port", "80", "--check", "none", "--tag", "v1"]);
    first.wait_for_endpoints("web passing");
    let wait_until_retained_is = |expected| {
        let retained = || {
            let web = first
                .client()
                .service("web", &[("tag", "v1")])
                .expect("a list");
            assert_eq!(web.endpoints.len(), 1, "it stays listed");
            web.endpoints[0].retained
        };
        wait_for("the endpoint's agent", String::new, || {
            (retained() == expected).then_some(())
        });
    };
    for stop in [Signal::TERM, Signal::KILL] {
        // Without a link, a killed agent looks like a host that is cut off. Each agent opens one.
        let metrics = || {
            let request = Request::new("GET", "/metrics");
            let response = first.client().request(&request).expect("metrics");
            String::from_utf8_lossy(response.body()).into_owned()
        };
        let is_linked = || metrics().contains(r#"muster_links{state="up"} 2"#);
        wait_for("both links", metrics, || is_linked().then_some(()));
        signal(second.running.pid(), stop);
        second.running.wait();
        wait_until_retained_is(true);
        second = Agent::start_with(&dir, "n2", &flags);
        wait_until_retained_is(false);
    }
    stdout(&mut second.ask(&["drain"]));
    first.wait_for_endpoints("web member-draining");
    second.running.kill();
    second.running.wait();
    let second = Agent::start_with(&dir, "n2", &flags);
    let _new = second.register("new", "web", &[]);
    first.wait_for_endpoints("new member-draining, web member-draining");
    assert!(
        stdout(&mut second.ask(&["drain", "--off", "--app", "new"])).contains("stays unlisted")
    );
    stdout(&mut second.ask(&["drain", "--off"]));
    first.wait_for_endpoints("new passing, web passing");
}

#[test]
fn a_reload_applies_the_service_files_unless_one_is_invalid() {
    let dir = TestDir::new();
    let write = |name: &str, text: &str| {
        fs::write(dir.join(&format!("services/{name}")), text).expect("it is written")
    };
    fs::create_dir(dir.join("services")).expect("it is created");
    write(
        "db.toml",
        "\u{feff}port = 5432\r\ncheck = 'none'\r\n[meta]\r\nversion = 1.10\r\n",
    );
    write("db.toml~", "not TOML");
    write("old.toml", "[[service]]\nport = '81'\ncheck.tcp = false\n");
    let agent = Agent::start_with(&dir, "n1", &["--service-dir", &dir.join("services")]);
    let _web = agent.register("web", "web", &[]);
    let before = agent.wait_for_endpoints("db passing, old passing, web passing");
    assert_eq!(before[0].meta["version"], "1.10");

    fs::remove_file(dir.join("services/old.toml")).expect("it exists");
    write("db.toml", "port = 5433\ncheck = 'none'\n");
    let mistakes = [
        ("\n", ["new.toml", "empty"]),
        ("prot = 80", ["new.toml:1", "port"]),
        (
            "port = 80\ncheck = { intervall = '1s' }",
            ["new.toml:2", "intervall"],
        ),
        ("port = 80000", ["new.toml:1", "65535"]),
        ("name = 'db'\nport = 80", ["new.toml:1", "db.toml"]),
        ("name = 'web'\nport = 80", ["web", "attached"]),
    ];
    for (text, hints) in mistakes {
        write("new.toml", text);
        let refusal = agent.refusal(&["reload"]);
        assert!(hints.iter().all(|hint| refusal.contains(hint)), "{refusal}");
        assert_eq!(
            agent.wait_for_endpoints("db passing, old passing, web passing"),
            before
        );
    }
    write("new.toml", "port = 80\ncheck = 'none'");
    stdout(&mut agent.ask(&["reload"]));
    assert_eq!(
        agent.wait_for_endpoints("db passing, new passing, web passing")[0].port,
        5433
    );
}

#[test]
fn a_reload_returns_only_when_all_services_are_registered() {
    let dir = TestDir::new();
    let config = dir.script("muster.toml", "");
    let agent = Agent::start_with(&dir, "n1", &["--config", &config]);
    let table = |n| format!("[[service]]\nname = 's{n}'\nport = 80\ncheck = 'none'\n");
    dir.script("muster.toml", &(0..64).map(table).collect::<String>());
    let client = agent.client();
    client.reload().expect("valid settings");
    assert_eq!(client.apps().expect("a list").apps.len(), 64);
}

#[test]
fn muster_settings_prints_services_that_load_again() {
    let dir = TestDir::new();
    let text = r#"
        service = [
            { name = "a", port = 80, tags = ["x y"], meta = { "k.k" = "'" }, pid_file = "/a.pid" },
            { name = "b", service = "a", port = 81, address = "::1", check = "http://[::1]:9/x?y" },
            { name = "c", port = 82, check = { exec = "a\nb", interval = "1.5s", failures = 3 } },
            { name = "d", port = 83, check = { tcp = "127.0.0.2:7" } },
            { name = "f", port = 85, check = { http = "https:/", ca_file = "/a", headers = { A = 1 } } },
            { name = "g", port = 86, check = { http = "https://localhost/", insecure = true } },
            { name = "e", port = 84, check = "none" },
        ]"#;
    let print = |text: &str, format: &str| {
        let config = dir.script("muster.toml", text);
        stdout(&mut muster(&[
            "settings", "--config", &config, "--output", format,
        ]))
    };
    let services = |text: &str| -> Vec<Value> {
        let all: Value = serde_json::from_str(&print(text, "json")).expect("valid JSON");
        let services = all["services"].as_array().expect("a list").iter();
        services.map(|service| service["value"].clone()).collect()
    };
    assert_eq!(services(text)[1]["check"]["http"], "http://[::1]:9/x?y");
    assert_eq!(services(&print(text, "toml")), services(text));
}

#[test]
fn exit_status_1_warns_only_in_consuls_files_and_on_request() {
    let dir = TestDir::new();
    let services = dir.join("services");
    std::fs::create_dir(&services).expect("the folder is writable");
    let healthy = dir.script("healthy", "");
    let exec = format!("port = 80\n[check]\nexec = 'test -e {healthy}'\ninterval = '100ms'\n");
    dir.script("services/plain.toml", &exec);
    dir.script("services/asks.toml", &format!("{exec}warning_status = 1"));
    let check = format!(r#"check {{ args = ["test", "-e", "{healthy}"], interval = "100ms" }}"#);
    let of_consul = format!(r#"service {{ name = "consul", {check} }}"#);
    dir.script("services/consul.hcl", &of_consul);
    let agent = Agent::start_with(&dir, "n1", &["--service-dir", &services]);
    agent.wait_for_endpoints("asks passing, consul passing, plain passing");
    std::fs::remove_file(healthy).expect("it is ours");
    agent.wait_for_endpoints("asks warning, consul warning, plain check-failed");
}

#[test]
fn exec_checks_are_bounded_and_their_output_stays_text() {
    let dir = TestDir::new();
    let checks = [
        ("a", "exec = ['true']"),
        ("b", r"exec = '''printf '\033[2Jlow\ndisk'; exit 1'''"),
        ("c", "exec = 'sleep 600 & wait', timeout = '100ms'"),
        ("d", "exec = 'yes', timeout = '1m'"),
        ("e", "exec = ['/no/such/check']"),
    ];
    let table =
        |(name, check)| format!("[[service]]\nname = '{name}'\nport = 80\ncheck = {{ {check} }}\n");
    let config = dir.script("muster.toml", &checks.map(table).concat());
    let agent = Agent::start_with(&dir, "n1", &["--config", &config]);
    let shown = || {
        ["b", "c", "d", "e"]
            .map(|name| stdout(&mut agent.ask(&["services", name])))
            .concat()
    };
    agent.wait_for_endpoints(
        "a passing, b check-failed, c check-failed, d check-failed, e check-failed",
    );
    let causes = [
        "exit status 1",
        "timed out",
        "printed more than 1 MiB",
        "cannot run the check",
    ];
    let has_all = |text: &String| causes.iter().all(|cause| text.contains(cause));
    let text = wait_for("the causes", shown, || Some(shown()).filter(has_all));
    assert_eq!(
        (text.lines().count(), text.find('\x1b')),
        (8, None),
        "{text}"
    );
}

#[test]
fn the_exit_of_the_process_in_a_pid_file_does_not_wait_for_the_next_check() {
    let dir = TestDir::new();
    let mut server = Running::start(Command::new("sh").args(["-c", RUN_FOREVER]));
    let pid_file = dir.script("db.pid", &format!("{}\n/var/lib/db\n", server.pid()));
    let service = format!("[[service]]\nname = 'db'\nport = 80\npid_file = '{pid_file}'\n");
    let config = dir.script(
        "muster.toml",
        &(service + "check = { tcp = false, interval = '1h' }"),
    );
    let agent = Agent::start_with(&dir, "n1", &["--config", &config]);
    agent.wait_for_endpoints("db passing");
    server.kill();
    assert!(
        agent.wait_for_endpoints("db check-failed")[0]
            .note
            .contains("not running")
    );
    let server = Running::start(Command::new("sh").args(["-c", RUN_FOREVER]));
    dir.script("db.pid", &server.pid().to_string());
    agent.wait_for_endpoints("db passing");
}

#[test]
fn a_client_cannot_register_commands_files_remote_checks_or_too_much() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let large = format!(r#"{{"port":80,"tags":["{}"]}}"#, "x".repeat(2049));
    let bodies = [
        (
            r#"{"port":80,"check":{"exec":"true"}}"#,
            "configuration file",
        ),
        (
            r#"{"port":80,"pid_file":"/run/x.pid"}"#,
            "configuration file",
        ),
        (r#"{"port":80,"check":"http://192.0.2.1/"}"#, "this host"),
        (r#"{"port":80,"address":"192.0.2.1"}"#, "this host"),
        (
            r#"{"port":80,"check":{"http":"https:/","ca_file":"/a"}}"#,
            "configuration file",
        ),
        (r#"{"port":80,"check":{"http":"https:/","ca":"/a"}}"#, "PEM"),
        (
            r#"{"port":80,"check":{"http":"/","insecure":true}}"#,
            "needs an HTTPS check",
        ),
        (
            r#"{"port":80,"check":{"http":"/","headers":{"A":"b\r\nC: d"}}}"#,
            "one line",
        ),
        (
            r#"{"port":80,"check":{"http":"/","method":"POST"}}"#,
            "may change the server",
        ),
        (
            r#"{"port":0,"checks":["none","tcp"]}"#,
            "checks.1.port is missing",
        ),
        (r#"{"port":80,"address":"10.0.0.256"}"#, "a host name"),
        (r#"{"tags":["v1"]}"#, "port is missing"),
        (&large, "2048"),
    ];
    for (body, hint) in bodies {
        let request =
            Request::new("POST", "/v1/apps/web").with_body("application/json", body.as_bytes());
        let refusal = agent.client().hold(&request).expect_err(body).to_string();
        assert!(refusal.contains(hint), "{refusal}");
    }
    let _all: Vec<_> = (0..64)
        .map(|n| agent.register(&format!("web-{n}"), "web", &[]))
        .collect();
    assert!(
        agent
            .refusal(&["attach", "--port", "80", "--", "true"])
            .contains("64")
    );
}

#[test]
fn a_key_keeps_its_endpoint_when_another_one_goes_and_a_wait_ends_with_a_change() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &NO_GRACE);
    let client = agent.client();
    let mut attached = ["a", "b", "c"].map(|app| Some(agent.register(app, "cache", &[])));
    agent.wait_for_endpoints("a passing, b passing, c passing");
    let homes = || -> BTreeMap<u32, String> {
        let first = |key: u32| {
            client
                .service("cache", &[("key", &key.to_string())])
                .expect("a list")
                .endpoints
                .remove(0)
                .app
        };
        (0..60).map(|key| (key, first(key))).collect()
    };
    let mut before = homes();
    assert!(
        ["a", "b", "c"]
            .iter()
            .all(|app| before.values().any(|home| home == app))
    );

    let cursor = client.service("cache", &[]).expect("a list").cursor;
    let _other = agent.register("other", "other", &[]);
    let since = |wait| {
        client
            .service_since("cache", &[], &cursor, wait)
            .expect("a list")
    };
    assert_eq!(since(Duration::from_millis(50)).cursor, cursor);
    thread::scope(|scope| {
        let changed = scope.spawn(|| since(Duration::from_secs(60)));
        attached[2] = None;
        assert_eq!(changed.join().expect("no panic").endpoints.len(), 2);
    });
    before.retain(|_, home| home != "c");
    let after = homes();
    assert!(before.iter().all(|(key, home)| after[key] == *home));
}

#[test]
fn an_agent_that_has_not_joined_gives_no_empty_list_and_idle_clients_block_nobody() {
    let dir = TestDir::new();
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let seed = silent.local_addr().expect("it is bound").to_string();
    let flags = [
        "--dns",
        "127.0.0.1:0",
        "--consul-http",
        "127.0.0.1:0",
        "--join",
        &seed,
    ];
    let agent = Agent::start_with(&dir, "n1", &flags);
    assert!(agent.refusal(&["services"]).contains("not synchronized"));
    assert_eq!(
        consul(
            &agent.status_field("consul_http"),
            "GET /v1/catalog/services"
        )
        .0,
        503
    );

    let dns: SocketAddr = agent.status_field("dns").parse().expect("an address");
    let connect = || TcpStream::connect(dns).expect("it listens");
    let _idle: Vec<TcpStream> = (0..200).map(|_| connect()).collect();
    let query = b"\0\x24\0\x07\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06muster\0\0\x01\0\x01";
    let (mut stream, mut head) = (connect(), [0; 6]);
    stream.write_all(query).expect("it reads");
    stream.read_exact(&mut head).expect("a response");
    assert_eq!(head[5] & 0xf, 2, "SERVFAIL");
    let mut huge = connect();
    huge.write_all(&[0xff, 0xff]).expect("it reads");
    assert_eq!(
        huge.read(&mut head).unwrap_or(0),
        0,
        "it closes the connection"
    );
}

#[test]
fn a_service_of_a_file_stays_drained_until_it_is_undrained_or_removed() {
    let dir = TestDir::new();
    let both = "service = [{ name = 'a', port = 0 }, { name = 'b', port = 0 }]";
    let config = dir.script("muster.toml", both);
    let flags = ["--config", &config, "--data-dir", &dir.join("data")];
    let mut agent = Agent::start_with(&dir, "n1", &flags);
    agent.wait_for_endpoints("a passing, b passing");
    let obstacle = dir.join("data/draining-apps.new");
    std::fs::create_dir(&obstacle).expect("the folder is writable");
    assert!(
        agent
            .refusal(&["drain", "--app=a"])
            .contains("cannot store")
    );
    agent.wait_for_endpoints("a passing, b passing");
    std::fs::remove_dir(&obstacle).expect("it is empty");

    stdout(&mut agent.ask(&["drain", "--app=a"]));
    stdout(&mut agent.ask(&["drain", "--app=b"]));
    stdout(&mut agent.ask(&["drain", "--app=b", "--off"]));
    agent.running.kill();
    agent.start_again();
    agent.wait_for_endpoints("a draining, b passing");
    for text in ["", both] {
        dir.script("muster.toml", text);
        stdout(&mut agent.ask(&["reload"]));
    }
    agent.wait_for_endpoints("a passing, b passing");
}
