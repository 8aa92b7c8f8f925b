//! How the agent's checks judge a server.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use muster_tests::{Agent, Running, TestDir, signal, stdout, wait_for};
use rustix::process::Signal;
use socket2::{Domain, Socket, Type};

use crate::check_cases::{assert_judged, services};
use crate::services::backend;

/// Answers without waiting for the request, and passes that on. Returns its port.
fn server(address: &str, response: String) -> (u16, Receiver<String>) {
    serve(
        TcpListener::bind((address, 0)).expect("a free port"),
        response,
    )
}

/// Listens on `address`. The socket keeps other tests from listening on that port of `other`.
fn sole_listener(address: IpAddr, other: IpAddr) -> (TcpListener, Socket) {
    loop {
        let listener = TcpListener::bind((address, 0)).expect("a free port");
        let other = SocketAddr::new(other, listener.local_addr().expect("it is bound").port());
        let socket = Socket::new(Domain::for_address(other), Type::STREAM, None).expect("a socket");
        match socket.bind(&other.into()) {
            Ok(()) => return (listener, socket),
            Err(error) => assert_eq!(error.kind(), ErrorKind::AddrInUse),
        }
    }
}

fn serve(listener: TcpListener, response: String) -> (u16, Receiver<String>) {
    let port = listener.local_addr().expect("it is bound").port();
    let (sender, requests) = channel();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.write_all(response.as_bytes());
            let lines = BufReader::new(stream).lines().map_while(Result::ok);
            let _ = sender.send(
                lines
                    .take_while(|line| !line.is_empty())
                    .map(|line| line + "\n")
                    .collect(),
            );
        }
    });
    (port, requests)
}

#[test]
fn a_response_is_judged_as_curl_would() {
    let padded = format!(
        "HTTP/1.1 200 OK\r\n{}\r\n",
        "Set-Cookie: a=b\r\n".repeat(300)
    );
    let incomplete = Some("incomplete HTTP response");
    let responses = [
        (
            "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\n",
            None,
        ),
        ("HTTP/1.0 200 OK\n", None),
        (
            "HTTP/1.1 200\r\nOdd Name: x\r\n folded\r\nContent-Length : 2\r\n\r\nok",
            None,
        ),
        (&padded, None),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut",
            incomplete,
        ),
        (
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
            incomplete,
        ),
        ("SSH-2.0-OpenSSH\r\n", Some("no HTTP response")),
    ];
    let case = |(response, note): (&str, _)| {
        (
            server("127.0.0.1", response.to_owned()).0,
            "http = '/', timeout = '1m'".to_owned(),
            note,
        )
    };
    assert_judged(&TestDir::new(), &responses.map(case));
}

#[test]
fn a_request_has_the_host_of_its_url_and_reaches_either_loopback_address() {
    let (ipv4, ipv6) = (Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into());
    for (address, other) in [(ipv4, ipv6), (ipv6, ipv4)] {
        let (listener, _reserved) = sole_listener(address, other);
        let (port, requests) = serve(listener, "HTTP/1.1 204 No Content\r\n\r\n".to_owned());
        let check =
            format!("http = 'http://localhost:{port}/up?x', headers = {{ X-Token = 'a b' }}");
        assert_judged(&TestDir::new(), &[(80, check, None)]);
        let request = requests.recv().expect("a request");
        let start = format!("GET /up?x HTTP/1.1\nHost: localhost:{port}\n");
        assert!(
            request.starts_with(&start) && request.contains("X-Token: a b\n"),
            "{request}"
        );
    }
}

#[test]
fn a_tcp_check_passes_although_the_server_never_gets_a_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it is bound").port();
    let check = || "tcp = true".to_owned();
    assert_judged(
        &TestDir::new(),
        &[
            (port, check(), None),
            (1, check(), Some("connection refused")),
        ],
    );
    listener.set_nonblocking(true).expect("it is a socket");
    assert_eq!(
        listener.accept().map(drop).map_err(|error| error.kind()),
        Err(ErrorKind::WouldBlock)
    );
}

#[test]
fn a_warning_lists_an_endpoint_only_if_it_has_passed_even_before_a_restart_of_its_agent() {
    let (dir, (port, status)) = (TestDir::new(), backend());
    let check = (
        port.parse().expect("a port"),
        "http = '/', interval = '100ms'".to_owned(),
    );
    let first = Agent::start(&dir, "n1");
    let (seed, config) = (first.status_field("addr"), services(&dir, &[check]));
    let flags = [
        "--join",
        &seed,
        "--non-voting",
        "--restart-grace=5m",
        "--config",
        &config,
    ];
    status.store(429, Ordering::Relaxed);
    let mut second = Agent::start_with(&dir, "n2", &flags);
    assert_eq!(
        first.wait_for_endpoints("s0 check-failed")[0].note,
        "HTTP 429: GET /"
    );
    for (answer, state) in [(200, "s0 passing"), (429, "s0 warning")] {
        status.store(answer, Ordering::Relaxed);
        first.wait_for_endpoints(state);
    }
    signal(second.running.pid(), Signal::TERM);
    second.running.wait();
    let wait_until_retained_is = |expected| {
        let retained = || first.wait_for_endpoints("s0 warning")[0].retained;
        wait_for("the endpoint's agent", String::new, || {
            (retained() == expected).then_some(())
        });
    };
    wait_until_retained_is(true);
    let _second = Agent::start_with(&dir, "n2", &flags);
    wait_until_retained_is(false);
}

#[test]
fn a_reload_does_not_run_a_check_ahead_of_its_interval() {
    let dir = TestDir::new();
    let define = |more: &str| {
        let check = |name| format!("exec = 'echo >>{}', {more}", dir.join(name));
        services(&dir, &[(80, check("runs"))])
    };
    let agent = Agent::start_with(&dir, "n1", &["--config", &define("interval = '1h'")]);
    agent.wait_for_endpoints("s0 passing");
    let config = define("interval = '50m', failures = 3");
    let text = fs::read_to_string(&config).expect("it was just written");
    // Once this has passed, a check that the reload started would have run too.
    let witness = "[[service]]\nname = 't'\nport = 80\ncheck = { exec = 'true', successes = 5 }";
    dir.script("muster.toml", &format!("{text}tags = ['v2']\n{witness}"));
    stdout(&mut agent.ask(&["reload"]));
    assert_eq!(
        agent.wait_for_endpoints("s0 passing, t passing")[0].tags,
        ["v2"]
    );
    assert_eq!(
        fs::read_to_string(dir.join("runs")).expect("it has run"),
        "\n"
    );
}

/// The agent does not count 0.0.0.0 among its addresses, as it would not a pod's.
#[test]
fn a_wrapper_runs_the_check_of_an_address_that_the_agent_refuses() {
    let dir = TestDir::new();
    let mut agent = Agent::start(&dir, "n1");
    let (port, status) = backend();
    let line = format!(
        "attach --name web --port 80 --check http://0.0.0.0:{port}/ --check-interval 100ms \
         --check-timeout 1s"
    );
    let wrapper = Running::start(
        agent
            .ask(&line.split(' ').collect::<Vec<_>>())
            .args(["--", "cat"]),
    );
    let failed = agent.wait_for_endpoints("web check-failed");
    assert_eq!(failed[0].note, "HTTP 503: GET /");
    status.store(200, Ordering::SeqCst);
    agent.wait_for_endpoints("web passing");
    agent.restart();
    agent.wait_for_endpoints("web passing");
    signal(wrapper.pid(), Signal::STOP);
    let silent = agent.wait_for_endpoints("web check-failed");
    assert!(silent[0].note.starts_with("no result"), "{silent:?}");
    signal(wrapper.pid(), Signal::CONT);
    agent.wait_for_endpoints("web passing");
    let refusal = agent.client().report_check("other", "passing", "");
    assert!(refusal.is_err_and(|error| error.to_string().contains("check.reported")));
}

#[test]
fn a_check_follows_redirects_only_if_asked_to_and_keeps_its_headers_from_other_hosts() {
    let (last, requests) = server("127.0.0.1", "HTTP/1.1 200 OK\r\n\r\n".to_owned());
    let to = |location: &str| {
        server(
            "127.0.0.1",
            format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\n\r\n"),
        )
        .0
    };
    let away = format!("http://localhost:{last}/up");
    let check =
        |more: &str| format!("http = '/a/b', timeout = '1m', headers = {{ K = 'secret' }}{more}");
    assert_judged(
        &TestDir::new(),
        &[
            (
                to(&away),
                check(", redirects = true, method = 'HEAD'"),
                None,
            ),
            (to(&away), check(""), Some("HTTP 302")),
            (
                to("c"),
                check(", redirects = true"),
                Some("too many redirects: /a/c"),
            ),
        ],
    );
    let request = requests.recv().unwrap();
    assert!(
        request.starts_with("HEAD /up ") && !request.contains("secret"),
        "{request}"
    );
}

#[test]
fn an_initial_health_does_not_apply_again_after_a_restart() {
    let dir = TestDir::new();
    let config = services(
        &dir,
        &[(
            1,
            "exec = 'exit 2', interval = '1h', initial = 'passing'".to_owned(),
        )],
    );
    let mut agent = Agent::start_with(
        &dir,
        "n1",
        &["--config", &config, "--data-dir", &dir.join("data")],
    );
    agent.wait_for_endpoints("s0 passing");
    wait_for("the state of the checks", String::new, || {
        fs::read(dir.join("data/checks")).ok()
    });
    agent.restart();
    agent.wait_for_endpoints("s0 check-failed");
}
