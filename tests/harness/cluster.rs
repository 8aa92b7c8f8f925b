//! A cluster with one agent per host, and assertions about all agents.

use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::host::Host;
use crate::log::Mark;
use crate::network::Network;
use crate::{TestDir, keys, wait};

/// The port on which every agent listens.
pub const PORT: u16 = 7946;
const LOG_LINES: usize = 12;

/// Log lines to show for a crashed agent: enough for a panic message and its backtrace.
const LAST_LINES: usize = 60;

/// The address family of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// IPv4.
    V4,
    /// IPv6.
    V6,
}

/// How a cluster is set up.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of hosts.
    pub hosts: usize,
    /// The address family.
    pub family: Family,
    /// The value of `--expect`. Defaults to a majority of the hosts, so that only one cluster can
    /// form.
    pub expect: Option<usize>,
    /// Hosts whose agents run with `--non-voting`.
    pub non_voting: Vec<usize>,
    /// Whether the agents that may vote have a data directory.
    pub data_dirs: bool,
    /// Whether each agent reads a settings file. If so, `--key-file` is not passed.
    pub settings: bool,
    /// Extra arguments for every `muster agent`.
    pub arguments: Vec<String>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            hosts: 12,
            family: Family::V4,
            expect: None,
            non_voting: Vec::new(),
            data_dirs: true,
            settings: false,
            arguments: Vec::new(),
        }
    }
}

impl Options {
    /// The default options, with this many hosts.
    pub fn of(hosts: usize) -> Options {
        Options {
            hosts,
            ..Options::default()
        }
    }

    /// Adds arguments for every `muster agent`.
    #[must_use]
    pub fn with(mut self, arguments: &[&str]) -> Options {
        self.arguments
            .extend(arguments.iter().map(|&word| word.to_owned()));
        self
    }
}

fn key_file(folder: &Path, number: usize) -> PathBuf {
    folder.join(format!("n{number}.etc")).join("keys")
}

/// A network of hosts with agents. Hosts are numbered from 1 and named `n1`, `n2`…
#[derive(Debug)]
pub struct Cluster {
    options: Options,
    // Fields are dropped in order: the processes must go before their network and files.
    hosts: Vec<Host>,
    network: Network,
    folder: TestDir,
}

impl Cluster {
    /// Creates the hosts without starting any agent.
    pub fn new(options: Options) -> Cluster {
        let folder = TestDir::new();
        for number in 1..=options.hosts {
            let file = key_file(folder.path(), number);
            let etc = file.parent().expect("it has a parent");
            fs::create_dir(etc).expect("the temporary folder can be written");
            keys::write(&file);
        }
        let network = Network::new(options.hosts);
        let host = |number| Host::new(format!("n{number}"), network.namespace(number), &folder);
        let hosts = (1..=options.hosts).map(host).collect();
        Cluster {
            options,
            hosts,
            network,
            folder,
        }
    }

    /// Starts all agents, and waits until they see each other and agree on the view.
    pub fn formed(options: Options) -> Cluster {
        let mut cluster = Cluster::new(options);
        for number in 1..=cluster.options.hosts {
            cluster.start(number);
        }
        cluster.wait_all_see_all();
        cluster.wait_all_agree();
        cluster
    }

    /// The network, for injecting faults.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// The numbers of the hosts whose agents are running.
    pub fn running_numbers(&self) -> Vec<usize> {
        let numbers = 1..=self.options.hosts;
        numbers
            .filter(|&number| self.host(number).is_running())
            .collect()
    }

    pub(crate) fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// The number of a host.
    fn number(&self, host: &Host) -> usize {
        let at = self
            .hosts
            .iter()
            .position(|other| other.name() == host.name());
        at.expect("it is one of these hosts") + 1
    }

    /// One host.
    pub fn host(&self, number: usize) -> &Host {
        &self.hosts[number - 1]
    }

    /// One host, for starting or killing its agent.
    pub fn host_mut(&mut self, number: usize) -> &mut Host {
        &mut self.hosts[number - 1]
    }

    /// The hosts whose agents are running.
    pub fn running(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| host.is_running())
    }

    /// The address of a host's agent. `second` selects the host's alternate IP address.
    pub fn address(&self, number: usize, second: bool) -> SocketAddr {
        let ip: IpAddr = match self.options.family {
            Family::V4 => Network::ipv4(number, second),
            Family::V6 => Network::ipv6(number, second),
        };
        SocketAddr::new(ip, PORT)
    }

    /// Starts a host's agent with its default name and address, and the first three hosts as seeds.
    pub fn start(&mut self, number: usize) {
        let name = format!("n{number}");
        self.start_as(number, &name, false);
    }

    /// Starts a host's agent with the given name, on one of its two addresses.
    pub fn start_as(&mut self, number: usize, name: &str, second: bool) {
        let seeds = self.seeds(false);
        self.start_with(number, name, second, &seeds);
    }

    /// The addresses of the first three hosts.
    pub fn seeds(&self, second: bool) -> Vec<String> {
        let seeds = 1..=self.options.hosts.min(3);
        seeds
            .map(|seed| self.address(seed, second).to_string())
            .collect()
    }

    /// The key file of a host. All hosts start with the same key.
    pub fn key_file(&self, number: usize) -> String {
        let path = key_file(self.folder.path(), number);
        path.display().to_string()
    }

    /// Writes a host's settings file.
    pub fn write_settings(&self, number: usize, text: &str) {
        fs::write(self.settings_file(number), text).expect("the test's folder can be written");
    }

    fn settings_file(&self, number: usize) -> PathBuf {
        self.folder.path().join(format!("n{number}.toml"))
    }

    /// Starts a host's agent with the given seeds.
    pub fn start_with(&mut self, number: usize, name: &str, second: bool, seeds: &[String]) {
        let mut arguments = vec!["--name".to_owned(), name.to_owned(), "--bind".to_owned()];
        arguments.push(self.address(number, second).to_string());
        for seed in seeds {
            arguments.extend(["--join".to_owned(), seed.clone()]);
        }
        let expect = self.options.expect.unwrap_or(self.options.hosts / 2 + 1);
        arguments.extend(["--expect".to_owned(), expect.to_string()]);
        if self.options.non_voting.contains(&number) {
            arguments.push("--non-voting".to_owned());
        } else if self.options.data_dirs {
            let data = self.host(number).data().display().to_string();
            arguments.extend(["--data-dir".to_owned(), data]);
        }
        if self.options.settings {
            let path = self.settings_file(number).display().to_string();
            arguments.extend(["--config".to_owned(), path]);
        } else if !self
            .options
            .arguments
            .iter()
            .any(|word| word == "--plaintext")
        {
            arguments.extend(["--key-file".to_owned(), self.key_file(number)]);
        }
        arguments.extend(self.options.arguments.iter().cloned());
        self.host_mut(number).start(&arguments);
    }

    /// Waits until `check` succeeds. On timeout, panics with every agent's view and log.
    pub fn wait(
        &self,
        timeout: Duration,
        what: &str,
        mut check: impl FnMut(&Cluster) -> Result<(), String>,
    ) {
        match wait::until(timeout, || self.alive().and_then(|()| check(self))) {
            Ok(took) => println!("{what}: after {took:.1?}"),
            Err(why) => self.fail(&format!("timed out after {timeout:?}: {what}: {why}")),
        }
    }

    /// Runs `check` repeatedly for `span`. On failure, panics with every agent's view and log.
    pub fn hold(
        &self,
        span: Duration,
        what: &str,
        mut check: impl FnMut(&Cluster) -> Result<(), String>,
    ) {
        if let Err(why) = wait::throughout(span, || self.alive().and_then(|()| check(self))) {
            self.fail(&format!("{what}: {why}"));
        }
    }

    /// Waits until [`Cluster::all_see_all`] succeeds.
    pub fn wait_all_see_all(&self) {
        self.wait(
            Duration::from_secs(120),
            "all see all alive",
            Cluster::all_see_all,
        );
    }

    /// Checks that every running agent sees all running agents as alive.
    ///
    /// # Errors
    /// Describes the first member that is not seen as alive.
    pub fn all_see_all(&self) -> Result<(), String> {
        let names: Vec<&str> = self.running().map(Host::name).collect();
        self.running()
            .try_for_each(|host| sees(host, &names, "alive"))
    }

    /// Checks that all other running agents see the given hosts in this state.
    ///
    /// # Errors
    /// Describes the first member that is seen in another state.
    pub fn others_see(&self, numbers: &[usize], state: &str) -> Result<(), String> {
        let names: Vec<&str> = numbers
            .iter()
            .map(|&number| self.host(number).name())
            .collect();
        let mut others = self.running().filter(|host| !names.contains(&host.name()));
        others.try_for_each(|host| sees(host, &names, state))
    }

    /// The current end of each host's log.
    pub fn marks(&self) -> Vec<Mark> {
        self.hosts.iter().map(Host::mark).collect()
    }

    /// Checks that all other running agents have logged a `kind` event for each given host.
    ///
    /// # Errors
    /// Describes the first missing event.
    pub fn others_logged(
        &self,
        marks: &[Mark],
        kind: &str,
        numbers: &[usize],
    ) -> Result<(), String> {
        match self.missing_events(marks, kind, numbers).first() {
            Some(first) => Err(first.clone()),
            None => Ok(()),
        }
    }

    /// Describes each `kind` event for the given hosts that another running agent has not logged.
    pub fn missing_events(&self, marks: &[Mark], kind: &str, numbers: &[usize]) -> Vec<String> {
        let mut missing = Vec::new();
        for host in self.others(numbers) {
            let events = host.events(marks[self.number(host) - 1]);
            for &number in numbers {
                let name = self.host(number).name();
                let mut events = events.iter();
                if !events.any(|line| line.kind == kind && line.member == name) {
                    missing.push(format!("{} has not logged {kind} of {name}", host.name()));
                }
            }
        }
        missing
    }

    /// Checks that all other running agents have logged a hint and then the verdict `dead` for each
    /// given host, since `marks`.
    ///
    /// # Errors
    /// Names an agent that has not.
    pub fn others_logged_hint_then_death(
        &self,
        marks: &[Mark],
        numbers: &[usize],
    ) -> Result<(), String> {
        for host in self.others(numbers) {
            for &number in numbers {
                if !self.logged_hint_then_death(host, marks, number) {
                    let (host, name) = (host.name(), self.host(number).name());
                    return Err(format!(
                        "{host} has not logged a hint against {name} and a verdict"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that all other running agents have logged the verdict `dead` for a host since
    /// `marks`, and that at least one logged a hint first. A fast verdict can overtake the hint.
    ///
    /// # Errors
    /// Names the event that is missing.
    pub fn others_logged_death(&self, marks: &[Mark], number: usize) -> Result<(), String> {
        let numbers = [number];
        self.others_logged(marks, "member-dead", &numbers)?;
        for host in self.others(&numbers) {
            if self.logged_hint_then_death(host, marks, number) {
                return Ok(());
            }
        }
        let name = self.host(number).name();
        Err(format!("no agent has logged a hint against {name}"))
    }

    fn logged_hint_then_death(&self, host: &Host, marks: &[Mark], number: usize) -> bool {
        let name = self.host(number).name();
        let events = host.events(marks[self.number(host) - 1]);
        let events = events.iter().filter(|line| line.member == name);
        let mut kinds = events.map(|line| line.kind.as_str());
        kinds.any(|kind| ["member-suspect", "member-unreachable"].contains(&kind))
            && kinds.any(|kind| kind == "member-dead")
    }

    /// Checks that every running agent has outgoing links, and that all of them are up.
    ///
    /// # Errors
    /// Describes the first link that is missing or down.
    pub fn all_linked(&self) -> Result<(), String> {
        for host in self.running() {
            let ring = host.get::<serde_json::Value>("/v1/ring")?;
            let links = ring["links"].as_array().into_iter().flatten();
            let mut ours = links.filter(|link| link["ours"] == true).peekable();
            if ours.peek().is_none() {
                return Err(format!("{} has no links", host.name()));
            }
            if let Some(link) = ours.find(|link| link["state"] != "up") {
                return Err(format!("{} has the link {link}", host.name()));
            }
        }
        Ok(())
    }

    /// Counts the links that are up, once at each end.
    ///
    /// Panics if an agent does not respond.
    pub fn link_ends(&self) -> u64 {
        let of = |host: &Host| {
            let ring: serde_json::Value = host.get("/v1/ring").expect("it answers");
            let links = ring["links"].as_array().into_iter().flatten();
            links.filter(|link| link["state"] == "up").count() as u64
        };
        self.running().map(of).sum()
    }

    /// Checks that since `marks`, `kind` events were logged only about the `expected` hosts. The
    /// logs of those hosts, and of stopped ones, are ignored.
    ///
    /// # Errors
    /// Returns the first unexpected line.
    pub fn logged_only_for(
        &self,
        marks: &[Mark],
        kind: &str,
        expected: &[usize],
    ) -> Result<(), String> {
        let expected: Vec<&str> = expected
            .iter()
            .map(|&number| self.host(number).name())
            .collect();
        for (host, &mark) in self.hosts.iter().zip(marks) {
            if !host.is_running() || expected.contains(&host.name()) {
                continue;
            }
            let of_kind = |line: &&crate::Line| line.kind == kind;
            let events = host.events(mark);
            let mut wrong = events.iter().filter(of_kind);
            if let Some(line) = wrong.find(|line| !expected.contains(&line.member.as_str())) {
                return Err(format!("{} logged: {}", host.name(), line.text));
            }
        }
        Ok(())
    }

    /// Panics if an agent has exited unexpectedly, because further waiting is pointless.
    fn alive(&self) -> Result<(), String> {
        match self.running().find(|host| host.has_exited()) {
            None => Ok(()),
            Some(host) => self.fail(&format!("the agent on {} exited unexpectedly", host.name())),
        }
    }

    /// Panics with every agent's view and the end of its log.
    pub fn fail(&self, why: &str) -> ! {
        let mut report = String::new();
        for host in &self.hosts {
            let (seen, lines) = if !host.is_running() {
                ("not running".to_owned(), LOG_LINES)
            } else if host.has_exited() {
                ("exited".to_owned(), LAST_LINES)
            } else {
                let view = host.view();
                (
                    view.map_or_else(|error| error, |view| view.to_string()),
                    LOG_LINES,
                )
            };
            let _ = writeln!(
                report,
                "{} sees: {seen}\n{}",
                host.name(),
                host.log_tail(lines)
            );
        }
        panic!("{why}\n\n{report}\nThe reason again: {why}");
    }
}

fn sees(host: &Host, names: &[&str], state: &str) -> Result<(), String> {
    let view = host.view()?;
    match names.iter().find(|name| view.state(name) != state) {
        None => Ok(()),
        Some(name) => Err(format!(
            "{} sees {name} {} where {state} was expected; its view: {view}",
            host.name(),
            view.state(name)
        )),
    }
}
