//! The same measurements for etcd and ZooKeeper, with three servers and default settings.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_tests::{Cut, Network, wait};
use tempfile::TempDir;

use crate::TIMEOUT;
use crate::gaps::{Failure, Plan, line, unix_time};

const SERVERS: [usize; 3] = [1, 2, 3];

const ASKER: &str = include_str!("asker.py");
const HOLDER: &str = include_str!("holder.py");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    Etcd,
    Zookeeper,
}

impl Peer {
    pub(crate) fn named(name: &str) -> Option<Peer> {
        match name {
            "etcd" => Some(Peer::Etcd),
            "zookeeper" => Some(Peer::Zookeeper),
            _ => None,
        }
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Peer::Etcd => ("etcd", "etcd 3.4"),
            Peer::Zookeeper => ("zookeeper", "ZooKeeper 3.8"),
        }
    }

    /// The command line of a server that uses this data directory.
    fn server(self, number: usize, folder: &Path) -> Vec<String> {
        let at = |number, port| format!("{}:{port}", Network::ipv4(number, false));
        match self {
            Peer::Etcd => {
                let url = |number, port| format!("http://{}", at(number, port));
                let all = SERVERS
                    .map(|of| format!("s{of}={}", url(of, 2380)))
                    .join(",");
                let (peer, client) = (url(number, 2380), url(number, 2379));
                let data = folder.display();
                let words = format!(
                    "etcd --name s{number} --data-dir {data} --initial-cluster {all} \
                     --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
                     --listen-client-urls {client} --advertise-client-urls {client}"
                );
                words.split(' ').map(str::to_owned).collect()
            }
            Peer::Zookeeper => {
                let all = SERVERS.map(|of| format!("server.{of}={}:3888\n", at(of, 2888)));
                // Debian's default settings, plus permission to use the `srvr` command.
                let settings = format!(
                    "tickTime=2000\ninitLimit=10\nsyncLimit=5\nclientPort=2181\ndataDir={}\n\
                     admin.enableServer=false\n4lw.commands.whitelist=srvr\n{}",
                    folder.display(),
                    all.concat()
                );
                let file = folder.join("zoo.cfg");
                let written = fs::write(&file, settings)
                    .and_then(|()| fs::write(folder.join("myid"), number.to_string()));
                written.expect("the run's folder can be written");
                let main = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
                let words = ["java", "-cp", "/etc/zookeeper/conf:/usr/share/java/*", main];
                let file = file.display().to_string();
                words.map(str::to_owned).into_iter().chain([file]).collect()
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

    fn run(&mut self, number: usize) {
        let folder = self.folder.path().join(format!("s{number}"));
        fs::create_dir_all(&folder).expect("the run's folder can be written");
        let words = self.peer.server(number, &folder);
        let mut command = self.inside(number, &words);
        let silent = command.stdout(Stdio::null()).stderr(Stdio::null());
        self.running[number - 1] = Some(silent.spawn().expect("`ip` of iproute2 is installed"));
    }

    /// A command on a host.
    fn inside(&self, number: usize, words: &[String]) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", self.network.namespace(number)]);
        // Kill it when this program exits for any reason.
        command.args(["setpriv", "--pdeathsig", "KILL", "--"]);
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
    fn holder(&self, number: usize, kind: &str) -> Holder {
        let script = self.folder.path().join("holder.py").display().to_string();
        let python = std::env::var("MUSTER_PYTHON").map(|folder| folder + "/python");
        let python = python.unwrap_or_else(|_| "python3".to_owned());
        let address = Network::ipv4(number, false).to_string();
        let mut command = self.inside(number, &[python, script, kind.to_owned(), address]);
        let started = command.stdout(Stdio::piped()).spawn();
        let mut process = started.expect("`ip` of iproute2 is installed");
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
        let (sender, served) = channel();
        let others = SERVERS.into_iter().filter(|number| *number != old);
        let askers = others.map(|number| {
            let started = self.asker(number, false).stdout(Stdio::piped()).spawn();
            let mut asker = started.expect("`ip` of iproute2 is installed");
            let (output, sender) = (asker.stdout.take().expect("it is a pipe"), sender.clone());
            thread::spawn(move || {
                for line in BufReader::new(output).lines().map_while(Result::ok) {
                    let time = line.parse().map(Duration::from_secs_f64);
                    // The receiver is dropped once any server has served a request.
                    if time.is_ok_and(|time| sender.send(time).is_err()) {
                        break;
                    }
                }
            });
            asker
        });
        let askers = askers.collect();
        Asking { askers, served }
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
    /// The Unix time at which each served request was sent.
    served: Receiver<Duration>,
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
pub(crate) fn leading(peer: Peer, how: Failure, plan: Plan) -> Vec<String> {
    let kinds: &[(&str, &str)] = match peer {
        Peer::Etcd => &[
            ("etcd-2", "etcd 3.4, lease of 2 s"),
            ("etcd", "etcd 3.4, as `etcdctl lock`"),
        ],
        Peer::Zookeeper => &[("zookeeper", "ZooKeeper 3.8")],
    };
    let servers = Servers::start(peer);
    let lines = kinds.iter().map(|(kind, words)| {
        let mut gaps = Vec::new();
        for time in 0..plan.times {
            let leader = servers.leader();
            // Avoid the host of the servers' leader.
            let hosts: Vec<usize> = SERVERS.into_iter().filter(|host| *host != leader).collect();
            let mut first = servers.holder(hosts[0], kind);
            first
                .since
                .recv_timeout(TIMEOUT)
                .expect("nobody else has it");
            let next = servers.holder(hosts[1], kind);
            plan.idle(time);
            let ended = unix_time();
            match how {
                Failure::Killed => end(&mut first.process),
                Failure::Off => {
                    let cut = Cut::Between(vec![hosts[0]], vec![leader, hosts[1]]);
                    servers.network.impose(&[cut]);
                }
            }
            let got = next.since.recv_timeout(TIMEOUT).ok();
            gaps.extend(got.and_then(|got| got.checked_sub(ended)));
            servers.network.heal();
        }
        line(words, how, gaps)
    });
    lines.collect()
}

fn end(process: &mut Child) {
    // It may have exited already.
    let _ = process.kill();
    let _ = process.wait();
}

/// Repeatedly fails the leader and brings it back. Returns a row of the table.
pub(crate) fn of_peer(peer: Peer, how: Failure, plan: Plan) -> String {
    let mut servers = Servers::start(peer);
    let mut gaps = Vec::new();
    for time in 0..plan.times {
        servers.leader();
        plan.idle(time);
        let old = servers.leader();
        let asking = servers.ask_others(old);
        let ended = SystemTime::now().duration_since(UNIX_EPOCH);
        let ended = ended.expect("it is later than 1970");
        match how {
            Failure::Killed => servers.running[old - 1].iter_mut().for_each(end),
            Failure::Off => {
                let others = SERVERS.into_iter().filter(|number| *number != old);
                let cut = Cut::Between(vec![old], others.collect());
                servers.network.impose(&[cut]);
            }
        }
        let since_then = || asking.served.recv_timeout(TIMEOUT).ok();
        let next = std::iter::from_fn(since_then).find(|at| *at > ended);
        gaps.extend(next.map(|at| at - ended));
        drop(asking);
        match how {
            Failure::Killed => servers.run(old),
            Failure::Off => servers.network.heal(),
        }
    }
    line(peer.words().1, how, gaps)
}
