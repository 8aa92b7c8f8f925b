//! Applies the faults of steps to members.
//!
//! Each member has a list of active faults, and the state of its process is derived from the whole
//! list. Faults can therefore overlap in any way.

use std::time::Duration;

use super::Fault;
use super::run::{Due, Run};
use crate::sim::{Condition, Pid};

/// An active fault, and the step that caused it.
#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    step: usize,
    fault: Fault,
}

impl ActiveFault {
    pub(super) fn of(step: usize, fault: Fault) -> ActiveFault {
        ActiveFault { step, fault }
    }
}

/// The interval for polling whether a leaving member has exited and can be restarted.
const LEAVE_POLL: Duration = Duration::from_millis(100);

impl Run {
    pub(super) fn begin_partition(&mut self, step: usize, chosen: &[usize]) {
        let now = self.cluster.now();
        let lasts = self.scenario.steps[step].lasts;
        let pids: Vec<Pid> = chosen.iter().map(|at| self.members[*at]).collect();
        self.cluster.partition(&pids);
        for member in chosen {
            self.measure.fault_began(*member, "partition", now);
            let fault = Fault::Partition;
            self.lasting[*member].push(ActiveFault { step, fault });
        }
        self.measure.begin_partition(chosen);
        if let (Some(lasts), Some(first)) = (lasts, chosen.first()) {
            self.plan(now + lasts, Due::End(step, *first));
        }
    }

    pub(super) fn begin_fault(&mut self, number: usize, member: usize) {
        let now = self.cluster.now();
        let step = &self.scenario.steps[number];
        let (fault, lasts) = (step.what.clone(), step.lasts);
        // Faults do not affect a member that is down, and a paused member cannot leave.
        let is_leave = fault == Fault::Leave;
        if !self.is_up(member) || (is_leave && !self.is_running(member)) {
            return;
        }
        if !fault.is_harmless() {
            self.measure.fault_began(member, fault.as_str(), now);
        }
        let pid = self.members[member];
        match &fault {
            Fault::ResetStreams => return self.cluster.reset_streams(pid),
            Fault::ClockJump(jump) => return self.cluster.jump_wall_clock(pid, *jump),
            Fault::Crash => self.cluster.crash(pid),
            Fault::CrashHost => self.cluster.crash_host(pid),
            Fault::Leave => self.cluster.leave(pid),
            Fault::Restart => {
                self.cluster.crash(pid);
                return self.restart(member);
            }
            Fault::Pause
            | Fault::Block
            | Fault::BlockProber
            | Fault::Starve(_)
            | Fault::Loss { .. }
            | Fault::ClockRate(_) => {}
            Fault::Partition
            | Fault::Cut(_)
            | Fault::PartialPartition(_)
            | Fault::Join
            | Fault::Network(_) => {
                unreachable!("`occur` handles the faults that do not apply to a single member")
            }
        }
        self.lasting[member].push(ActiveFault {
            step: number,
            fault,
        });
        self.apply_faults(member);
        if let Some(lasts) = lasts {
            self.plan(now + lasts, Due::End(number, member));
        }
    }

    pub(super) fn end_fault(&mut self, number: usize, member: usize) {
        let now = self.cluster.now();
        match self.scenario.steps[number].what {
            Fault::Network(_) => self.set_network(number, &self.scenario.network.clone()),
            Fault::Partition => {
                self.cluster.network().partition(&[]);
                self.measure.end_partition(now);
                for member in 0..self.members.len() {
                    self.clear_fault(member, number);
                }
            }
            Fault::Cut(_) | Fault::PartialPartition(_) => self.end_cut(number),
            Fault::Leave if self.is_up(member) && self.has(member, number) => {
                // The member is still leaving.
                self.plan(now + LEAVE_POLL, Due::End(number, member));
            }
            Fault::Crash
            | Fault::CrashHost
            | Fault::Leave
            | Fault::Pause
            | Fault::Block
            | Fault::BlockProber
            | Fault::Starve(_)
            | Fault::Loss { .. }
            | Fault::ResetStreams
            | Fault::ClockRate(_)
            | Fault::ClockJump(_)
            | Fault::Restart
            | Fault::Join => self.clear_fault(member, number),
        }
    }

    fn has(&self, member: usize, step: usize) -> bool {
        self.lasting[member]
            .iter()
            .any(|lasting| lasting.step == step)
    }

    /// Ends a step's fault for a member, if the member has it.
    pub(super) fn clear_fault(&mut self, member: usize, step: usize) {
        if !self.has(member, step) {
            return;
        }
        self.lasting[member].retain(|lasting| lasting.step != step);
        if ends(&self.scenario.steps[step].what) && !self.is_up(member) {
            return self.restart(member);
        }
        self.apply_faults(member);
        if !self.scenario.steps[step].what.is_harmless() {
            self.note_if_healthy(member);
        }
    }

    fn restart(&mut self, member: usize) {
        let now = self.cluster.now();
        let pid = self.cluster.restart(self.members[member]);
        self.members[member] = pid;
        self.measure.restarted(member, pid, now);
        // Faults of the process end with it, but faults of its host remain.
        self.lasting[member].retain(|lasting| {
            let fault = &lasting.fault;
            let of_process = matches!(fault, Fault::Pause | Fault::Block | Fault::BlockProber);
            !of_process && !ends(fault)
        });
        self.apply_faults(member);
        self.note_if_healthy(member);
    }

    fn note_if_healthy(&mut self, member: usize) {
        let mut lasting = self.lasting[member].iter();
        if lasting.all(|lasting| lasting.fault.is_harmless()) {
            self.measure.recovered(member, self.cluster.now());
        }
    }

    /// Ends all faults. Dead members stay dead.
    pub(super) fn end_all(&mut self) {
        for member in 0..self.members.len() {
            self.lasting[member].retain(|lasting| ends(&lasting.fault));
            self.apply_faults(member);
        }
        self.cuts.clear();
        self.cluster.network().heal();
        let links = self.scenario.network.without_loss();
        *self.cluster.network().faults() = links;
    }

    /// Whether the only active faults are dead members and harmless ones.
    pub(super) fn is_calm(&self) -> bool {
        let mut lasting = self.lasting.iter().flatten();
        lasting.all(|lasting| ends(&lasting.fault) || lasting.fault.is_harmless())
    }

    /// Brings a member's process into the state that its active faults require.
    fn apply_faults(&mut self, member: usize) {
        if !self.is_up(member) {
            return;
        }
        let pid = self.members[member];
        let faults = || self.lasting[member].iter().map(|lasting| &lasting.fault);
        let paused = faults().any(|fault| *fault == Fault::Pause);
        let prober = faults().any(|fault| *fault == Fault::BlockProber);
        let blocked = prober || faults().any(|fault| *fault == Fault::Block);
        let late = faults().filter_map(|fault| {
            let Fault::Starve(late) = fault else {
                return None;
            };
            Some(*late)
        });
        let late = late.max().unwrap_or_default();
        let losses = faults().filter_map(|fault| {
            let Fault::Loss { incoming, outgoing } = fault else {
                return None;
            };
            Some((*incoming, *outgoing))
        });
        let worse = |one: (f64, f64), other: (f64, f64)| (one.0.max(other.0), one.1.max(other.1));
        let (incoming, outgoing) = losses.fold((0.0, 0.0), worse);
        let rates = faults().filter_map(|fault| {
            let Fault::ClockRate(ppm) = fault else {
                return None;
            };
            Some(*ppm)
        });
        let ppm = rates.max_by_key(|ppm| ppm.abs()).unwrap_or_default();
        self.cluster.set_clock_rate(pid, ppm);
        let host = self.cluster.host(pid);
        self.cluster.network().lose(host, incoming, outgoing);
        self.cluster.starve(pid, Duration::ZERO..late);
        let is_paused = *self.cluster.condition(pid) == Condition::Paused;
        if is_paused && !paused {
            self.cluster.resume(pid);
        }
        if !blocked {
            self.cluster.unblock(pid);
        } else if !self.cluster.is_blocked(pid) && self.is_running(member) {
            self.cluster.block(pid, prober);
        }
        if paused && self.is_running(member) {
            self.cluster.pause(pid);
        }
    }
}

/// Whether the process is down during this fault.
fn ends(fault: &Fault) -> bool {
    matches!(fault, Fault::Crash | Fault::CrashHost | Fault::Leave)
}
