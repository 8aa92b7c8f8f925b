//! The Prometheus alerts are valid, fire on the right conditions, and fire on real failures.

use std::process::Command;

use muster_tests::wait;
use rustix::process::Signal;

use crate::prometheus::{Prometheus, RULES};
use crate::{TIMEOUT, agents, root, succeed};

#[test]
fn the_alerts_pass_the_promtool_checks_and_tests() {
    let promtool = |what: &str, file: &str| {
        let mut command = Command::new("promtool");
        succeed(command.args([what, "rules"]).arg(root().join(file)))
    };
    promtool("check", RULES);
    promtool("test", "tests/system/deploy/rules.yaml");
}

/// Waits until this alert fires.
fn wait_fired(prometheus: &Prometheus, alert: &str) {
    let fired = wait::until(TIMEOUT, || {
        let alerts = prometheus.query("ALERTS")?;
        let fires = |sample: &serde_json::Value| {
            let labels = &sample["metric"];
            labels["alertname"] == alert && labels["alertstate"] == "firing"
        };
        let fires = alerts.iter().any(fires);
        fires
            .then_some(())
            .ok_or(format!("no {alert} in {alerts:?}"))
    });
    fired.unwrap_or_else(|why| panic!("{why}\n{}", prometheus.log()));
}

#[test]
fn a_death_and_a_lost_quorum_fire_alerts() {
    let agents = agents::three();
    let prometheus = Prometheus::start(&agents);
    let calm = wait::until(TIMEOUT, || {
        let voters = prometheus.query("min(muster_voters) == 3 and count(muster_voters) == 3")?;
        (!voters.is_empty())
            .then_some(())
            .ok_or("not all vote".to_owned())
    });
    calm.unwrap_or_else(|why| panic!("{why}\n{}", prometheus.log()));
    agents[2].running.signal(Signal::KILL);
    wait_fired(&prometheus, "MusterDead");
    agents[1].running.signal(Signal::KILL);
    wait_fired(&prometheus, "MusterQuorumLost");
}

#[test]
fn a_crashed_app_starts_the_alert_for_its_service_and_a_finished_one_does_not() {
    let agents = [agents::monitored("n1", &[])];
    let prometheus = Prometheus::start(&agents);
    for (name, status) in [("finished", 0), ("crashed", 3)] {
        let mut attach = Command::new(muster_tests::muster_binary());
        attach.arg("attach").arg("--socket").arg(&agents[0].socket);
        attach.args(["--name", name, "--port", "80", "--check", "none"]);
        let ended = attach.args(["--", "sh", "-c", &format!("exit {status}")]);
        assert_eq!(ended.status().expect("it starts").code(), Some(status));
    }
    let started = wait::until(TIMEOUT, || {
        let alerts = prometheus.query(r#"ALERTS{alertname="MusterServiceDown"}"#)?;
        match &alerts[..] {
            [alert] if alert["metric"]["service"] == "crashed" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    started.unwrap_or_else(|why| panic!("{why}\n{}", prometheus.log()));
}
