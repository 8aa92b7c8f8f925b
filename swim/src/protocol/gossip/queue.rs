//! Updates that wait to be gossiped (SWIM section 4.1). The least-sent update goes first, and each
//! is sent a limited number of times.

use hashbrown::HashMap;
use smallvec::SmallVec;

use crate::members::MemberId;

/// The priority of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// A leave message, which is urgent because its sender will soon be gone.
    First,
    /// Any other update.
    Normal,
}

/// The members about which there is an update to send, each at most once. The update itself is
/// built at sending time from the member table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    waiting: HashMap<MemberId, Waiting>,
    urgent: Lane,
    normal: Lane,
    /// The number of stale tickets in both priority queues.
    stale: usize,
    last: u32,
}

/// The state of a queued update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Waiting {
    serial: u32,
    sent: u32,
    urgency: Urgency,
}

/// The tickets of one priority, indexed by how often their updates have been sent.
#[derive(Clone, Debug, Default)]
struct Lane(Vec<Stack>);

/// Tickets of updates that were sent equally often, with the newest on top.
#[derive(Clone, Debug, Default)]
struct Stack {
    tickets: Vec<Ticket>,
    /// The number of tickets that are not stale.
    valid: usize,
}

/// An entry of a stack. It becomes stale when its update is replaced or removed, and is deleted
/// lazily.
#[derive(Clone, Copy, Debug)]
struct Ticket {
    subject: MemberId,
    serial: u32,
}

impl Queue {
    /// The number of queued updates.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Queues an update about `subject`, replacing any older one.
    pub(crate) fn put(&mut self, subject: MemberId, urgency: Urgency) {
        self.put_as_sent(subject, urgency, 0);
    }

    /// Queues an update as if it had already been sent `sent` times. If a queued update about
    /// `subject` was sent no more often, it is kept, because it will carry the new state anyway.
    pub(crate) fn put_behind(&mut self, subject: MemberId, sent: u32) {
        let waits = self.waiting.get(&subject);
        if waits.is_none_or(|waiting| waiting.sent > sent) {
            self.put_as_sent(subject, Urgency::Normal, sent);
        }
    }

    fn put_as_sent(&mut self, subject: MemberId, urgency: Urgency, sent: u32) {
        self.last = self.last.wrapping_add(1);
        let waiting = Waiting {
            serial: self.last,
            sent,
            urgency,
        };
        if let Some(old) = self.waiting.insert(subject, waiting) {
            self.mark_stale(old);
        }
        self.lane(urgency).push(subject, waiting);
        self.compact();
    }

    /// Drops the update about `subject`.
    pub(crate) fn remove(&mut self, subject: MemberId) {
        if let Some(old) = self.waiting.remove(&subject) {
            self.mark_stale(old);
            self.compact();
        }
    }

    /// The number of updates that have been sent fewer than `times` times.
    pub(crate) fn fresher_than(&self, times: u32) -> usize {
        let lines = [&self.urgent, &self.normal].into_iter();
        let stacks = lines.flat_map(|lane| lane.0.iter().take(times as usize));
        stacks.map(|stack| stack.valid).sum()
    }

    /// Appends updates to `buffer`, up to a length of `room`, and returns their number. `word`
    /// looks up a member's update, and `write` encodes it. An update that has been sent `limit`
    /// times is dropped. The update about `but` is skipped, because it is already in the datagram.
    pub(crate) fn fill<W>(
        &mut self,
        buffer: &mut Vec<u8>,
        room: usize,
        limit: u32,
        except: Option<MemberId>,
        lookup: impl Fn(MemberId) -> W,
        write: impl Fn(&W, &mut Vec<u8>),
    ) -> usize {
        if self.waiting.is_empty() {
            return 0;
        }
        let mut taken: SmallVec<[Ticket; 64]> = SmallVec::new();
        let mut misfits = 0;
        let is_full = |length, misfits| length + SMALLEST > room || misfits == MISFITS;
        for lane in [&mut self.urgent, &mut self.normal] {
            for stack in &mut lane.0 {
                let mut kept: SmallVec<[Ticket; 2 * BATCH]> = SmallVec::new();
                while !is_full(buffer.len(), misfits) && !stack.tickets.is_empty() {
                    // Look up a batch at a time, so that the cache misses overlap.
                    let rest = stack.tickets.len().saturating_sub(BATCH);
                    let looked_up: SmallVec<[(Ticket, Option<W>); BATCH]> = stack
                        .tickets
                        .drain(rest..)
                        .map(|ticket| (ticket, ticket.is_current(&self.waiting)))
                        .map(|(ticket, is_current)| {
                            (ticket, is_current.then(|| lookup(ticket.subject)))
                        })
                        .collect();
                    for (ticket, lookup) in looked_up.into_iter().rev() {
                        let Some(lookup) = lookup else {
                            self.stale -= 1;
                            continue;
                        };
                        if except == Some(ticket.subject) || is_full(buffer.len(), misfits) {
                            kept.push(ticket);
                            continue;
                        }
                        let before = buffer.len();
                        write(&lookup, buffer);
                        if buffer.len() > room {
                            buffer.truncate(before);
                            misfits += 1;
                            kept.push(ticket);
                            continue;
                        }
                        stack.valid -= 1;
                        taken.push(ticket);
                    }
                }
                stack.tickets.extend(kept.into_iter().rev());
                stack.compact();
            }
        }
        for ticket in taken.iter().rev() {
            let waiting = self.waiting.get_mut(&ticket.subject);
            let waiting = waiting.expect("what was taken is still in the queue");
            waiting.sent += 1;
            let waiting = *waiting;
            if waiting.sent < limit {
                self.lane(waiting.urgency).push(ticket.subject, waiting);
            } else {
                self.waiting.remove(&ticket.subject);
            }
        }
        self.compact();
        taken.len()
    }

    /// Counts updates as sent `times` more often, because another member is known to have them.
    /// This applies only to those that `covered` accepts and that were sent at least `pushed`
    /// times.
    pub(crate) fn credit(
        &mut self,
        times: u32,
        pushed: u32,
        limit: u32,
        covered: impl Fn(MemberId) -> bool,
    ) {
        if self.waiting.is_empty() {
            return;
        }
        let stay = pushed.min(limit) as usize;
        let mut moving: SmallVec<[Ticket; 64]> = SmallVec::new();
        for urgency in [Urgency::First, Urgency::Normal] {
            // Keep the capacity of the stacks, because this runs for many datagrams.
            for stack in self.lane(urgency).0.iter_mut().skip(stay) {
                moving.extend(stack.tickets.drain(..));
                stack.valid = 0;
            }
            for ticket in moving.drain(..) {
                if !ticket.is_current(&self.waiting) {
                    self.stale -= 1;
                    continue;
                }
                let waiting = self.waiting.get_mut(&ticket.subject);
                let waiting = waiting.expect("a current ticket has an update");
                if waiting.sent >= pushed && covered(ticket.subject) {
                    waiting.sent += times;
                }
                let waiting = *waiting;
                if waiting.sent < limit {
                    self.lane(urgency).push(ticket.subject, waiting);
                } else {
                    self.waiting.remove(&ticket.subject);
                }
            }
        }
        self.compact();
    }

    fn lane(&mut self, urgency: Urgency) -> &mut Lane {
        match urgency {
            Urgency::First => &mut self.urgent,
            Urgency::Normal => &mut self.normal,
        }
    }

    fn mark_stale(&mut self, old: Waiting) {
        self.lane(old.urgency).0[old.sent as usize].valid -= 1;
        self.stale += 1;
    }

    /// Frees the memory that a burst of updates needed, and deletes stale tickets once they are the
    /// majority.
    fn compact(&mut self) {
        if self.waiting.is_empty() {
            let last = self.last;
            *self = Queue {
                last,
                ..Queue::default()
            };
            return;
        }
        if self.waiting.capacity() > 64 && self.waiting.len() < self.waiting.capacity() / 8 {
            self.waiting.shrink_to(2 * self.waiting.len());
        }
        if self.stale <= 64 + self.waiting.len() {
            return;
        }
        let waiting = &self.waiting;
        for stack in self.urgent.0.iter_mut().chain(&mut self.normal.0) {
            stack.tickets.retain(|ticket| ticket.is_current(waiting));
        }
        self.stale = 0;
    }

    /// The number of tickets, including stale ones.
    #[cfg(test)]
    pub(super) fn tickets(&self) -> usize {
        let stacks = self.urgent.0.iter().chain(&self.normal.0);
        stacks.map(|stack| stack.tickets.len()).sum()
    }

    /// Asserts that the tickets match the queued updates.
    pub(crate) fn check_invariants(&self) {
        let (mut valid, mut stale) = (0, 0);
        for (urgency, lane) in [
            (Urgency::First, &self.urgent),
            (Urgency::Normal, &self.normal),
        ] {
            for (sent, stack) in lane.0.iter().enumerate() {
                let is_current = |ticket: &&Ticket| {
                    let waiting = Waiting {
                        serial: ticket.serial,
                        sent: sent as u32,
                        urgency,
                    };
                    self.waiting.get(&ticket.subject) == Some(&waiting)
                };
                let held = stack.tickets.iter().filter(is_current).count();
                assert_eq!(held, stack.valid, "each stack knows its updates");
                valid += held;
                stale += stack.tickets.len() - held;
            }
        }
        assert_eq!(
            valid,
            self.waiting.len(),
            "every update has one current ticket"
        );
        assert_eq!(stale, self.stale, "stale tickets are counted");
    }
}

impl Lane {
    fn push(&mut self, subject: MemberId, waiting: Waiting) {
        let sent = waiting.sent as usize;
        if self.0.len() <= sent {
            self.0.resize_with(sent + 1, Stack::default);
        }
        let serial = waiting.serial;
        self.0[sent].tickets.push(Ticket { subject, serial });
        self.0[sent].valid += 1;
    }
}

impl Ticket {
    /// Whether this is the current ticket of its subject.
    fn is_current(&self, waiting: &HashMap<MemberId, Waiting>) -> bool {
        let known = waiting.get(&self.subject);
        known.is_some_and(|known| known.serial == self.serial)
    }
}

impl Stack {
    /// Frees the memory that a burst of updates needed.
    fn compact(&mut self) {
        if self.tickets.capacity() > 64 && self.tickets.len() < self.tickets.capacity() / 4 {
            self.tickets.shrink_to(2 * self.tickets.len());
        }
    }
}

/// A queue of this length counts as crowded: one push to all its targets carries about half of it.
pub(crate) const CROWD: usize = 256;

/// The number of updates that are looked up in one batch.
const BATCH: usize = 16;

/// The size of the smallest update: a claim with one-byte names and numbers.
const SMALLEST: usize = 8;

/// A datagram counts as full once this many updates did not fit.
const MISFITS: usize = 8;

/// How many times an update is sent among n `members`: `multiplier` times log2(n + 1), with the
/// logarithm rounded up (SWIM section 4.1).
pub(crate) fn send_limit(multiplier: u32, members: usize) -> u32 {
    let log2 = usize::BITS - members.leading_zeros();
    multiplier * log2.max(1)
}
