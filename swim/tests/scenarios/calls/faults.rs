//! Members call each other while they are killed and paused, and packets are lost. Each reported
//! outcome is compared with what actually ran.

use std::collections::BTreeMap;

use muster_swim::sim::{Cluster, Condition, Dice, Pid};
use muster_swim::{CallId, CallOutcome, CallUpdate, NewCall, OfferId, Time};

use super::{to, topic};
use crate::support::*;
use crate::verdicts::agreed;

/// A consumer's next action on a call.
enum Task {
    Begin,
    Answer,
}

/// A cluster under random calls and faults, and a record of which calls ran.
struct Busy {
    cluster: Cluster,
    pids: Vec<Pid>,
    dice: Dice,
    /// For each offered call: when its consumer acts next, the action, and the call's body.
    tasks: BTreeMap<(Pid, OfferId), (Time, Task, Vec<u8>)>,
    runs: BTreeMap<Vec<u8>, usize>,
    calls: BTreeMap<(Pid, CallId), Vec<u8>>,
    outcomes: BTreeMap<Vec<u8>, CallOutcome>,
}

impl Busy {
    fn new(seed: u64) -> Busy {
        let (mut cluster, pids) = agreed(seed, 5);
        for pid in &pids {
            cluster.attend(*pid, &topic(), 2);
        }
        Busy {
            cluster,
            pids,
            dice: Dice::new(seed),
            tasks: BTreeMap::new(),
            runs: BTreeMap::new(),
            calls: BTreeMap::new(),
            outcomes: BTreeMap::new(),
        }
    }

    fn running(&self) -> Vec<Pid> {
        let is_running = |pid: &Pid| *self.cluster.condition(*pid) == Condition::Running;
        self.pids.iter().copied().filter(is_running).collect()
    }

    fn soon(&mut self) -> Time {
        self.cluster.now() + ms(self.dice.number(0..400) as u64)
    }

    fn read_notifications(&mut self) {
        for pid in self.running() {
            for news in self.cluster.take_calls(pid) {
                match news {
                    CallUpdate::Offered { offer, .. } => {
                        let at = self.soon();
                        self.tasks
                            .insert((pid, offer.id), (at, Task::Begin, offer.body));
                    }
                    CallUpdate::Begun { offer, may } => {
                        let at = self.soon();
                        let Some(task) = self.tasks.get_mut(&(pid, offer)) else {
                            continue;
                        };
                        if may {
                            *self.runs.entry(task.2.clone()).or_default() += 1;
                            (task.0, task.1) = (at, Task::Answer);
                        } else {
                            self.tasks.remove(&(pid, offer));
                        }
                    }
                    CallUpdate::Told { call, outcome, .. } => {
                        self.outcomes
                            .insert(self.calls[&(pid, call)].clone(), outcome);
                    }
                    CallUpdate::Over { .. } => {}
                }
            }
        }
    }

    fn work(&mut self) {
        let (now, running) = (self.cluster.now(), self.running());
        let due = self.tasks.iter();
        let due = due.filter(|((pid, _), (at, ..))| *at <= now && running.contains(pid));
        let due: Vec<(Pid, OfferId)> = due.map(|(of, _)| *of).collect();
        for (pid, offer) in due {
            let (_, task, _) = &self.tasks[&(pid, offer)];
            let is_pending = match task {
                Task::Begin => self.cluster.begin_call(pid, offer).is_ok(),
                Task::Answer => {
                    let _ = self.cluster.answer_call(pid, offer, 0, b"");
                    false
                }
            };
            if !is_pending {
                self.tasks.remove(&(pid, offer));
            } else if let Some(task) = self.tasks.get_mut(&(pid, offer)) {
                // Wait for the permission to begin.
                task.0 = Time::from_nanos(u64::MAX);
            }
        }
    }

    fn call(&mut self, number: u32) {
        let running = self.running();
        let caller = running[self.dice.number(0..running.len())];
        let called = self.pids[self.dice.number(0..self.pids.len())];
        let body = number.to_le_bytes().to_vec();
        let deadline = ms(100 + self.dice.number(0..3000) as u64);
        let wanted = NewCall {
            deadline,
            ..to(&self.cluster, called, &body)
        };
        if let Ok(call) = self.cluster.call(caller, wanted) {
            self.calls.insert((caller, call), body);
        }
    }

    fn inject_fault(&mut self) {
        let at = self.dice.number(0..self.pids.len());
        let pid = self.pids[at];
        match (self.dice.number(0..4), self.cluster.condition(pid).clone()) {
            (0, Condition::Running) if self.running().len() > 3 => self.cluster.crash(pid),
            (1, Condition::Running) if self.running().len() > 3 => self.cluster.pause(pid),
            (_, Condition::Paused) => self.cluster.resume(pid),
            (_, Condition::Crashed | Condition::Stopped(..)) => {
                self.pids[at] = self.cluster.restart(pid);
                self.cluster.attend(self.pids[at], &topic(), 2);
            }
            (2, Condition::Running) => {
                let loss = self.dice.number(0..3) as f64 / 10.0;
                self.cluster.network().faults().loss = loss;
                self.cluster.network().faults().datagram_loss = loss;
            }
            (_, Condition::Running) => {}
        }
    }
}

#[test]
fn outcomes_are_true_under_random_faults() {
    let mut kinds = BTreeMap::new();
    for seed in seeds(0..30) {
        let mut busy = Busy::new(seed);
        for step in 0..4000 {
            busy.cluster.run_for(ms(5));
            busy.read_notifications();
            busy.work();
            if step % 4 == 0 && step < 3000 {
                busy.call(step);
            }
            if step % 100 == 99 && step < 3000 {
                busy.inject_fault();
            }
        }
        for (body, outcome) in &busy.outcomes {
            let runs = busy.runs.get(body).copied().unwrap_or_default();
            let (kind, holds) = match outcome {
                CallOutcome::Answered { .. } => ("answered", runs == 1),
                CallOutcome::NotDone(_) => ("not done", runs == 0),
                CallOutcome::Unknown(_) => ("unknown", runs <= 1),
                CallOutcome::Told => ("told", false),
            };
            assert!(
                holds,
                "seed {seed}: {outcome:?}, but the call ran {runs} times: {body:?}"
            );
            *kinds.entry(kind).or_insert(0) += 1;
        }
    }
    assert!(
        kinds.len() == 3 && kinds.values().all(|count| *count > 30),
        "{kinds:?}"
    );
}
