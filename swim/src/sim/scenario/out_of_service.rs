//! Tracks since when all healthy members keep traffic and work away from a faulty member.

use std::time::Duration;

use crate::base::Time;

/// Whether a run kept traffic and work away from its faulty members, and only from them.
///
/// A member is *out of service* while it is degraded for its loss, marked unreachable by the
/// voters, or out of the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceOutcome {
    /// The longest time from a fault until its member was out of service at all healthy members,
    /// and stayed so until its next fault or the end of the measured phase. `None` if one did not,
    /// or if there was no fault. The resolution is 100 ms.
    pub out_after: Option<Duration>,
    /// The number of healthy members that any member reported as degraded.
    pub falsely_degraded: usize,
}

/// How far a faulty member is out of service. Observers are checked in order, and each is checked
/// again only after an event, so the cost does not grow with the length of a run.
#[derive(Debug, Default)]
pub(super) struct OutOfService {
    /// The first observer at which it may still be in service.
    next: usize,
    /// Since when it has been out of service at all observers.
    pub(super) since: Option<Time>,
}

impl OutOfService {
    pub(super) fn advance(&mut self, observers: usize, uses_it: impl Fn(usize) -> bool, now: Time) {
        match (self.next..observers).find(|observer| uses_it(*observer)) {
            Some(observer) => (self.next, self.since) = (observer, None),
            None => (self.next, self.since) = (observers, self.since.or(Some(now))),
        }
    }

    /// The member is back in service at this observer.
    pub(super) fn interrupt(&mut self, observer: usize) {
        (self.next, self.since) = (self.next.min(observer), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_that_of_the_last_observer_after_the_last_return() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut out = OutOfService::default();
        out.advance(3, |observer| observer == 2, at(1));
        assert_eq!(out.since, None);
        out.advance(3, |_| false, at(2));
        out.advance(3, |_| false, at(3));
        assert_eq!(out.since, Some(at(2)));
        out.interrupt(0);
        out.advance(3, |observer| observer == 0, at(4));
        assert_eq!(out.since, None);
        out.advance(3, |_| false, at(5));
        assert_eq!(out.since, Some(at(5)));
    }
}
