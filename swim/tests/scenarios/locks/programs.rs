//! Simulated programs that constantly acquire and release locks, and record what they believe.
//!
//! Each behaves as badly as is allowed: it uses a lock until the last moment of its lease, even if
//! its agent is gone. Most of them resume their lock when the agent restarts.

use std::collections::BTreeMap;

use muster_swim::sim::{Cluster, Condition, Dice, Pid};
use muster_swim::{
    Failure, FailureKind, LockId, LockOptions, LockSecret, LockUpdate, Name, NewLock, Time,
};

use super::checker::{Histories, Note};
use crate::support::ms;

pub(crate) struct Programs {
    dice: Dice,
    /// A separate generator, so that drawing nonces does not change the other draws.
    nonces: Dice,
    moves: Dice,
    controls: Dice,
    resumed: usize,
    most: usize,
    /// Whether programs are occasionally suspended, and their locks moved or steered.
    may_pause: bool,
    running: BTreeMap<(Pid, LockId), Program>,
    last: u64,
    histories: Histories,
}

struct Program {
    number: u64,
    lock: Name,
    /// When the program releases the lock or stops waiting.
    ends: Time,
    holds_lock: bool,
    /// The secret for resuming the lock, and the end of the lease.
    resumes: Option<(LockSecret, Time)>,
    /// Whether a request to resume the lock is pending.
    is_resuming: bool,
    /// Whether the program is suspended, and reads nothing.
    is_paused: bool,
    /// The notifications that it has not read yet.
    unread: Vec<(Time, LockUpdate)>,
    /// The lock's name, followed by the history that granted it. Members that lost all their
    /// storage form a new cluster, whose locks are unrelated.
    qualified_name: String,
}

impl Programs {
    pub(crate) fn new(seed: u64, most: usize, may_pause: bool) -> Programs {
        Programs {
            dice: Dice::of_topic(seed, "locks"),
            nonces: Dice::of_topic(seed, "resume"),
            moves: Dice::of_topic(seed, "lock moves"),
            controls: Dice::of_topic(seed, "lock controls"),
            resumed: 0,
            most,
            may_pause,
            running: BTreeMap::new(),
            last: 0,
            histories: Histories::default(),
        }
    }

    /// How many locks were resumed.
    pub(crate) fn resumed(&self) -> usize {
        self.resumed
    }

    fn runs(cluster: &Cluster, pid: Pid) -> bool {
        *cluster.condition(pid) == Condition::Running
    }

    /// Lets programs read their notifications and exit, and may start a new one.
    pub(crate) fn step(&mut self, cluster: &mut Cluster, pids: &[Pid]) {
        for pid in pids {
            for (at, of, news) in cluster.take_lock_news(*pid) {
                let (LockUpdate::Waits { lock, .. }
                | LockUpdate::Held { lock, .. }
                | LockUpdate::Lost { lock, .. }
                | LockUpdate::Refused { lock, .. }) = &news
                else {
                    continue;
                };
                if let Some(program) = self.running.get_mut(&(*pid, *lock)) {
                    let is_held = |news: &LockUpdate| matches!(news, LockUpdate::Held { .. });
                    let had = program.holds_lock
                        || program.unread.iter().any(|(_, before)| is_held(before));
                    if !had && is_held(&news) {
                        let family = of.map_or(0, |of| of.family);
                        program.qualified_name = format!("{} of {family:x}", program.lock);
                    }
                    program.unread.push((at, news));
                }
            }
        }
        let keys: Vec<(Pid, LockId)> = self.running.keys().copied().collect();
        for key in keys {
            self.advance(key, cluster);
        }
        let up: Vec<Pid> = pids
            .iter()
            .copied()
            .filter(|pid| Self::runs(cluster, *pid))
            .collect();
        if self.running.len() < self.most && !up.is_empty() && self.dice.chance(0.7) {
            let pid = *self.dice.pick(&up);
            self.begin(pid, cluster);
        }
    }

    fn begin(&mut self, pid: Pid, cluster: &mut Cluster) {
        let lock = *self.dice.pick(&["a", "b", "c"]);
        let lock = Name::new(lock).expect("a valid name");
        let timeout = self
            .dice
            .chance(0.2)
            .then(|| ms(self.dice.number(0..3_000) as u64));
        let new = NewLock {
            name: lock.clone(),
            app: None,
            value: String::new(),
            timeout,
        };
        let nonce = self.nonces.number(1 << 32..1 << 62) as u64;
        let mut options = LockOptions::default();
        if self.may_pause && self.controls.chance(0.3) {
            options.priority = *self.controls.pick(&[-1, 1, 2]);
            options.ineligible = self.controls.chance(0.3).then(|| "behind".to_owned());
        }
        let requested = match self.nonces.chance(0.75) {
            true => cluster.lock_with(pid, new, &options, nonce),
            false => cluster.lock(pid, new),
        };
        let Ok(id) = requested else {
            return;
        };
        self.last += 1;
        let program = Program {
            number: self.last,
            qualified_name: lock.to_string(),
            lock,
            ends: cluster.now() + ms(self.dice.number(10..30_000) as u64),
            holds_lock: false,
            resumes: None,
            is_resuming: false,
            is_paused: false,
            unread: Vec::new(),
        };
        self.running.insert((pid, id), program);
    }

    fn advance(&mut self, (pid, id): (Pid, LockId), cluster: &mut Cluster) {
        let (now, up) = (cluster.now(), Self::runs(cluster, pid));
        let Some(program) = self.running.get_mut(&(pid, id)) else {
            return;
        };
        if self.may_pause && self.dice.chance(0.002) {
            program.is_paused = !program.is_paused;
        }
        let mut is_over = false;
        if !program.is_paused {
            for (at, news) in std::mem::take(&mut program.unread) {
                let note = match news {
                    LockUpdate::Waits { .. } => Note::Waits,
                    LockUpdate::Held { token, until, .. } => {
                        if !std::mem::replace(&mut program.holds_lock, true) {
                            let held = ms(self.dice.number(1..2_000) as u64);
                            program.ends = now + held;
                        }
                        if up {
                            cluster.note_lock_read(pid, id);
                        }
                        if up && self.may_pause && self.moves.chance(0.02) {
                            let timeout = ms(self.moves.number(0..1_000) as u64);
                            cluster.move_lock(pid, (program.lock.clone(), token), None, timeout);
                        }
                        if up && self.may_pause && self.controls.chance(0.04) {
                            let (lock, time) = (
                                program.lock.clone(),
                                ms(*self.controls.pick(&[0, 5_000, 60_000])),
                            );
                            let failure = Failure::new(FailureKind::Stalled, "it hangs");
                            match self.controls.chance(0.3) {
                                true => cluster.pause_lock(pid, lock, time),
                                false => {
                                    cluster.propose_failover(pid, (lock, token), failure, time)
                                }
                            };
                        }
                        let until = cluster.world_time(pid, until);
                        let known = program.resumes.take().map(|(secret, _)| secret);
                        let secret = cluster.node(pid).locks().secret(id).or(known);
                        program.resumes = secret.map(|secret| (secret, until));
                        self.resumed += usize::from(std::mem::take(&mut program.is_resuming));
                        Note::Held {
                            token: token.0,
                            until: until.as_nanos(),
                        }
                    }
                    LockUpdate::Lost { .. } | LockUpdate::Refused { .. } => {
                        is_over = true;
                        continue;
                    }
                    LockUpdate::Changed(_) => continue,
                };
                self.histories
                    .note(at.as_nanos(), program.number, &program.qualified_name, note);
            }
            is_over |= program.ends <= now;
        }
        // If its agent is gone, the program keeps using the lock until the lease expires.
        let gone = !cluster.up().contains(&pid);
        let can_resume = program
            .resumes
            .as_ref()
            .is_some_and(|(_, until)| now < *until);
        if gone && !is_over && can_resume {
            if !program.is_paused {
                self.resume((pid, id), cluster);
            }
        } else if is_over && !up && !gone {
            // Its agent is paused, so release the lock later.
            program.ends = now;
        } else if is_over || gone {
            let program = self.running.remove(&(pid, id));
            let program = program.expect("the program is running");
            let note = if up { Note::Over } else { Note::Alone };
            if up {
                cluster.unlock(pid, id);
            }
            self.histories.note(
                now.as_nanos(),
                program.number,
                &program.qualified_name,
                note,
            );
        }
    }

    /// Resumes the lock if the agent has been restarted under the same name and address.
    fn resume(&mut self, (gone, id): (Pid, LockId), cluster: &mut Cluster) {
        let place = |pid| (&cluster.launched(pid).name, cluster.launched(pid).addr);
        let is_next = |pid: &Pid| Self::runs(cluster, *pid) && place(*pid) == place(gone);
        let next = cluster.processes().find(is_next);
        let program = &self.running[&(gone, id)];
        let (Some(pid), Some((secret, until))) = (next, &program.resumes) else {
            return;
        };
        let new = NewLock {
            name: program.lock.clone(),
            app: None,
            value: String::new(),
            timeout: None,
        };
        if let Ok(resumed) = cluster.resume_lock(pid, new, secret, *until) {
            let mut program = self
                .running
                .remove(&(gone, id))
                .expect("the program is running");
            program.is_resuming = true;
            self.running.insert((pid, resumed), program);
        }
    }

    /// Ends all programs, and returns their histories.
    pub(crate) fn end(&mut self, cluster: &mut Cluster) -> Histories {
        for ((pid, id), program) in std::mem::take(&mut self.running) {
            if Self::runs(cluster, pid) {
                cluster.unlock(pid, id);
                let at = cluster.now().as_nanos();
                self.histories
                    .note(at, program.number, &program.qualified_name, Note::Over);
            } else {
                // Its agent is not running, so a later call has to release the lock.
                self.running.insert((pid, id), program);
            }
        }
        std::mem::take(&mut self.histories)
    }
}
