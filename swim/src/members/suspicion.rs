//! How long a suspicion lasts (Lifeguard section IV-B).

use std::time::Duration;

use smallvec::SmallVec;

use crate::base::{Config, Time, limits};
use crate::members::Name;

/// A suspicion: its accusers, and when it expires unless it is refuted.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    accusers: SmallVec<[Name; 4]>,
    /// The observers whose traffic the suspect's host has refused.
    refused: SmallVec<[Name; limits::REFUSED]>,
    /// The early deadline that the second refusal sets.
    settles: Option<Time>,
    /// When this node first learned of the suspicion.
    heard: Time,
    /// When its timeout started, postponed by any time that this node ran late.
    started: Time,
    min: Duration,
    max: Duration,
    confirmations: u32,
    /// How long a live suspect has to answer after the second refusal.
    settling: Duration,
}

impl Suspicion {
    /// Starts a suspicion. `members` includes this node and the suspect.
    pub(crate) fn new(by: Name, members: usize, config: &Config, now: Time) -> Suspicion {
        let min = shortest(config.suspicion, members);
        // Do not wait for more confirmations than the other members can give.
        let others = u32::try_from(members.saturating_sub(2)).unwrap_or(u32::MAX);
        Suspicion {
            accusers: SmallVec::from_iter([by]),
            refused: SmallVec::new(),
            settles: None,
            heard: now,
            started: now,
            min,
            max: min * config.suspicion_max_factor,
            confirmations: config.confirmations.min(others),
            settling: config.probe_timeout_min,
        }
    }

    /// Adds an accuser. Returns false if it is already known or no more are needed.
    pub(crate) fn confirm(&mut self, by: &Name) -> bool {
        let full = self.accusers.len() > self.confirmations as usize;
        if full || self.accusers.contains(by) {
            return false;
        }
        self.accusers.push(by.clone());
        true
    }

    /// Adds observers that the suspect's host has refused. Returns false if none was added. One
    /// refusal may come from a firewall. With two, the suspicion expires as soon as a live member
    /// would have answered.
    pub(crate) fn refuse(&mut self, by: &[Name], now: Time) -> bool {
        let before = self.refused.len();
        for name in by {
            if self.refused.len() < limits::REFUSED && !self.refused.contains(name) {
                self.refused.push(name.clone());
            }
        }
        let news = self.refused.len() > before;
        if news && self.refused.len() == limits::REFUSED {
            self.settles = Some(now + self.settling);
        }
        news
    }

    pub(crate) fn refused(&self) -> &[Name] {
        &self.refused
    }

    /// Reduces the suspicion to its minimum duration, because it has already expired on another
    /// member.
    pub(crate) fn shorten(&mut self) {
        self.max = self.min;
    }

    /// Whether half of the minimum duration has passed, which is long enough for a live member to
    /// refute it. A node that always runs late never expires a suspicion itself, and must then rely
    /// on other members.
    pub(crate) fn had_time_to_refute(&self, now: Time) -> bool {
        now.since(self.heard) >= self.min / 2
    }

    /// Extends the suspicion by a time that this node ran late, which must not count against the
    /// suspect.
    pub(crate) fn postpone(&mut self, by: Duration) {
        self.started += by;
        self.settles = self.settles.map(|settles| settles + by);
    }

    pub(crate) fn accusers(&self) -> &[Name] {
        &self.accusers
    }

    pub(crate) fn check_invariants(&self) {
        let accusers = &self.accusers;
        assert!(!accusers.is_empty(), "somebody holds it");
        assert!(accusers.len() <= self.confirmations as usize + 1);
        let once = |names: &[Name]| (1..names.len()).all(|at| !names[..at].contains(&names[at]));
        assert!(once(accusers) && once(&self.refused), "each counts once");
        assert!(self.refused.len() <= limits::REFUSED);
        assert_eq!(
            self.settles.is_some(),
            self.refused.len() == limits::REFUSED,
            "two refusals settle it"
        );
        assert!(self.min <= self.max && self.heard <= self.started);
        assert!(self.deadline() <= self.started + self.max, "it ends");
    }

    /// When the suspect becomes `unreachable`.
    pub(crate) fn deadline(&self) -> Time {
        let confirmed = self.accusers.len() as u32 - 1;
        let ends = self.started + duration(self.min, self.max, confirmed, self.confirmations);
        self.settles.map_or(ends, |settles| settles.min(ends))
    }
}

/// The duration of a fully confirmed suspicion: `base` for up to 10 members, and then scaled by
/// log10(members).
///
/// It is rounded to milliseconds, so that differences in floating-point logarithms between machines
/// do not matter.
pub(crate) fn shortest(base: Duration, members: usize) -> Duration {
    let scaled = base.as_secs_f64() * (members.max(1) as f64).log10().max(1.0);
    Duration::from_millis((scaled * 1000.0).round() as u64)
}

/// max(min, max - (max - min) log(c + 1) / log(k + 1)) for c of k confirmations (Lifeguard IV-B).
pub(crate) fn duration(min: Duration, max: Duration, confirmed: u32, needed: u32) -> Duration {
    if confirmed >= needed || max <= min {
        return min;
    }
    let fraction = f64::from(confirmed + 1).ln() / f64::from(needed + 1).ln();
    let cut = (max - min).as_secs_f64() * fraction;
    let left = max.as_secs_f64() - cut;
    Duration::from_millis((left * 1000.0).round() as u64).max(min)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn name(text: &str) -> Name {
        Name::new(text).expect("a valid name")
    }

    #[test]
    fn suspicion_shrinks_with_the_logarithm_of_confirmations() {
        let of = |confirmed| duration(ms(2000), ms(12_000), confirmed, 3);
        assert_eq!(
            [of(0), of(1), of(2), of(3), of(4)],
            [12_000, 7_000, 4_075, 2_000, 2_000].map(ms)
        );
    }

    #[test]
    fn a_suspicion_that_nobody_can_confirm_has_the_minimum_duration() {
        assert_eq!(duration(ms(2000), ms(12_000), 0, 0), ms(2000));
        let suspicion = Suspicion::new(name("a"), 2, &Config::lan(), Time::ZERO);
        assert_eq!(suspicion.deadline(), Time::ZERO + Config::lan().suspicion);
    }

    #[test]
    fn shortest_suspicion_grows_with_the_decimal_logarithm() {
        let table = [
            (1, 1000),
            (2, 1000),
            (10, 1000),
            (100, 2000),
            (150, 2176),
            (10_000, 4000),
        ];
        for (members, millis) in table {
            assert_eq!(shortest(ms(1000), members), ms(millis), "{members} members");
        }
    }

    #[test]
    fn an_accuser_counts_once_and_only_as_many_as_are_needed() {
        let mut suspicion = Suspicion::new(name("a"), 10, &Config::lan(), Time::ZERO);
        let unconfirmed = suspicion.deadline();
        assert!(
            !suspicion.confirm(&name("a")),
            "the first accuser is no confirmation"
        );
        assert!(suspicion.confirm(&name("b")));
        assert!(!suspicion.confirm(&name("b")));
        assert!(suspicion.deadline() < unconfirmed);
        assert!(suspicion.confirm(&name("c")));
        assert!(suspicion.confirm(&name("d")));
        assert!(!suspicion.confirm(&name("e")), "three are enough");
        assert_eq!(suspicion.deadline(), Time::ZERO + Config::lan().suspicion);
    }

    #[test]
    fn time_lost_by_the_accuser_does_not_count() {
        let mut suspicion = Suspicion::new(name("a"), 10, &Config::lan(), Time::ZERO);
        let before = suspicion.deadline();
        suspicion.postpone(ms(700));
        assert_eq!(suspicion.deadline(), before + ms(700));
    }
}
