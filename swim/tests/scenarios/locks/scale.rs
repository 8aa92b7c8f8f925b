//! Locks at their limits.

use std::collections::{BTreeMap, BTreeSet};

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{LockError, LockId, LockUpdate, Name, NewLock, limits};

use super::new;
use crate::support::*;
use crate::verdicts::coordinator;

/// Programs that read promptly, and must lose no lock.
#[derive(Default)]
struct Programs {
    held: BTreeSet<(Pid, LockId)>,
    refused: Vec<LockError>,
    /// What the watcher has seen of each lock.
    changes: BTreeMap<Name, Vec<bool>>,
}

impl Programs {
    fn run(&mut self, cluster: &mut Cluster, millis: u64) {
        for _ in 0..millis / 50 {
            cluster.run_for(ms(50));
            for pid in cluster.up() {
                for (.., news) in cluster.take_lock_news(pid) {
                    match news {
                        LockUpdate::Held { lock, .. } => {
                            cluster.note_lock_read(pid, lock);
                            self.held.insert((pid, lock));
                        }
                        LockUpdate::Lost { cause, .. } => {
                            panic!("{pid:?} has lost a lock: {cause:?}")
                        }
                        LockUpdate::Refused { error, .. } => self.refused.push(error),
                        LockUpdate::Changed(of) => {
                            self.changes.entry(of.name).or_default().push(of.is_held)
                        }
                        LockUpdate::Waits { .. } => {}
                    }
                }
            }
        }
    }
}

fn tenant(number: usize) -> NewLock {
    let name = Name::new(&format!("tenant-{number:036}")).expect("a valid name");
    NewLock { name, ..new(None) }
}

/// `MUSTER_SIM_MEMBERS=2000` spreads the locks over that many members.
#[test]
fn the_most_locks_outlast_a_failover_and_a_handover_and_a_watcher_sees_each_release() {
    let members = setting("MUSTER_SIM_MEMBERS").unwrap_or(200);
    let mut quiet = options();
    quiet.watch = false;
    let mut cluster = Cluster::new(1, quiet);
    let launch = |at| {
        if at < 7 {
            Launch::numbered(at)
        } else {
            non_voting(at)
        }
    };
    let pids: Vec<Pid> = (0..8 + members)
        .map(|at| cluster.launch(launch(at)))
        .collect();
    let (watcher, users) = (pids[7], &pids[8..]);
    cluster.form();
    cluster.run_for(secs(15));
    let mut programs = Programs::default();
    for number in 0..limits::LOCKS {
        cluster
            .lock(users[number % members], tenant(number))
            .unwrap();
    }
    programs.run(&mut cluster, 1_500);
    let first = programs.held.clone();
    assert_eq!(first.len(), limits::LOCKS);
    for (number, pid) in users.iter().enumerate() {
        cluster.lock(*pid, tenant(number + 1)).unwrap();
    }
    cluster.lock(watcher, tenant(limits::LOCKS)).unwrap();
    cluster.watch_locks(watcher, Some(std::time::Duration::ZERO));
    programs.run(&mut cluster, 500);
    assert_eq!(programs.refused, [LockError::TooManyLocks]);

    cluster.crash_host(coordinator(&cluster).unwrap());
    programs.run(&mut cluster, 7_000);
    let old = coordinator(&cluster).unwrap();
    // Nobody reports this lock, so only the handover can show that it is free.
    let (pid, id) = *first.last().unwrap();
    cluster.unlock(pid, id);
    programs.run(&mut cluster, 100);
    cluster.leave(old);
    programs.run(&mut cluster, 500);
    assert!(coordinator(&cluster).is_some_and(|new| new != old));
    let (freed, _) = programs
        .changes
        .pop_first()
        .expect("the watcher has seen the release");
    let again = cluster
        .lock(
            pid,
            NewLock {
                name: freed,
                ..new(None)
            },
        )
        .unwrap();
    programs.run(&mut cluster, 1_000);
    assert!(programs.held.contains(&(pid, again)));
    assert_eq!(std::mem::take(&mut programs.changes).len(), 1);

    programs.run(&mut cluster, 4_000);
    for (pid, id) in first.into_iter().chain([(pid, again)]) {
        cluster.unlock(pid, id);
    }
    programs.run(&mut cluster, 1_500);
    let count = |moves: &[bool]| programs.changes.values().filter(|of| *of == moves).count();
    assert_eq!(
        (count(&[false]), count(&[false, true])),
        (limits::LOCKS - members, members)
    );
}
