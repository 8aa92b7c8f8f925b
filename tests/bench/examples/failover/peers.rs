//! The same measurements for etcd, ZooKeeper and Consul, with three servers each.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use muster_tests::{Cut, Network, wait};
use tempfile::TempDir;

use crate::TIMEOUT;
use crate::gaps::{Failure, Gaps, Plan, unix_time};
use crate::servers;

const SERVERS: [usize; 3] = [1, 2, 3];

const ASKER: &str = include_str!("asker.py");
const HOLDER: &str = include_str!("holder.py");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    Etcd,
    Zookeeper,
    Consul,
}

impl Peer {
    pub(crate) fn named(name: &str) -> Option<Peer> {
        match name {
            "etcd" => Some(Peer::Etcd),
            "zookeeper" => Some(Peer::Zookeeper),
            "consul" => Some(Peer::Consul),
            _ => None,
        }
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Peer::Etcd => ("etcd", "etcd"),
            Peer::Zookeeper => ("zookeeper", "ZooKeeper"),
            Peer::Consul => ("consul", "Consul"),
        }
    }

    /// The command line of a server that uses this data directory.
    fn server(self, number: usize, folder: &Path) -> Vec<String> {
        let addresses = SERVERS.map(|of| Network::ipv4(of, false));
        match self {
            Peer::Etcd => servers::etcd(number, &addresses, folder),
            Peer::Zookeeper => servers::zookeeper(number, &addresses, folder),
            Peer::Consul => {
                // The Raft timing that Consul recommends for production. The default is slower.
                let (own, seed, data) = (addresses[number - 1], addresses[0], folder.display());
                let words = format!(
                    "consul agent -server -bootstrap-expect 3 -node s{number} -bind {own} \
                     -client {own} -retry-join {seed} -retry-interval 1s -data-dir {data} \
                     -hcl disable_update_check=true -hcl performance={{raft_multiplier=1}}"
                );
                words.split(' ').map(str::to_owned).collect()
            }
        }
    }
}

/// Three servers on three hosts.
struct Servers {
    peer: Peer,
    network: Network,
    folder: TempDir,
    running: Vec<Option<Child>>,
}

impl Servers {
    fn start(peer: Peer) -> Servers {
        let folder = tempfile::tempdir().expect("the temporary folder can be written");
        for (script, text) in [("asker.py", ASKER), ("holder.py", HOLDER)] {
            fs::write(folder.path().join(script), text).expect("it was just made");
        }
        let mut servers = Servers {
            peer,
            network: Network::new(SERVERS.len()),
            folder,
            running: SERVERS.map(|_| None).into(),
        };
        SERVERS.into_iter().for_each(|number| servers.run(number));
        servers
    }

    /// Prepares for the next failure. Consul gets new servers, because it can take 30 s to
    /// reconnect to a host that was cut off.
    fn renewed(self) -> Servers {
        if self.peer != Peer::Consul {
            return self;
        }
        drop(self);
        Servers::start(Peer::Consul)
    }

    fn run(&mut self, number: usize) {
        let folder = self.folder.path().join(format!("s{number}"));
        fs::create_dir_all(&folder).expect("the run's folder can be written");
        let words = self.peer.server(number, &folder);
        let mut command = self.inside(number, &words);
        let silent = command.stdout(Stdio::null()).stderr(Stdio::null());
        self.running[number - 1] = Some(silent.spawn().expect("util-linux is installed"));
    }

    /// A command on a host.
    fn inside(&self, number: usize, words: &[String]) -> Command {
        let mut command = self.network.command(number);
        command.args(words).stdin(Stdio::null());
        command
    }

    fn asker(&self, number: usize, leads: bool) -> Command {
        let script = self.folder.path().join("asker.py").display().to_string();
        let address = Network::ipv4(number, false).to_string();
        let mut words = vec!["python3".to_owned(), script, self.peer.words().0.to_owned()];
        words.push(address);
        words.extend(leads.then(|| "leads".to_owned()));
        self.inside(number, &words)
    }

    /// Starts a process on a host that acquires the lock.
    fn holder(&self, number: usize, kind: &str, lock: usize) -> Holder {
        let script = self.folder.path().join("holder.py").display().to_string();
        let python = std::env::var("MUSTER_PYTHON").map(|folder| folder + "/python");
        let python = python.unwrap_or_else(|_| "python3".to_owned());
        let address = Network::ipv4(number, false).to_string();
        let lock = format!("{kind}-{lock}");
        let mut command = self.inside(number, &[python, script, kind.to_owned(), address, lock]);
        let started = command.stdout(Stdio::piped()).spawn();
        let mut process = started.expect("util-linux is installed");
        let output = process.stdout.take().expect("it is a pipe");
        let (sender, since) = channel();
        thread::spawn(move || {
            let mut line = String::new();
            let read = BufReader::new(output).read_line(&mut line);
            let time = line.trim().parse().map(Duration::from_secs_f64);
            if let (Ok(_), Ok(time)) = (read, time) {
                let _ = sender.send(time);
            }
        });
        Holder { process, since }
    }

    fn leader(&self) -> usize {
        let mut leader = None;
        let found = wait::until(TIMEOUT, || {
            leader = SERVERS.into_iter().find(|number| {
                let asked = self.asker(*number, true).stderr(Stdio::null()).status();
                asked.is_ok_and(|status| status.success())
            });
            leader.map(|_| ()).ok_or_else(|| "nobody leads".to_owned())
        });
        found.expect("three servers elect one");
        leader.expect("it was found")
    }

    /// Polls all servers except `old`, until the result is dropped.
    fn ask_others(&self, old: usize) -> Asking {
        let (sender, elected) = channel();
        let others = SERVERS.into_iter().filter(|number| *number != old);
        let askers = others.map(|number| {
            let started = self.asker(number, false).stdout(Stdio::piped()).spawn();
            let mut asker = started.expect("util-linux is installed");
            let (output, sender) = (asker.stdout.take().expect("it is a pipe"), sender.clone());
            let mut lines = BufReader::new(output).lines().map_while(Result::ok);
            lines.next().expect("it prints a line when it is ready");
            thread::spawn(move || {
                if let Some(Ok(time)) = lines.next().map(|line| line.parse()) {
                    // The receiver is dropped once any server is the leader.
                    let _ = sender.send(Duration::from_secs_f64(time));
                }
            });
            asker
        });
        let askers = askers.collect();
        Asking { askers, elected }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        self.running.iter_mut().flatten().for_each(end);
    }
}

/// The processes that poll the servers.
struct Asking {
    askers: Vec<Child>,
    /// The Unix time at which a server reported that it is the leader.
    elected: Receiver<Duration>,
}

impl Drop for Asking {
    fn drop(&mut self) {
        self.askers.iter_mut().for_each(end);
    }
}

/// A process that waits for the lock or holds it.
struct Holder {
    process: Child,
    /// The Unix time at which it acquired the lock.
    since: Receiver<Duration>,
}

impl Drop for Holder {
    fn drop(&mut self) {
        end(&mut self.process);
    }
}

/// Repeatedly fails the lock holder while another process waits. Returns rows of the table.
pub(crate) fn leading(peer: Peer, how: Failure, plan: Plan) -> Vec<Gaps> {
    let kinds: &[(&str, &str)] = match peer {
        Peer::Etcd => &[
            ("etcd-2", "etcd, lease of 2 s"),
            ("etcd", "etcd, lease of 10 s"),
        ],
        Peer::Zookeeper => &[("zookeeper", "ZooKeeper, session of 10 s")],
        Peer::Consul => &[("consul", "Consul, session TTL of 10 s")],
    };
    let lines = kinds.iter().map(|(kind, words)| {
        let mut servers = Servers::start(peer);
        let mut gaps = Vec::new();
        for time in 0..plan.times {
            if time > 0 {
                servers = servers.renewed();
            }
            let leader = servers.leader();
            // Avoid the host of the servers' leader.
            let hosts: Vec<usize> = SERVERS.into_iter().filter(|host| *host != leader).collect();
            let mut first = servers.holder(hosts[0], kind, time);
            first
                .since
                .recv_timeout(TIMEOUT)
                .expect("nobody else has it");
            let next = servers.holder(hosts[1], kind, time);
            plan.idle(time);
            let ended = unix_time();
            match how {
                Failure::Killed => end(&mut first.process),
                Failure::Off => {
                    let cut = Cut::Between(vec![hosts[0]], vec![leader, hosts[1]]);
                    servers.network.impose(&[cut]);
                }
            }
            let got = next.since.recv_timeout(TIMEOUT);
            let gap = got.expect("the lock passes on").checked_sub(ended);
            gaps.push(gap.expect("the holder kept the lock until it failed"));
            servers.network.heal();
        }
        Gaps::new(words, how, gaps)
    });
    lines.collect()
}

fn end(process: &mut Child) {
    // It may have exited already.
    let _ = process.kill();
    let _ = process.wait();
}

/// Repeatedly fails the leader and brings it back. Returns a row of the table.
pub(crate) fn of_peer(peer: Peer, how: Failure, plan: Plan) -> Gaps {
    let mut servers = Servers::start(peer);
    let mut gaps = Vec::new();
    for time in 0..plan.times {
        if time > 0 {
            servers = servers.renewed();
        }
        servers.leader();
        plan.idle(time);
        let old = servers.leader();
        let asking = servers.ask_others(old);
        let ended = unix_time();
        match how {
            Failure::Killed => servers.running[old - 1].iter_mut().for_each(end),
            Failure::Off => {
                let others = SERVERS.into_iter().filter(|number| *number != old);
                let cut = Cut::Between(vec![old], others.collect());
                servers.network.impose(&[cut]);
            }
        }
        let next = asking.elected.recv_timeout(TIMEOUT);
        let gap = next.expect("a new leader is elected").checked_sub(ended);
        gaps.push(gap.expect("the leader did not change before it failed"));
        drop(asking);
        match how {
            Failure::Killed => servers.run(old),
            Failure::Off => servers.network.heal(),
        }
    }
    Gaps::new(peer.words().1, how, gaps)
}
