//! An endurance test: healthy agents and a lock holder compete with busy processes for all cores.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use muster_tests::{Running, muster_binary};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::events;
use crate::figures::Figure;
use crate::peer::socket;

/// Busy processes per core. With two, no core is idle while the scheduler moves one of them.
const BUSY_PER_CORE: usize = 2;

/// How often the lock holder is checked.
const POLL: Duration = Duration::from_millis(100);

/// How often the totals are printed.
const PROGRESS: Duration = Duration::from_secs(300);

/// The figures, with their names in the progress output.
const COUNTED: [(Figure, &str); 4] = [
    (Figure::SaturatedDead, "false deaths"),
    (Figure::SaturatedSuspect, "suspicions"),
    (Figure::SaturatedCoordinator, "changes of coordinator"),
    (Figure::SaturatedLock, "lost locks"),
];

/// Counts incidents. Every member reports the same incident, so only the first report counts.
#[derive(Default)]
struct Incidents {
    seen: BTreeSet<String>,
    counts: BTreeMap<Figure, u32>,
    epoch: u64,
}

impl Incidents {
    /// Returns whether the event is the first report of an incident.
    fn record(&mut self, event: &Value) -> bool {
        let kind = event["type"].as_str().unwrap_or_default();
        let (member, epoch) = (&event["member"], event["epoch"].as_u64().unwrap_or(0));
        let instance = format!("{kind} {} {}", member["name"], member["instance"]);
        let (figure, is_new) = match kind {
            "member-dead" => (Some(Figure::SaturatedDead), self.seen.insert(instance)),
            "member-suspect" => {
                // A member refutes each suspicion with a new incarnation.
                let suspicion = format!("{instance} {}", member["incarnation"]);
                (Some(Figure::SaturatedSuspect), self.seen.insert(suspicion))
            }
            "coordinator-changed" if epoch > self.epoch => {
                self.epoch = epoch;
                (Some(Figure::SaturatedCoordinator), true)
            }
            "coordinator-changed" | "member-degraded" | "quorum-lost" => {
                let once = format!("{instance} {epoch} {}", event["view"]);
                (None, self.seen.insert(once))
            }
            "stream-ended" => (None, true),
            _ => (None, false),
        };
        if let Some(figure) = figure.filter(|_| is_new) {
            self.add(figure);
        }
        is_new
    }

    fn add(&mut self, figure: Figure) {
        *self.counts.entry(figure).or_default() += 1;
    }

    fn count(&self, figure: Figure) -> u32 {
        self.counts.get(&figure).copied().unwrap_or(0)
    }

    fn totals(&self) -> String {
        let each = COUNTED.map(|(figure, name)| format!("{name}: {}", self.count(figure)));
        each.join(", ")
    }
}

/// Saturates the cores for `span`, and prints each incident when it happens.
pub(crate) fn run(
    cluster: &Cluster,
    size: usize,
    span: Duration,
    mut note: impl FnMut(Figure, f64),
) {
    let events = follow_all(cluster, size);
    let epoch = muster_tests::epoch_at(&socket(cluster.folder(), size));
    let mut incidents = Incidents {
        epoch: epoch.expect("a formed cluster has a coordinator"),
        ..Incidents::default()
    };
    let mut holder = hold_lock(cluster, size);
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let busy: Vec<Running> = (0..cores * BUSY_PER_CORE).map(|_| spin(cluster)).collect();
    let (start, mut next_progress) = (Instant::now(), PROGRESS);
    let print = |text: &str| eprintln!("  {:7.1} s: {text}", start.elapsed().as_secs_f64());
    print(&format!("{} busy processes on {cores} cores", busy.len()));
    while start.elapsed() < span {
        if let Ok((member, event)) = events.recv_timeout(POLL)
            && incidents.record(&event)
        {
            print(&format!("n{member} reports {event}"));
        }
        if let Ok(status) = holder.wait_within(Duration::ZERO) {
            print(&format!("lost the lock: `muster lock` ended with {status}"));
            incidents.add(Figure::SaturatedLock);
            holder = hold_lock(cluster, size);
        }
        if start.elapsed() >= next_progress {
            print(&incidents.totals());
            next_progress += PROGRESS;
        }
    }
    print(&incidents.totals());
    for (figure, _) in COUNTED {
        note(figure, f64::from(incidents.count(figure)));
    }
}

/// The new events of all members, each with the number of the member that reported it.
fn follow_all(cluster: &Cluster, size: usize) -> Receiver<(usize, Value)> {
    let (sender, receiver) = channel();
    for member in 1..=size {
        let (socket, sender) = (socket(cluster.folder(), member), sender.clone());
        thread::spawn(move || {
            // The receiver is gone once the test has ended.
            let send = |event| drop(sender.send((member, event)));
            let ended = events::follow(&socket, "", |_, event| {
                send(serde_json::from_str(event).unwrap_or_default());
            });
            send(serde_json::json!({"type": "stream-ended", "result": format!("{ended:?}")}));
        });
    }
    receiver
}

/// Runs `muster lock` on a member. It exits when it loses the lock.
fn hold_lock(cluster: &Cluster, member: usize) -> Running {
    let mut command = cluster.network.command(member);
    command.arg(muster_binary()).args(["lock", "endurance"]);
    command
        .arg("--socket")
        .arg(socket(cluster.folder(), member));
    let script = "echo \"  holding the lock with token $MUSTER_TOKEN\" >&2; exec sleep infinity";
    command
        .args(["--", "sh", "-c", script])
        .stdin(Stdio::null());
    Running::spawn(&mut command)
}

/// Starts a busy process. It has the agents' priority and session. With autogroup scheduling, a
/// process in another session would compete with all agents together, and hardly delay any.
fn spin(cluster: &Cluster) -> Running {
    let mut command = cluster.network.command(1);
    command.args(["sh", "-c", "while :; do :; done"]);
    Running::spawn(&mut command)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Incidents;

    #[test]
    fn an_incident_counts_once() {
        let suspect = |incarnation| json!({"type": "member-suspect", "member": {"name": "n2", "incarnation": incarnation}});
        let dead = json!({"type": "member-dead", "member": {"name": "n2", "instance": 7}});
        let elected = json!({"type": "coordinator-changed", "epoch": 2});
        let mut incidents = Incidents::default();
        for event in [suspect(0), suspect(1), dead, elected] {
            assert!(incidents.record(&event), "{event}");
            incidents.record(&event);
        }
        let totals = "false deaths: 1, suspicions: 2, changes of coordinator: 1, lost locks: 0";
        assert_eq!(incidents.totals(), totals);
    }
}
