//! Tests of what other hosts observe when an agent is killed.

use std::fs;
use std::io::{ErrorKind, Read};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use muster_tests::{Agent, TestDir, signal, stdout, wait_for};
use rustix::process::Signal;

/// The number of connections to the agent, which stand in for its links.
const STREAMS: usize = 8;

/// The state of an established connection in `/proc/net/tcp`.
const ESTABLISHED: &str = "01";

/// A buddy that reconnects after its link closes must be refused immediately, instead of waiting
/// for a response.
#[test]
fn killed_agent_refuses_connections_as_soon_as_its_streams_close() {
    let dir = TestDir::new();
    for number in 0..10 {
        let mut agent = Agent::start(&dir, &format!("n{number}"));
        let status = stdout(&mut agent.ask(&["status", "--output", "json"]));
        let status: serde_json::Value = serde_json::from_str(&status).expect("valid JSON");
        let addr: SocketAddr = status["addr"]
            .as_str()
            .and_then(|addr| addr.parse().ok())
            .expect("an address");
        let streams: Vec<TcpStream> = (0..STREAMS)
            .map(|_| TcpStream::connect(addr).expect("it listens"))
            .collect();
        let shown = || format!("{} of {STREAMS}", accepted(addr));
        wait_for("all streams to be accepted", shown, || {
            (accepted(addr) == STREAMS).then_some(())
        });
        let killed = Arc::new(AtomicBool::new(false));
        let asking = streams.into_iter().map(|mut stream| {
            let killed = Arc::clone(&killed);
            thread::spawn(move || {
                // Returns on close or reset. Before the kill, that happens only if the agent gave
                // up on the idle connection.
                let _ = stream.read(&mut [0]);
                let ask = || TcpStream::connect(addr).map_err(|error| error.kind());
                killed.load(Ordering::SeqCst).then(ask)
            })
        });
        let asking: Vec<_> = asking.collect();
        killed.store(true, Ordering::SeqCst);
        agent.running.kill();
        for asked in asking {
            let Some(answer) = asked.join().expect("it does not panic") else {
                continue;
            };
            let refused = matches!(answer, Err(ErrorKind::ConnectionRefused));
            assert!(
                refused,
                "n{number} was killed, but connecting returned {answer:?}"
            );
        }
    }
}

/// The other member is paused, so it never acknowledges the leave message.
#[test]
fn second_signal_during_a_leave_exits_with_that_signals_status() {
    let dir = TestDir::new();
    for (sent, status) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let mut agent = Agent::start(&dir, &format!("a{status}"));
        let report = stdout(&mut agent.ask(&["status", "--output", "json"]));
        let report: serde_json::Value = serde_json::from_str(&report).expect("valid JSON");
        let addr = report["addr"].as_str().expect("an address");
        let other = Agent::start_with(&dir, &format!("b{status}"), &["--join", addr]);
        let log = (agent.running.stdout.clone(), agent.running.stderr.clone());
        let log = || log.0.get() + &log.1.get();
        let wait_for_log = |word: &str| wait_for(word, log, || log().contains(word).then_some(()));
        wait_for_log("member-reachable");
        signal(other.running.pid(), Signal::STOP);
        signal(agent.running.pid(), sent);
        wait_for_log("leaving");
        signal(agent.running.pid(), sent);
        assert_eq!(agent.running.wait().code(), Some(status));
    }
}

/// The number of accepted connections to `addr`. Before `accept`, a socket has no inode (proc(5),
/// `/proc/net/tcp`).
fn accepted(addr: SocketAddr) -> usize {
    let local = format!(":{:04X}", addr.port());
    let table = fs::read_to_string("/proc/net/tcp").expect("Linux shows its sockets");
    let rows = table
        .lines()
        .map(|row| row.split_ascii_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row[1].ends_with(&local) && row[3] == ESTABLISHED && row[9] != "0")
        .count()
}
