//! Checks locks and shards from the histories that programs recorded. The checker is independent of
//! Muster: it only uses names, numbers, and times from one clock.

use std::collections::BTreeMap;

/// Requests within this many nanoseconds of each other count as simultaneous.
const SIMULTANEOUS_NS: u64 = 100_000_000;

/// An entry in a program's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Note {
    /// The program was notified that it is waiting.
    Waits,
    /// The program was granted the lock with this token, until this time.
    Held { token: u64, until: u64 },
    /// The program's agent is gone. It keeps using the lock until its lease expires.
    Alone,
    /// The program has stopped using the lock, because it released it or learned of its loss.
    Over,
}

/// The entries of all programs for all locks.
#[derive(Debug, Default)]
pub(crate) struct Histories {
    notes: Vec<(u64, u64, String, Note)>,
}

/// An interval during which a program believed that it held a lock.
#[derive(Clone, Debug)]
#[allow(dead_code, reason = "failure messages print the fields")]
struct Belief {
    program: u64,
    token: u64,
    from: u64,
    to: u64,
}

impl Histories {
    pub(crate) fn note(&mut self, at: u64, program: u64, lock: &str, note: Note) {
        self.notes.push((at, program, lock.to_owned(), note));
    }

    /// The number of acquisitions.
    pub(crate) fn count(&self) -> usize {
        self.beliefs().values().map(Vec::len).sum()
    }

    /// The intervals of each lock, ordered by their start.
    fn beliefs(&self) -> BTreeMap<&str, Vec<Belief>> {
        let mut notes: Vec<_> = self.notes.iter().collect();
        notes.sort_by_key(|(at, ..)| *at);
        let mut open: BTreeMap<(u64, &str), Belief> = BTreeMap::new();
        let mut all: BTreeMap<&str, Vec<Belief>> = BTreeMap::new();
        for (at, program, lock, note) in notes {
            let key = (*program, lock.as_str());
            match note {
                Note::Waits | Note::Alone => {}
                Note::Held { token, until } => {
                    let belief = open.entry(key).or_insert(Belief {
                        program: *program,
                        token: *token,
                        from: *at,
                        to: *until,
                    });
                    belief.to = belief.to.max(*until);
                }
                Note::Over => {
                    if let Some(mut belief) = open.remove(&key) {
                        belief.to = belief.to.min(*at);
                        all.entry(key.1).or_default().push(belief);
                    }
                }
            }
        }
        for ((_, lock), belief) in open {
            all.entry(lock).or_default().push(belief);
        }
        for beliefs in all.values_mut() {
            beliefs.sort_by_key(|belief| belief.from);
        }
        all
    }

    /// Describes each overlap of two holders, and each token that did not increase.
    pub(crate) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for (lock, beliefs) in self.beliefs() {
            let mut last: Option<&Belief> = None;
            for belief in &beliefs {
                if let Some(last) = last {
                    if belief.from < last.to {
                        faults.push(format!("{lock:?} had two holders: {last:?} and {belief:?}"));
                    }
                    if belief.token <= last.token {
                        faults.push(format!(
                            "a later token of {lock:?} is not larger: {last:?} and {belief:?}"
                        ));
                    }
                }
                if last.is_none_or(|last| last.to < belief.to) {
                    last = Some(belief);
                }
            }
        }
        faults
    }

    /// Describes each waiter that a later one overtook. Only meaningful for runs without faults.
    pub(crate) fn passed_over(&self) -> Vec<String> {
        let mut waits: BTreeMap<(&str, u64), u64> = BTreeMap::new();
        let mut faults = Vec::new();
        let mut notes: Vec<_> = self.notes.iter().collect();
        notes.sort_by_key(|(at, ..)| *at);
        for (at, program, lock, note) in notes {
            // Ignore the history suffix: a waiter does not know which history will grant the lock.
            let name = lock.split(' ').next().unwrap_or_default();
            let key = (name, *program);
            match note {
                Note::Waits => {
                    waits.entry(key).or_insert(*at);
                }
                Note::Over | Note::Alone => {
                    waits.remove(&key);
                }
                Note::Held { .. } => {
                    let Some(since) = waits.remove(&key) else {
                        continue;
                    };
                    let others = waits.iter().filter(|((of, _), _)| *of == name);
                    for ((_, other), waiting) in others {
                        if waiting + SIMULTANEOUS_NS < since {
                            faults.push(format!("{program} got {name} before {other}"));
                        }
                    }
                }
            }
        }
        faults
    }
}

/// A shard group at rest: the shards of each eligible worker, with their tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) count: u32,
    pub(crate) workers: BTreeMap<u64, BTreeMap<u32, u64>>,
}

impl Table {
    /// Describes the shards without exactly one owner, and an uneven distribution.
    pub(crate) fn faults(&self) -> Vec<String> {
        let mut owners = vec![0; self.count as usize];
        for shard in self.workers.values().flat_map(BTreeMap::keys) {
            owners[*shard as usize] += 1;
        }
        let mut faults = Vec::new();
        let wrong = (0..self.count).filter(|shard| owners[*shard as usize] != 1);
        let wrong: Vec<u32> = wrong.take(8).collect();
        if !wrong.is_empty() && !self.workers.is_empty() {
            faults.push(format!("shards without exactly one owner: {wrong:?}"));
        }
        let loads: Vec<usize> = self.workers.values().map(BTreeMap::len).collect();
        let (least, most) = (loads.iter().min(), loads.iter().max());
        if least
            .zip(most)
            .is_some_and(|(least, most)| most - least > 1)
        {
            faults.push(format!("uneven loads: {loads:?}"));
        }
        faults
    }

    /// The number of shards that have another owner or token than `before`.
    pub(crate) fn moved_since(&self, before: &Table) -> usize {
        let moved = self.workers.iter().map(|(worker, shards)| {
            let had = |shard| before.workers.get(worker)?.get(shard);
            let shards = shards.iter();
            shards
                .filter(|(shard, token)| had(*shard) != Some(*token))
                .count()
        });
        moved.sum()
    }

    /// Describes moves without a reason: more than an even table needs for the present workers.
    pub(crate) fn needless_moves(&self, before: &Table) -> Vec<String> {
        let (count, workers) = (self.count as usize, self.workers.len().max(1));
        let had = |worker| before.workers.get(worker).map_or(0, BTreeMap::len);
        let had: Vec<usize> = self.workers.keys().map(had).collect();
        let above = had.iter().filter(|had| **had > count / workers).count();
        let within: usize = had.iter().map(|had| (*had).min(count / workers)).sum();
        let needed = count - within - above.min(count % workers);
        let moved = self.moved_since(before);
        let fault = format!("{moved} shards moved, where {needed} had to");
        (moved > needed).then_some(fault).into_iter().collect()
    }
}

/// Describes each shard that could move to a worker on a host with at least two shards fewer. The
/// groups must have no more shards than workers.
pub(crate) fn spread_faults(groups: &[Table], host: impl Fn(u64) -> u64) -> Vec<String> {
    let mut loads: BTreeMap<u64, usize> = BTreeMap::new();
    for (worker, shards) in groups.iter().flat_map(|group| &group.workers) {
        *loads.entry(host(*worker)).or_default() += shards.len();
    }
    let mut faults: Vec<String> = groups.iter().flat_map(Table::faults).collect();
    for (number, group) in groups.iter().enumerate() {
        let of = |is_idle: bool| {
            let workers = group
                .workers
                .iter()
                .filter(move |(_, of)| of.is_empty() == is_idle);
            workers.map(|(worker, _)| loads[&host(*worker)])
        };
        if of(false)
            .max()
            .zip(of(true).min())
            .is_some_and(|(from, to)| from > to + 1)
        {
            faults.push(format!("group {number} could improve {loads:?}"));
        }
    }
    faults
}

#[test]
fn the_checker_finds_each_kind_of_fault_in_a_table() {
    let table = |workers: &[&[(u32, u64)]]| Table {
        count: 4,
        workers: (0..)
            .zip(workers.iter().map(|of| of.iter().copied().collect()))
            .collect(),
    };
    let even = table(&[&[(0, 1), (1, 1)], &[(2, 1), (3, 1)]]);
    assert_eq!(
        (even.faults().len(), even.needless_moves(&even).len()),
        (0, 0)
    );
    let unowned = table(&[&[(0, 1), (1, 1)], &[(2, 1)]]);
    assert_eq!(unowned.faults(), ["shards without exactly one owner: [3]"]);
    let uneven = table(&[&[(0, 1), (1, 1), (2, 1)], &[(3, 1)]]);
    assert_eq!(uneven.faults(), ["uneven loads: [3, 1]"]);
    let paused = table(&[&[(0, 2), (1, 1)], &[(2, 1), (3, 1)]]);
    assert_eq!(
        paused.needless_moves(&even),
        ["1 shards moved, where 0 had to"]
    );
    let first_has_all = table(&[&[(0, 1), (1, 1), (2, 1), (3, 1)], &[]]);
    assert_eq!(spread_faults(&[first_has_all], |worker| worker).len(), 2);
    let joined = table(&[&[(0, 1), (1, 1)], &[(2, 1)], &[(3, 2)]]);
    assert_eq!(joined.needless_moves(&even), [] as [String; 0]);
}
