//! A cluster of processes of one program, and the events that they report.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use muster_tests::{Network, wait};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::peer::{Kind, Peer, Program, socket};
use crate::{events, stores};

/// A reported event. A thread of this process waits for each member's output, and timestamps an
/// event when it arrives. The programs' own timestamps differ in resolution.
#[derive(Clone, Copy, Debug)]
struct Observation {
    at: Instant,
    kind: Kind,
    about: usize,
    view: Option<u64>,
}

struct Member {
    number: usize,
    process: Child,
    observed: Arc<Mutex<Vec<Observation>>>,
}

/// Counters of the interface and the processes at one time.
pub(crate) struct Counters {
    at: Instant,
    packets: u64,
    bytes: u64,
    cpu_ns: u64,
}

/// One member's cost per second: packets, bytes and milliseconds of CPU time.
pub(crate) struct Cost {
    pub(crate) packets: f64,
    pub(crate) bytes: f64,
    pub(crate) cpu_ms: f64,
}

/// A cluster of one peer. Members are numbered from 1.
pub(crate) struct Cluster {
    members: Vec<Member>,
    /// The servers of etcd or ZooKeeper, whose clients are the members.
    servers: Vec<Child>,
    pub(crate) network: Network,
    folder: TempDir,
    started: Instant,
}

impl Cluster {
    /// Starts all members at once.
    pub(crate) fn start(peer: Peer, size: usize) -> Cluster {
        let servers = stores::servers(peer.program);
        let network = Network::loopback(size + servers);
        let folder = TempDir::new().expect("the temporary folder can be written");
        let servers = stores::start(peer.program, &network, size, folder.path());
        let started = Instant::now();
        let members = (1..=size).map(|number| {
            let mut command = peer.command(&network, number, size, folder.path());
            // Muster's events come from its socket, because its log does not have all of them.
            let log = match peer.program == Program::Muster {
                true => Stdio::null(),
                false => Stdio::piped(),
            };
            let problems = File::create(problems(folder.path(), number));
            let mut process = command
                .stdin(Stdio::null())
                .stdout(log)
                .stderr(problems.expect("the run's folder can be written"))
                .spawn()
                .expect("util-linux is installed");
            let observed = observe(peer, process.stdout.take(), socket(folder.path(), number));
            Member {
                number,
                process,
                observed,
            }
        });
        Cluster {
            members: members.collect(),
            servers,
            network,
            folder,
            started,
        }
    }

    /// Helps the members that gossip has missed. They would otherwise wait up to a minute for their
    /// periodic state sync.
    pub(crate) fn repair(&self, peer: Peer) {
        for member in &self.members {
            let known = lock(&member.observed)
                .iter()
                .map(|it| it.about)
                .collect::<BTreeSet<_>>();
            if known.len() < self.members.len()
                && let Some(mut command) = peer.rejoin(&self.network, member.number)
            {
                // If this fails, the periodic sync still repairs the member.
                let _ = command.output();
            }
        }
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn process_id(&self, number: usize) -> u32 {
        self.members[number - 1].process.id()
    }

    /// Seconds from the start until every member has reported `kind` for every other. Infinite on
    /// timeout.
    pub(crate) fn until_all_report(&self, kind: Kind, timeout: Duration) -> f64 {
        let everybody: Vec<usize> = (1..=self.members.len()).collect();
        self.until_others_report(self.started, kind, &everybody, &[], timeout)
    }

    /// Seconds from `start` until all other members have reported `kind` for each of `about`.
    /// Members that failed earlier are `excluded`.
    pub(crate) fn until_others_report(
        &self,
        start: Instant,
        kind: Kind,
        about: &[usize],
        excluded: &[usize],
        timeout: Duration,
    ) -> f64 {
        let all = about.len() == self.members.len();
        let mut last = f64::INFINITY;
        let left = timeout.saturating_sub(start.elapsed());
        // The result is infinite if this times out.
        let _ = wait::until(left, || {
            let mut latest = start;
            for member in &self.members {
                if (!all && about.contains(&member.number)) || excluded.contains(&member.number) {
                    continue;
                }
                let observed = lock(&member.observed);
                for &other in about.iter().filter(|&&other| other != member.number) {
                    let first = observed.iter().find(|observed| {
                        observed.at >= start
                            && observed.about == other
                            && counts_as(observed.kind, kind)
                    });
                    let first = first.ok_or_else(|| {
                        format!("n{} has not reported {kind:?} for n{other}", member.number)
                    })?;
                    latest = latest.max(first.at);
                }
            }
            last = (latest - start).as_secs_f64();
            Ok(())
        });
        last
    }

    /// Counts the `kind` events since `start` for the members that `about` selects, ignoring
    /// reports by `excluded`.
    pub(crate) fn count(
        &self,
        start: Instant,
        kind: Kind,
        excluded: &[usize],
        about: impl Fn(usize) -> bool,
    ) -> usize {
        let speakers = self
            .members
            .iter()
            .filter(|member| !excluded.contains(&member.number));
        speakers
            .map(|member| {
                let observed = lock(&member.observed);
                observed
                    .iter()
                    .filter(|observed| {
                        observed.at >= start && observed.kind == kind && about(observed.about)
                    })
                    .count()
            })
            .sum()
    }

    /// Counts the members outside `excluded` that have not reported a verdict, with its view, that
    /// another has reported since `start`.
    pub(crate) fn lacking(&self, start: Instant, excluded: &[usize]) -> usize {
        // Ignore the last second, whose verdicts may still be in flight.
        let end = Instant::now() - Duration::from_secs(1);
        let verdicts = |member: &Member| -> BTreeSet<(u64, usize, bool)> {
            let observed = lock(&member.observed);
            let reported = observed
                .iter()
                .filter(|observed| start <= observed.at && observed.at < end);
            let verdict = |observed: &Observation| match observed.kind {
                Kind::Agreed => Some((observed.view?, observed.about, true)),
                Kind::Dead => Some((observed.view?, observed.about, false)),
                Kind::Known | Kind::Hint => None,
            };
            reported.filter_map(verdict).collect()
        };
        let members = self.members.iter();
        let reported: Vec<_> = members
            .filter(|member| !excluded.contains(&member.number))
            .map(verdicts)
            .collect();
        let all: BTreeSet<_> = reported.iter().flatten().collect();
        reported
            .iter()
            .filter(|reported| reported.len() < all.len())
            .count()
    }

    /// Sends a signal to these members.
    pub(crate) fn signal(&self, numbers: &[usize], signal: Signal) {
        for &number in numbers {
            let pid = i32::try_from(self.process_id(number)).ok();
            let pid = pid.and_then(Pid::from_raw).expect("a process id");
            kill_process(pid, signal).expect("a child that was not waited for can be signalled");
        }
    }

    /// The members that have exited, each with the last line of its standard error.
    pub(crate) fn ended(&mut self) -> Vec<String> {
        let folder = self.folder.path();
        let ended = |member: &mut Member| {
            member
                .process
                .try_wait()
                .is_ok_and(|status| status.is_some())
        };
        let gone = self.members.iter_mut().filter_map(|member| {
            let number = member.number;
            ended(member).then(|| {
                let text = fs::read_to_string(problems(folder, number)).unwrap_or_default();
                format!(
                    "n{number} exited: {}",
                    text.lines().last().unwrap_or("no error output")
                )
            })
        });
        gone.collect()
    }

    fn processes(&mut self) -> impl Iterator<Item = &mut Child> {
        let members = self.members.iter_mut();
        let members = members.map(|member| &mut member.process);
        members.chain(&mut self.servers)
    }

    pub(crate) fn counters(&self) -> Counters {
        let text = self.proc(1, "net/dev");
        let line = text
            .lines()
            .find_map(|line| line.trim().strip_prefix("lo:"));
        let words = line.unwrap_or_default().split_whitespace();
        let numbers: Vec<u64> = words.filter_map(|word| word.parse().ok()).collect();
        Counters {
            at: Instant::now(),
            bytes: numbers.first().copied().unwrap_or(0),
            packets: numbers.get(1).copied().unwrap_or(0),
            cpu_ns: self.members.iter().map(|member| self.cpu_ns(member)).sum(),
        }
    }

    /// The cost per member and second since `before`.
    pub(crate) fn cost_since(&self, before: &Counters) -> Cost {
        let after = self.counters();
        let seconds = (after.at - before.at).as_secs_f64();
        let rate = |count: u64| count as f64 / seconds / self.members.len() as f64;
        Cost {
            packets: rate(after.packets - before.packets),
            bytes: rate(after.bytes - before.bytes),
            cpu_ms: rate(after.cpu_ns.saturating_sub(before.cpu_ns)) / 1e6,
        }
    }

    /// The mean resident and proportional set size per member, in MB.
    pub(crate) fn memory(&self) -> (f64, f64) {
        let sum = |field: &str| -> f64 {
            let each = self.members.iter().map(|member| {
                let text = self.proc(member.number, "smaps_rollup");
                let line = text.lines().find_map(|line| line.strip_prefix(field));
                let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<f64>().ok());
                kib.unwrap_or(0.0)
            });
            each.sum::<f64>() * 1024.0 / 1e6 / self.members.len() as f64
        };
        (sum("Rss:"), sum("Pss:"))
    }

    /// The CPU time of a member's threads. `stat` is too coarse: an idle member takes many seconds
    /// to use one 10 ms tick.
    fn cpu_ns(&self, member: &Member) -> u64 {
        let folder = format!("/proc/{}/task", self.process_id(member.number));
        let tasks = fs::read_dir(folder).into_iter().flatten().flatten();
        let time = |task: fs::DirEntry| {
            let text = fs::read_to_string(task.path().join("schedstat")).ok()?;
            text.split_whitespace().next()?.parse::<u64>().ok()
        };
        tasks.filter_map(time).sum()
    }

    fn proc(&self, number: usize, file: &str) -> String {
        let path = format!("/proc/{}/{file}", self.process_id(number));
        fs::read_to_string(path).unwrap_or_default()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.processes() {
            // It may have exited already.
            let _ = process.kill();
        }
        for process in self.processes() {
            let _ = process.wait();
        }
    }
}

/// Collects a member's events in a new thread: from its log if it is given, or else from `socket`.
fn observe(peer: Peer, log: Option<ChildStdout>, socket: PathBuf) -> Arc<Mutex<Vec<Observation>>> {
    let observed = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&observed);
    let record = move |at: Instant, line: &str| {
        let events = peer.read(line).into_iter().map(|event| Observation {
            at,
            kind: event.kind,
            about: event.about,
            view: event.view,
        });
        lock(&shared).extend(events);
    };
    thread::spawn(move || match log {
        Some(log) => {
            // Accept invalid UTF-8, because closing the pipe would kill the member.
            for line in BufReader::new(log).split(b'\n').map_while(Result::ok) {
                record(Instant::now(), &String::from_utf8_lossy(&line));
            }
        }
        None => {
            // Start from the first event. Anything earlier arrives as a `reset`.
            if let Err(error) = events::follow(&socket, "since=1.0", record) {
                eprintln!("  {}: {error}", socket.display());
            }
        }
    });
    observed
}

/// Where a member's standard error goes.
fn problems(folder: &Path, number: usize) -> PathBuf {
    folder.join(format!("n{number}.err"))
}

/// Whether a reported event counts as `asked`. A verdict also counts as a hint.
fn counts_as(observed: Kind, asked: Kind) -> bool {
    observed == asked || (asked == Kind::Hint && observed == Kind::Dead)
}

fn lock(observed: &Mutex<Vec<Observation>>) -> std::sync::MutexGuard<'_, Vec<Observation>> {
    observed.lock().unwrap_or_else(PoisonError::into_inner)
}
