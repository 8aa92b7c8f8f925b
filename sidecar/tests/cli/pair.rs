//! Two members, and the commands that compete for the lock `db` on them.

use std::process::Command;

use muster_tests::{Agent, Running, TestDir, muster, output, stdout, wait_for};
use serde_json::Value;

/// Prints `runs`, and `stops` on TERM.
pub(crate) const SERVER: &str =
    "trap 'echo stops; exit 0' TERM; echo runs; while :; do sleep 0.05; done";

/// Two members.
pub(crate) struct Pair {
    pub(crate) agents: [Agent; 2],
    pub(crate) dir: TestDir,
}

impl Pair {
    pub(crate) fn new() -> Pair {
        let dir = TestDir::new();
        let first = Agent::start(&dir, "n1");
        let second = Agent::start_with(&dir, "n2", &["--join", &first.status_field("addr")]);
        let agents = [first, second];
        Pair { agents, dir }
    }

    pub(crate) fn wait_for_version_8(&self) {
        for agent in &self.agents {
            agent.wait_until_ready();
            let is_raised = || {
                (agent.status()["cluster_version"] == muster_swim::limits::PROTOCOL).then_some(())
            };
            wait_for("cluster version 8", || agent.running.log(), is_raised);
        }
    }

    /// `muster` with the words of `line`, in which `_` is a space.
    pub(crate) fn muster(&self, at: usize, line: &str) -> Command {
        let mut command = muster(&[]);
        command.args(line.split(' ').map(|word| word.replace('_', " ")));
        command.env("MUSTER_SOCKET", &self.agents[at].socket);
        // A killed wrapper leaves its notification socket behind.
        command.env("TMPDIR", self.dir.path());
        command.current_dir(self.dir.path());
        command
    }

    pub(crate) fn wrap(&self, at: usize, line: &str, script: &str) -> Running {
        Running::start(self.muster(at, &format!("{line} -- sh -c")).arg(script))
    }

    pub(crate) fn leader(&self, at: usize, options: &str) -> Running {
        let leader = self.wrap(at, &format!("lock db{options}"), SERVER);
        prints(&leader, "runs");
        leader
    }

    pub(crate) fn standby(&self, at: usize, options: &str) -> Running {
        let standby = self.wrap(at, &format!("lock db{options}"), SERVER);
        logs(&standby, "waiting for db");
        standby
    }

    /// Waits until the output of a command contains `text`.
    pub(crate) fn shows(&self, line: &str, text: &str) {
        let printed =
            || String::from_utf8_lossy(&output(&mut self.muster(0, line)).stdout).into_owned();
        wait_for(text, printed, || printed().contains(text).then_some(()));
    }

    /// Waits until the second member lists the service `db` on these members.
    pub(crate) fn lists(&self, expected: &[&str]) {
        let client = muster_client::Client::at(&self.agents[1].socket);
        let all = || format!("{:?}", client.service("db", &[("all", "true")]));
        wait_for(&format!("{expected:?} to be listed"), all, || {
            let listed = client.service("db", &[]).ok()?.endpoints;
            assert!(listed.len() <= 1, "{listed:?}");
            listed
                .iter()
                .map(|of| &of.member)
                .eq(expected)
                .then_some(())
        });
    }

    pub(crate) fn touch(&self, name: &str) {
        std::fs::write(self.dir.join(name), "").expect("it is written");
    }
}

pub(crate) fn json(command: &mut Command) -> Value {
    serde_json::from_str(&stdout(command)).expect("it prints JSON")
}

pub(crate) fn prints(running: &Running, text: &str) {
    running.stdout.line(text, |line| line == text);
}

pub(crate) fn logs(running: &Running, text: &str) {
    running.stderr.line(text, |line| line.contains(text));
}

pub(crate) fn assert_fails(command: &mut Command, status: i32, text: &str) {
    let ended = output(command);
    assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    assert!(
        String::from_utf8_lossy(&ended.stderr).contains(text),
        "{ended:?}"
    );
}
