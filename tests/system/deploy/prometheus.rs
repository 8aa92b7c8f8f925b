//! Debian's `prometheus`, which scrapes agents and evaluates the shipped alerts.

use std::fs::{self};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use muster_tests::{Agent, Running};
use serde_json::Value;
use tempfile::TempDir;

use crate::root;

/// The alerts.
pub(crate) const RULES: &str = "sidecar/deploy/prometheus/muster.rules.yaml";

/// A Prometheus server, which is killed on drop.
pub(crate) struct Prometheus {
    process: Running,
    _folder: TempDir,
    addr: SocketAddr,
}

impl Prometheus {
    /// Scrapes these agents every second, as `job="muster"`.
    pub(crate) fn start(agents: &[Agent]) -> Prometheus {
        let targets: Vec<String> = agents
            .iter()
            .map(|agent| agent.status_field("http"))
            .collect();
        let settings = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\n\
             rule_files: [{:?}]\n\
             scrape_configs:\n  - job_name: muster\n    static_configs: [{{ targets: {targets:?} }}]\n",
            root().join(RULES),
        );
        Prometheus::start_with(&settings)
    }

    /// Starts Prometheus with this configuration file.
    pub(crate) fn start_with(settings: &str) -> Prometheus {
        let folder = tempfile::tempdir().expect("the temporary folder can be written");
        fs::write(folder.path().join("prometheus.yml"), settings).expect("it can be written");
        let free = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let addr = free.local_addr().expect("it is bound");
        drop(free);
        let mut command = Command::new("prometheus");
        command
            .arg("--config.file")
            .arg(folder.path().join("prometheus.yml"))
            .arg("--storage.tsdb.path")
            .arg(folder.path().join("tsdb"))
            .arg(format!("--web.listen-address={addr}"));
        Prometheus {
            process: Running::start(&mut command),
            _folder: folder,
            addr,
        }
    }

    /// Requests a path under `/api/v1/`, with `KEY=VALUE` parameters.
    pub(crate) fn get(&self, path: &str, parameters: &[&str]) -> Result<Value, String> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--max-time", "10", "--get"]);
        for parameter in parameters {
            curl.args(["--data-urlencode", parameter]);
        }
        let output = curl
            .arg(format!("http://{}/api/v1/{path}", self.addr))
            .output();
        let output = output.expect("curl is installed: `tests/run servers`");
        let answer: Value = serde_json::from_slice(&output.stdout)
            .map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())?;
        match answer["status"].as_str() {
            Some("success") => Ok(answer["data"].clone()),
            _ => Err(answer.to_string()),
        }
    }

    /// The samples of an instant query.
    pub(crate) fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let data = self.get("query", &[&format!("query={query}")])?;
        let samples = data["result"].as_array();
        Ok(samples.expect("a query has a result").clone())
    }

    pub(crate) fn log(&self) -> String {
        self.process.log()
    }
}
