//! A watcher that falls behind, because locks move faster than it polls.

use muster_swim::sim::{Cluster, Pid};
use muster_swim::{LockId, LockUpdate, Name, NewLock};

use super::{new, until_held};
use crate::support::*;
use crate::verdicts::agreed;

fn acquire(cluster: &mut Cluster, pid: Pid, name: &str) -> LockId {
    let name = Name::new(name).expect("a valid name");
    let id = cluster.lock(pid, NewLock { name, ..new(None) });
    let id = id.expect("a valid request");
    until_held(cluster, pid, id, 100).expect("the lock is free");
    id
}

/// Returns what a watcher learns from one poll, after each of `names` was acquired and released,
/// and the lock `kept` was acquired. Each change is a name, and whether that lock is held.
fn changes_after(names: impl Iterator<Item = String>) -> Vec<(String, bool)> {
    let (mut cluster, pids) = agreed(3, 6);
    cluster.run_for(secs(5));
    let (holder, watcher, pause) = (pids[1], pids[4], secs(20));
    let began = cluster.now();
    cluster.watch_locks(watcher, Some(pause));
    cluster.run_for(ms(300));
    for name in names {
        let id = acquire(&mut cluster, holder, &name);
        cluster.unlock(holder, id);
    }
    cluster.run_for(pause - cluster.now().since(began) - ms(200));
    acquire(&mut cluster, holder, "kept");
    assert_eq!(cluster.take_lock_news(watcher).len(), 0);
    cluster.run_for(ms(500));
    let mut changes = Vec::new();
    for (.., update) in cluster.take_lock_news(watcher) {
        if let LockUpdate::Changed(change) = update {
            changes.push((change.name.to_string(), change.is_held));
        }
    }
    changes
}

#[test]
fn busy_locks_do_not_hide_the_moves_of_other_locks() {
    for busy in [1, 20] {
        let changes = changes_after((0..=600).map(|turn| match turn % 300 {
            0 => format!("quiet-{turn}"),
            _ => format!("busy-{}", turn % busy),
        }));
        let of = |name: &str| -> Vec<bool> {
            let own = changes.iter().filter(|(of, _)| of == name);
            own.map(|(_, is_held)| *is_held).collect()
        };
        for name in ["quiet-0", "quiet-300", "quiet-600"] {
            assert_eq!(of(name), [true, false], "{name}, {busy} busy locks");
        }
        assert_eq!(of("kept"), [true]);
        assert!(of("busy-0").ends_with(&[true, false]));
    }
}

#[test]
fn a_watcher_gets_the_moves_of_more_locks_than_fit_into_a_call() {
    let names = || (0..600).map(|turn| format!("job-{turn:0100}"));
    let moves = names().flat_map(|name| [(name.clone(), true), (name, false)]);
    let expected: Vec<_> = moves.chain([("kept".to_owned(), true)]).collect();
    assert!(changes_after(names()) == expected);
}
