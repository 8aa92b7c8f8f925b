//! Invariants of the voters' logs: a majority stores every committed entry, and a voter keeps what
//! it has accepted until the leader changes.
//!
//! A voter that loses entries could help to commit conflicting ones. This check catches the loss
//! long before it shows in the views.

use std::collections::BTreeMap;

use crate::agreed_state::Lineage;
use crate::agreement::VoterLog;
use crate::members::Name;
use crate::sim::process::Pid;

#[derive(Debug, Default)]
pub(super) struct Logs {
    /// The last seen state of the voters' logs, for each configuration.
    seen: BTreeMap<(Lineage, u32), Log>,
    /// Whether all disks were restored from snapshots. A voter's log may then have entries that the
    /// majority has lost, until it has accepted the log of a leader.
    is_restored: bool,
    /// The ballot that each voter had accepted in its snapshot.
    restored: BTreeMap<Name, (u32, (u32, u64))>,
}

#[derive(Debug, Default)]
struct Log {
    committed: u64,
    voters: BTreeMap<Name, (Pid, VoterLog)>,
}

impl Logs {
    pub(super) fn after_restore() -> Logs {
        Logs {
            is_restored: true,
            ..Logs::default()
        }
    }

    /// A process has switched to another history. As the sole voter of the earlier one it may
    /// return there, without the entries that it had not committed, and that nobody else has seen.
    pub(super) fn leave(&mut self, pid: Pid, lineage: Lineage) {
        let logs = self.seen.range_mut((lineage, 0)..=(lineage, u32::MAX));
        for (_, log) in logs {
            log.voters
                .retain(|_, (of, log)| *of != pid || log.voters > 1);
        }
    }

    /// Forgets the logs that only this voter has had.
    pub(super) fn forget_sole(&mut self, name: &Name) {
        self.seen.retain(|_, log| !log.voters.keys().eq([name]));
    }

    /// Checks a voter's log after a step, and returns what is wrong with it, if anything.
    pub(super) fn see(
        &mut self,
        (name, pid): (&Name, Pid),
        lineage: Lineage,
        now: VoterLog,
    ) -> Option<String> {
        let ballot = (now.configuration, now.accepted);
        if self.is_restored && ballot <= *self.restored.entry(name.clone()).or_insert(ballot) {
            return None;
        }
        let log = self.seen.entry((lineage, now.configuration)).or_default();
        let before = log.voters.get(name).copied();
        if before == Some((pid, now)) {
            return None;
        }
        log.voters.insert(name.clone(), (pid, now));
        // Unsaved entries may be lost in a restart, so only compare within one process. Use the
        // pid, because two processes that start at the same time have the same instance number.
        let before = before.filter(|(of, _)| *of == pid);
        if let Some((_, before)) = before
            && (now.accepted, now.length) < (before.accepted, before.length)
        {
            return Some(format!("the log went back from {before:?} to {now:?}"));
        }
        log.committed = log.committed.max(now.committed);
        let (committed, voters) = (log.committed, log.voters.values());
        let keep = voters.filter(|(_, voter)| voter.length >= committed);
        let too_few = committed > 0 && keep.count() <= now.voters / 2;
        too_few.then(|| {
            format!(
                "{committed} cuts were committed, but no majority stores them: {:?}",
                log.voters
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: VoterLog = VoterLog {
        configuration: 1,
        voters: 3,
        accepted: (1, 1),
        length: 2,
        committed: 0,
    };

    /// For each log state in turn, whether it is a violation.
    fn violations(seen: &[(&str, u32, VoterLog)]) -> Vec<bool> {
        let mut logs = Logs::default();
        let lineage = Lineage {
            family: 1,
            generation: 0,
        };
        let see = |(name, pid_number, log): &(&str, u32, VoterLog)| {
            let name = Name::new(name).expect("a valid name");
            logs.see((&name, Pid(*pid_number)), lineage, *log).is_some()
        };
        seen.iter().map(see).collect()
    }

    #[test]
    fn a_log_only_grows_under_one_leader() {
        let shorter = VoterLog { length: 1, ..THREE };
        let of_another = VoterLog {
            accepted: (2, 3),
            ..shorter
        };
        assert_eq!(
            violations(&[("n1", 1, THREE), ("n1", 1, shorter)]),
            [false, true]
        );
        assert_eq!(
            violations(&[("n1", 1, THREE), ("n1", 1, of_another)]),
            [false; 2]
        );
        assert_eq!(
            violations(&[("n1", 1, THREE), ("n1", 2, shorter)]),
            [false; 2]
        );
    }

    #[test]
    fn a_majority_stores_committed_entries() {
        let committed = VoterLog {
            committed: 2,
            ..THREE
        };
        let lacks = VoterLog { length: 1, ..THREE };
        assert_eq!(
            violations(&[("n1", 1, THREE), ("n2", 1, committed)]),
            [false; 2]
        );
        assert_eq!(
            violations(&[("n1", 1, lacks), ("n2", 1, committed)]),
            [false, true]
        );
    }
}
