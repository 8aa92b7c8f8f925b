//! A cluster with the service `web`, for clients that are configured as in docs/services.md.
//!
//! Each test has its own network namespace, so the page's addresses and ports work unchanged.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use muster_tests::wait;
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tempfile::TempDir;

use crate::agent::Agent;
use crate::{TIMEOUT, root, succeed};

/// The first code block under a heading of docs/services.md.
pub(crate) fn documented(heading: &str) -> String {
    let page = fs::read_to_string(root().join("docs/services.md")).expect("there is a page");
    let block = page
        .split_once(&format!("# {heading}\n"))
        .and_then(|(_, section)| section.split("```").nth(1)?.split_once('\n'));
    let (_language, code) = block.unwrap_or_else(|| panic!("no code block under {heading:?}"));
    code.to_owned()
}

/// Three agents. The first is on the clients' host, and has the page's listeners.
pub(crate) struct Site {
    pub(crate) agents: [Agent; 3],
    folder: TempDir,
}

impl Site {
    /// Moves this thread to a new network namespace, and starts the agents there.
    pub(crate) fn start() -> Site {
        enter_new_network();
        let folder = tempfile::tempdir().expect("the temporary folder can be written");
        let (settings, services) = (folder.path().join("muster.toml"), folder.path().join("web"));
        fs::write(&settings, documented("Configuring clients")).expect("it can be written");
        fs::create_dir(&services).expect("the folder can be written");
        let agents = [0, 1, 2].map(|number| {
            Agent::start_named(&format!("n{}", number + 1), |command| {
                command.arg("--bind").arg(Agent::host(number).to_string());
                if number == 0 {
                    command.arg("--config").arg(&settings);
                    command.arg("--service-dir").arg(&services);
                } else {
                    command.args(["--http", "127.0.0.1:0"]);
                    command.arg("--join").arg(Agent::host(0).to_string());
                }
            })
        });
        Site { agents, folder }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file in the test's folder, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        fs::write(self.path(name), text).expect("the folder can be written");
        self.path(name)
    }

    /// Starts an endpoint of `web` on the agent with this index.
    pub(crate) fn serve(&self, number: u8, port: u16, flags: &[&str]) -> Backend {
        let addr = SocketAddr::from((Agent::host(number), port));
        let mut attach = self.agents[usize::from(number)].command(&["attach", "--name", "web"]);
        attach.args(["--port", &port.to_string(), "--check", "http:/healthz"]);
        // One slow check on a loaded machine must not unlist the endpoint.
        attach.args(["--check-timeout", "30s"]).args(flags);
        attach.args(["--", "python3"]);
        attach.arg(root().join("tests/system/deploy/backend.py"));
        attach.args([addr.ip().to_string(), port.to_string()]);
        let wrapper = Running::start(&mut attach);
        Backend { wrapper, addr }
    }

    /// Adds unchecked endpoints of `web` through the service directory. Nothing listens on them.
    pub(crate) fn add_endpoints(&self, count: u8) -> Vec<SocketAddr> {
        let add = |number| {
            let address = Ipv4Addr::new(127, 3, 0, number);
            let text =
                format!("service = 'web'\naddress = '{address}'\nport = 8080\ncheck = 'none'\n");
            self.write(&format!("web/web-{number}.toml"), &text);
            SocketAddr::from((address, 8080))
        };
        let added = (1..=count).map(add).collect();
        succeed(&mut self.agents[0].command(&["reload"]));
        added
    }

    /// Checks that a client sees endpoints appear, and a killed one go. `seen` returns the
    /// endpoints that the client knows, in the form that `show` gives them.
    pub(crate) fn assert_follows(
        &self,
        ports: [u16; 2],
        show: impl Fn(SocketAddr) -> String,
        seen: impl Fn() -> Result<BTreeSet<String>, String>,
    ) {
        let first = self.serve(1, ports[0], &[]);
        wait_for([show(first.addr)], &seen);
        let second = self.serve(2, ports[1], &[]);
        wait_for([show(first.addr), show(second.addr)], &seen);
        first.kill();
        wait_for([show(second.addr)], &seen);
    }
}

/// Waits until `seen` returns exactly these items.
#[track_caller]
pub(crate) fn wait_for(
    expected: impl IntoIterator<Item = impl ToString>,
    seen: impl Fn() -> Result<BTreeSet<String>, String>,
) {
    let expected: BTreeSet<String> = expected.into_iter().map(|item| item.to_string()).collect();
    let result = wait::until(TIMEOUT, || match seen()? {
        seen if seen == expected => Ok(()),
        seen => Err(format!("found {seen:?}")),
    });
    assert!(result.is_ok(), "expected {expected:?}: {result:?}");
}

/// Runs a command that may fail, and returns its standard output.
pub(crate) fn attempt(command: &mut Command) -> Result<String, String> {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    if !output.status.success() {
        return Err(format!("{command:?}: {output:?}"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Threads and processes that this thread starts afterwards inherit the namespace.
fn enter_new_network() {
    let mut unshare = Command::new("unshare");
    unshare.args([
        "--net",
        "sh",
        "-c",
        "ip link set lo up && echo up && read _",
    ]);
    let holder = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut holder = holder.expect("unshare is installed");
    let stdout = holder.stdout.take().expect("standard output is a pipe");
    let line = BufReader::new(stdout).lines().next();
    assert!(line.is_some(), "no network namespace: `tests/run agent`");
    let namespace = File::open(format!("/proc/{}/ns/net", holder.id())).expect("it is running");
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .expect("the namespace can be entered");
    // This closes its standard input first.
    holder.wait().expect("it is our child");
}

/// A process that gets SIGTERM on drop, and then stops its own children.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Running {
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        Running(child.unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

/// A web server under `muster attach`.
pub(crate) struct Backend {
    wrapper: Running,
    pub(crate) addr: SocketAddr,
}

impl Backend {
    /// Sends SIGKILL to the server, which is the only grandchild of the wrapper.
    pub(crate) fn kill(&self) {
        let children = |process: Pid| -> Vec<Pid> {
            let pid = process.as_raw_nonzero();
            let listed = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
            let listed = listed.expect("the process runs");
            let pids = listed.split_whitespace();
            pids.filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
                .collect()
        };
        let wrapper = Pid::from_child(&self.wrapper.0);
        let server = children(wrapper).into_iter().flat_map(children).next();
        kill_process(server.expect("the server runs"), Signal::KILL).expect("it runs");
    }
}
