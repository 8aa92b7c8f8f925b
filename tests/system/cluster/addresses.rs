//! Addresses that appear after the agent has started.

use muster_tests::{Cluster, Options, stdout};

use crate::LONG_TIMEOUT;

fn joins_with_the_late_address(bind: &str, first_event: &str) {
    let mut cluster = Cluster::new(Options::of(3));
    cluster.start(1);
    cluster.start(2);
    let ip = |cluster: &Cluster, line: &str| {
        stdout(cluster.network().command(3).arg("ip").args(line.split(' ')))
    };
    ip(&cluster, "address del 10.77.1.3/16 dev eth0");
    ip(&cluster, "address add 192.0.2.3/24 dev eth0");
    ip(&cluster, "route add 10.77.0.0/24 dev eth0 src 192.0.2.3");
    let arguments = [
        format!("--name={}", cluster.host(3).name()),
        format!("--bind={bind}"),
        format!("--join={}", cluster.address(1, false)),
        format!("--key-file={}", cluster.key_file(3)),
        format!("--data-dir={}", cluster.host(3).data().display()),
    ];
    cluster.host_mut(3).start(&arguments);
    cluster.wait(LONG_TIMEOUT, first_event, |cluster| {
        let log = cluster.host(3).log_text();
        log.contains(first_event).then_some(()).ok_or(log)
    });
    ip(&cluster, "address add 10.77.1.3/16 dev eth0");
    ip(
        &cluster,
        "route replace 10.77.0.0/24 dev eth0 src 10.77.1.3",
    );
    cluster.wait(LONG_TIMEOUT, "it votes at the new address", |cluster| {
        let status = cluster.host(3).status()?;
        let has_joined = status["addr"] == "10.77.1.3:7946" && status["fault_tolerance"] == 1;
        has_joined.then_some(()).ok_or(status.to_string())
    });
}

#[test]
fn an_agent_waits_for_an_address_in_its_subnet() {
    joins_with_the_late_address("10.77.1.0/24", "waiting-for-address");
}

#[test]
fn an_automatic_address_that_does_not_work_is_replaced() {
    joins_with_the_late_address("0.0.0.0", "agent-started");
}
