//! The long poll with which a member watches the coordinator's locks or shards.

use std::collections::VecDeque;
use std::time::Duration;

use super::LeaseContext;
use crate::base::{Epoch, OfferId, limits};
use crate::members::{Instance, Name};

/// The number of a change, and the epoch in which it was counted.
type Position = (Epoch, u64);

/// The watching member's side. `Known` is what it has learned so far.
#[derive(Debug, Default)]
pub(crate) struct LongPoll<Known> {
    pub(crate) is_wanted: bool,
    pub(crate) known: Known,
    pub(crate) seen: Option<Position>,
    /// The coordinator to which a poll is pending.
    asked: Option<(Name, Instance, Epoch)>,
    /// The time between a response and the next poll, and whether that is running.
    pause: Duration,
    is_paused: bool,
}

impl<Known: Default> LongPoll<Known> {
    pub(crate) fn reset(&mut self) {
        *self = LongPoll {
            pause: self.pause,
            ..LongPoll::default()
        };
    }

    /// What a longer pause has held back is no longer new, so the watch starts again.
    pub(crate) fn set_pause(&mut self, pause: Duration) {
        if std::mem::replace(&mut self.pause, pause) > pause && self.is_paused {
            self.reset();
        }
    }

    /// The coordinator to poll now, unless a poll is pending.
    pub(crate) fn begin(&mut self, cx: &LeaseContext<'_>) -> Option<(Name, Epoch)> {
        if !self.is_wanted || self.asked == cx.leader {
            return None;
        }
        (self.asked, self.is_paused) = (cx.leader.clone(), false);
        cx.leader.clone().map(|(name, _, epoch)| (name, epoch))
    }

    /// Returns whether a poll to the coordinator of this epoch was pending.
    pub(crate) fn end(&mut self, of: Epoch) -> bool {
        self.asked.take_if(|(.., epoch)| *epoch == of).is_some()
    }

    /// Starts the pause before the next poll, if there is one.
    pub(crate) fn pause(&mut self) -> Option<Duration> {
        self.is_paused = !self.pause.is_zero();
        self.is_paused.then_some(self.pause)
    }
}

/// The coordinator's side: the pending polls, with the last change that each has seen.
#[derive(Debug, Default)]
pub(crate) struct PendingPolls {
    all: VecDeque<Poll>,
    /// The first `current.1` polls have seen the change `current.0`.
    current: (u64, usize),
}

type Poll = (OfferId, Option<u64>);

impl PendingPolls {
    /// Returns a poll that must be refused to make room. Those that have timed out would otherwise
    /// pile up while nothing changes.
    pub(crate) fn add(
        &mut self,
        offer: OfferId,
        since: Option<Position>,
        epoch: Epoch,
    ) -> Option<OfferId> {
        let seen = since.filter(|(of, _)| *of == epoch).map(|(_, seen)| seen);
        self.all.push_back((offer, seen));
        if self.all.len() <= 2 * limits::CALLERS {
            return None;
        }
        self.current.1 = self.current.1.saturating_sub(1);
        self.all.pop_front().map(|(offer, _)| offer)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn into_offers(self) -> impl Iterator<Item = OfferId> {
        self.all.into_iter().map(|(offer, _)| offer)
    }

    /// Removes the polls that have not seen the `last` change.
    pub(crate) fn take_behind(&mut self, last: u64) -> Vec<Poll> {
        let checked = if self.current.0 == last {
            self.current.1
        } else {
            0
        };
        let (current, behind): (Vec<_>, _) = self
            .all
            .drain(checked..)
            .partition(|(_, seen)| *seen == Some(last));
        self.all.extend(current);
        self.current = (last, self.all.len());
        behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_poll_makes_room_and_only_those_behind_are_answered() {
        let (mut polls, epoch) = (PendingPolls::default(), Epoch(7));
        let offer = |number: usize| OfferId(number as u64);
        for number in 0..2 * limits::CALLERS {
            assert_eq!(polls.add(offer(number), Some((epoch, 5)), epoch), None);
        }
        let stale = offer(usize::MAX);
        assert_eq!(polls.add(stale, Some((Epoch(6), 5)), epoch), Some(offer(0)));
        assert_eq!(polls.take_behind(5), [(stale, None)]);
    }
}
