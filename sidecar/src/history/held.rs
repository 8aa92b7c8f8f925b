//! The leases that this host's programs hold. They are mirrored in a file, so that the agent's next
//! instance can record those that have expired while none was running.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Line, Millis, format_time, parse_time};

/// The pause between two writes for grants and renewals.
const PACE: Millis = 500;

/// A program may have a later deadline than the file, and needs time to reconnect.
const RESUMPTION: Millis = 1500;

/// The most locks and shards in the file.
const MOST: usize = 1024;

/// Two estimates of the time of one boot differ by less than this.
const SAME_BOOT: Millis = 1000;

/// The lease of a lock or of a worker. Its times count from the boot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    /// The lock or the group.
    pub(crate) name: String,
    pub(crate) worker: Option<String>,
    pub(crate) shards: Vec<u32>,
    pub(crate) tokens: Vec<u64>,
    /// When a lock was granted.
    pub(crate) since: Option<Millis>,
    /// When its program must stop.
    pub(crate) due: Millis,
    pub(crate) until: Millis,
}

#[derive(Serialize, Deserialize)]
struct Snapshot {
    time: String,
    uptime: Millis,
    leases: Vec<Lease>,
}

/// All `now` count from the boot.
#[derive(Debug, Default)]
pub(crate) struct HeldLeases {
    /// Those of the previous instance that no program has resumed yet.
    inherited: Vec<Lease>,
    started: Millis,
    /// The tokens in the file.
    listed: BTreeSet<u64>,
    written: Millis,
    /// When the file is to be written.
    next: Option<Millis>,
    /// Whether `lease-file-full` has been logged.
    was_full: bool,
}

impl HeldLeases {
    /// After a reboot, the file is of no use, because it is never synced. It is also out of date if
    /// it precedes `last_start`, which was then that of an earlier release.
    pub(crate) fn inherit(
        line: Option<&str>,
        last_start: Option<Millis>,
        (now, wall): (Millis, Millis),
    ) -> HeldLeases {
        let is_valid = |of: &Snapshot| {
            let expected = (wall.saturating_sub(now)).saturating_add(of.uptime);
            parse_time(&of.time)
                .is_some_and(|time| time.abs_diff(expected) < SAME_BOOT && Some(time) >= last_start)
        };
        let snapshot = line.and_then(|line| serde_json::from_str(line).ok());
        let inherited = snapshot.filter(is_valid).map_or(Vec::new(), |of| of.leases);
        HeldLeases {
            next: (!inherited.is_empty()).then_some(now),
            inherited,
            started: now,
            ..HeldLeases::default()
        }
    }

    /// When an inherited lock was granted.
    pub(crate) fn granted(&self, name: &str) -> Option<Millis> {
        let is_it = |of: &&Lease| of.name == name && of.worker.is_none();
        self.inherited.iter().find(is_it)?.since
    }

    /// A program has resumed an inherited lease, which is returned.
    pub(crate) fn resume(&mut self, name: &str, worker: Option<&str>) -> Option<Lease> {
        let is_it = |of: &Lease| of.name == name && of.worker.as_deref() == worker;
        let at = self.inherited.iter().position(is_it)?;
        Some(self.inherited.swap_remove(at))
    }

    /// Removes the inherited leases that can no longer be resumed.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Vec<Lease> {
        let has_expired =
            |of: &mut Lease| now >= of.until.max(self.started).saturating_add(RESUMPTION);
        let expired: Vec<Lease> = self.inherited.extract_if(.., has_expired).collect();
        if !expired.is_empty() {
            self.next = Some(now);
        }
        expired
    }

    /// The same when the agent stops, and so no longer waits for a program to reconnect. Its next
    /// instance may be of a release that ignores the file.
    pub(crate) fn take_expired_at_stop(&mut self, now: Millis) -> Vec<Lease> {
        self.started = 0;
        self.take_expired(now)
    }

    pub(crate) fn note_renewal(&mut self) {
        self.next.get_or_insert(self.written + PACE);
    }

    /// A released lease leaves the file immediately, or a crash would make it a lost one.
    pub(crate) fn note_end(&mut self, token: u64) {
        if self.listed.contains(&token) {
            self.next = Some(0);
        }
    }

    pub(crate) fn is_due(&self, now: Millis) -> bool {
        self.next.is_some_and(|at| at <= now)
    }

    /// The new content of the file.
    pub(crate) fn snapshot(
        &mut self,
        held: impl Iterator<Item = Lease>,
        (now, wall): (Millis, Millis),
    ) -> Line {
        let (mut room, mut omitted) = (MOST, 0);
        let fits = |lease: &Lease| {
            let left = room.checked_sub(lease.shards.len().max(1));
            room = left.unwrap_or(room);
            omitted += usize::from(left.is_none());
            left.is_some()
        };
        let all = self.inherited.iter().cloned().chain(held);
        let leases: Vec<Lease> = all.filter(fits).collect();
        if omitted > 0 && !std::mem::replace(&mut self.was_full, true) {
            let effect = "the history omits these leases if they expire while no agent runs";
            tracing::info!(omitted, limit = MOST, effect, "lease-file-full");
        }
        let tokens = leases.iter().flat_map(|of| &of.tokens).copied().collect();
        (self.listed, self.written, self.next) = (tokens, now, None);
        let snapshot = Snapshot {
            time: format_time(wall),
            uptime: now,
            leases,
        };
        let line = serde_json::to_string(&snapshot).expect("a snapshot has only text as keys");
        line.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOOT: Millis = 1_800_000_000_000;

    fn at(now: Millis) -> (Millis, Millis) {
        (now, BOOT + now)
    }

    fn lock(token: u64) -> Lease {
        Lease {
            name: format!("lock{token}"),
            worker: None,
            shards: Vec::new(),
            tokens: vec![token],
            since: Some(9_000),
            due: 13_000,
            until: 14_000,
        }
    }

    fn file_of(count: u64) -> Option<Line> {
        Some(HeldLeases::default().snapshot((0..count).map(lock), at(10_000)))
    }

    #[test]
    fn a_lease_that_is_not_resumed_expires_once_even_after_two_restarts() {
        let mut second = HeldLeases::inherit(file_of(2).as_deref(), Some(BOOT), at(11_000));
        assert!(second.is_due(11_000));
        let file = second.snapshot([].into_iter(), at(11_000));
        let mut third = HeldLeases::inherit(Some(&file), Some(BOOT + 11_000), at(12_000));
        assert_eq!(third.resume("lock0", Some("a worker")), None);
        assert_eq!(third.resume("lock0", None), Some(lock(0)));
        assert_eq!(third.take_expired(14_000), []);
        assert_eq!(third.take_expired(16_000), [lock(1)]);
        let file = third.snapshot([].into_iter(), at(16_000));
        let mut fourth = HeldLeases::inherit(Some(&file), None, at(17_000));
        assert_eq!(fourth.take_expired(Millis::MAX), []);
    }

    #[test]
    fn an_agent_that_stops_right_after_its_start_records_the_expired_leases() {
        let expired = |start| {
            let mut leases = HeldLeases::inherit(file_of(1).as_deref(), None, at(start));
            assert_eq!(leases.take_expired(start + 700), []);
            leases.take_expired_at_stop(start + 700)
        };
        assert_eq!(expired(11_000), []);
        assert_eq!(expired(20_000), [lock(0)]);
    }

    #[test]
    fn a_file_from_another_boot_or_before_another_run_is_ignored() {
        let expired = |last_start, now| {
            let mut leases = HeldLeases::inherit(file_of(1).as_deref(), last_start, now);
            leases.take_expired(Millis::MAX).len()
        };
        assert_eq!(expired(Some(BOOT), at(20_000)), 1);
        assert_eq!(expired(Some(BOOT), (20_000, BOOT + 80_000)), 0);
        assert_eq!(expired(Some(BOOT + 15_000), at(20_000)), 0);
    }

    #[test]
    fn a_worker_that_does_not_fit_displaces_no_other_lease() {
        let worker = Lease {
            shards: (0..2000).collect(),
            ..lock(1)
        };
        let file = HeldLeases::default().snapshot([worker, lock(2)].into_iter(), at(10_000));
        let mut next = HeldLeases::inherit(Some(&file), None, at(11_000));
        assert_eq!(next.take_expired(Millis::MAX), [lock(2)]);
    }

    #[test]
    fn only_the_end_of_a_listed_lease_is_written_immediately() {
        let mut leases = HeldLeases::default();
        leases.snapshot((0..5000).map(lock), at(10_000));
        leases.note_renewal();
        leases.note_end(4999);
        assert!(!leases.is_due(10_001) && leases.is_due(10_000 + PACE));
        leases.note_end(7);
        assert!(leases.is_due(10_001));
    }
}
