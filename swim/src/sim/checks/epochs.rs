//! Checks that a new history continues above the epochs, and so the tokens, of all earlier ones.

use std::collections::BTreeMap;

use crate::agreed_state::{Epoch, Lineage};
use crate::base::Time;
use crate::members::Instance;
use crate::node::Node;
use crate::sim::process::Pid;

#[derive(Debug, Default)]
pub(super) struct EpochCheck {
    /// The highest epoch that any process has shown, in any history.
    highest: Epoch,
    /// For each history, the highest epoch that had been shown when it began. It is zero if the
    /// clock of its first process was behind that, which voids the guarantee (design: Epochs).
    floors: BTreeMap<Lineage, Epoch>,
    /// The wall clock at each process's first step, and the time of that step.
    started: BTreeMap<Pid, (Instance, Time)>,
}

impl EpochCheck {
    pub(super) fn on_step(&mut self, pid: Pid, node: &Node, read: Time) {
        let started = || (node.identity().instance, read);
        self.started.entry(pid).or_insert_with(started);
    }

    /// Records that a process is in this epoch of a history, at this time of its own clock.
    pub(super) fn on_mark(&mut self, pid: Pid, lineage: Lineage, epoch: Epoch, read: Time) {
        let clock_s = self.started.get(&pid).map_or(0, |(instance, since)| {
            instance.0 / 1_000_000 + read.since(*since).as_secs()
        });
        let floor = Some(self.highest).filter(|highest| highest.0 < clock_s);
        let floor = floor.unwrap_or_default();
        self.floors.entry(lineage).or_insert(floor);
        self.highest = self.highest.max(epoch);
    }

    /// Describes the violation, if it is one that a coordinator decides in this epoch.
    pub(super) fn on_deciding(&self, lineage: Lineage, epoch: Epoch) -> Option<String> {
        let floor = self.floors.get(&lineage).filter(|floor| epoch <= **floor)?;
        Some(format!(
            "decides in epoch {epoch} of a history that began after epoch {floor} was used"
        ))
    }

    pub(super) fn on_end(&mut self, pid: Pid) {
        self.started.remove(&pid);
    }
}
