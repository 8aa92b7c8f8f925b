//! The agents that the tools monitor.

use std::net::Ipv4Addr;

use muster_tests::{Agent, TestDir};

/// The loopback address of the agent with this index.
pub(crate) fn host(index: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 2, 0, 1 + index)
}

/// A ready agent with an HTTP listener and a data directory.
pub(crate) fn monitored(name: &str, more: &[&str]) -> Agent {
    let dir = TestDir::new();
    let flags = ["--http", "127.0.0.1:0", "--data-dir", &dir.join("data")];
    let agent = Agent::start_with(&dir, name, &[&flags, more].concat());
    agent.wait_until_ready();
    agent
}

/// A cluster of three such agents, each on its own address.
pub(crate) fn three() -> [Agent; 3] {
    let bind = |index| format!("--bind={}:0", host(index));
    let first = monitored("n1", &[&bind(0)]);
    let seed = first.status_field("addr");
    let join = |name, index| monitored(name, &[&bind(index), "--join", &seed]);
    [first, join("n2", 1), join("n3", 2)]
}
