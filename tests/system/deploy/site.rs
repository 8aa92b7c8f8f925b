//! A cluster with the service `web`, for clients that are configured as in docs/proxies.md.
//!
//! Each test has its own network namespace, so the page's addresses and ports work unchanged.

use std::collections::BTreeSet;
use std::fs::{self};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use muster_tests::{Agent, Namespace, Running, TestDir, children, signal, wait};
use rustix::process::Signal;

use crate::{TIMEOUT, agents, root, succeed};

/// The first code block under a heading of docs/proxies.md.
pub(crate) fn documented(heading: &str) -> String {
    let page = fs::read_to_string(root().join("docs/proxies.md")).expect("there is a page");
    let block = page
        .split_once(&format!("# {heading}\n"))
        .and_then(|(_, section)| section.split("```").nth(1)?.split_once('\n'));
    let (_language, code) = block.unwrap_or_else(|| panic!("no code block under {heading:?}"));
    code.to_owned()
}

/// Three agents. The first is on the clients' host, and has the page's listeners.
pub(crate) struct Site {
    pub(crate) agents: [Agent; 3],
    _network: Namespace,
    folder: TestDir,
}

impl Site {
    /// Moves this thread to a new network namespace, and starts the agents there.
    pub(crate) fn start() -> Site {
        let network = Namespace::create();
        network.enter();
        let folder = TestDir::new();
        let (settings, services) = (folder.path().join("muster.toml"), folder.path().join("web"));
        fs::write(&settings, documented("Configuring clients")).expect("it can be written");
        fs::create_dir(&services).expect("the folder can be written");
        let agents = [0, 1, 2].map(|number| {
            let name = format!("n{}", number + 1);
            let agent = Agent::start_custom(&folder, &name, |command| {
                command.arg("--bind").arg(agents::host(number).to_string());
                command.args(["--outage-tolerance=30s", "--data-dir", &folder.join(&name)]);
                if number == 0 {
                    command.arg("--config").arg(&settings);
                    command.arg("--service-dir").arg(&services)
                } else {
                    command.arg("--join").arg(agents::host(0).to_string())
                }
            });
            agent.wait_until_ready();
            agent
        });
        Site {
            agents,
            _network: network,
            folder,
        }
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
        let addr = SocketAddr::from((agents::host(number), port));
        let mut attach = self.agents[usize::from(number)].ask(&["attach", "--name", "web"]);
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
        succeed(&mut self.agents[0].ask(&["reload"]));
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

/// A web server under `muster attach`.
pub(crate) struct Backend {
    wrapper: Running,
    pub(crate) addr: SocketAddr,
}

impl Backend {
    /// Sends SIGKILL to the server, which is the only grandchild of the wrapper.
    pub(crate) fn kill(&self) {
        let mut servers = children(self.wrapper.pid()).into_iter().flat_map(children);
        signal(servers.next().expect("the server runs"), Signal::KILL);
    }
}

/// Stops the backend gracefully.
impl Drop for Backend {
    fn drop(&mut self) {
        self.wrapper.signal(Signal::TERM);
        let _ = self.wrapper.wait_within(TIMEOUT);
    }
}
