//! Leaving: the node sends a leave message to its buddies, which gossip it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::claiming::Claim;
use super::outputs::{Outgoing, Stop};
use super::{Lifecycle, Node, Timer};
use crate::event::AppDownCause;
use crate::ledgers::Ledgers;
use crate::members::{Name, NameHash, Statement, Status};
use crate::time::Time;
use crate::wire::Message;

/// The members that were sent the leave message, and those that acknowledged it.
#[derive(Clone, Debug)]
struct Goodbye {
    asked: BTreeSet<Name>,
    acked: BTreeSet<Name>,
    seq: u32,
    until: Time,
}

/// The progress of leaving.
#[derive(Debug, Default)]
pub(super) struct Parting {
    goodbye: Option<Goodbye>,
    /// When leaving permanently: the deadline for another member to take over the voter slot.
    retires_until: Option<Time>,
    /// When this node began to hand over its ledger copies and to revoke its programs' locks.
    hands_on_since: Option<Time>,
}

/// How long a program has to release a lock that it lost because this member is leaving. After
/// that, the next waiter has to wait for the full lease.
const LETS_GO: Duration = Duration::from_secs(2);

/// How often a leaving node checks whether its voter slot, ledgers and locks are handed over.
const REPLACED: Duration = Duration::from_millis(50);

impl Node {
    /// Stops gracefully: sends the leave message to the buddies, after any recent app change has
    /// been gossiped. [`Action::Stopped`](super::Action) follows once they have acknowledged it, or
    /// after the leave timeout. Repeated calls are harmless.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{Action, Lifecycle, Stop};
    ///
    /// node.leave(now);
    /// // With no other members, the node stops immediately.
    /// assert_eq!(node.poll_action(), Some(Action::Stopped(Stop::Left)));
    /// assert_eq!(node.lifecycle(), Lifecycle::Left);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn leave(&mut self, now: Time) {
        self.enter(now);
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => self.hand_on(now),
            Lifecycle::Removed if self.lost_name() => self.end_nameless(),
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => {}
        }
    }

    /// Stops without a leave message, because the name belongs to another member.
    fn end_nameless(&mut self) {
        self.lifecycle = Lifecycle::Left;
        self.claim = Claim::Own;
        self.stop(Stop::Left);
    }

    /// Proceeds to leave once the orphaned ledgers are handed over and no local program holds a
    /// lock.
    fn hand_on(&mut self, now: Time) {
        let since = match self.parting.hands_on_since {
            Some(since) => since,
            None => {
                self.ledgers_do(Ledgers::begin_leaving);
                self.stop_locks();
                now
            }
        };
        self.parting.hands_on_since = Some(since);
        let took = now.since(since);
        let hands_on = self.ledgers.is_handing_over(now) && took < self.config.leave_timeout;
        let lets_go = self.locks.is_releasing() && took < LETS_GO.min(self.config.leave_timeout);
        if hands_on || lets_go {
            return self.set_timer(Timer::Leave, now + REPLACED);
        }
        self.go(now);
    }

    fn stop_locks(&mut self) {
        let may_return = self.parting.retires_until.is_none();
        self.locks_do(|locks, cx| locks.handle_leaving(may_return, cx));
    }

    fn go(&mut self, now: Time) {
        if self.parting.retires_until.is_none() {
            let seat = self.replica.voter_id_to_restore(&self.around(now));
            if let Some(voter) = seat {
                self.me.voter = voter;
                self.publish_urgently(now);
            }
        }
        self.stop_locks();
        self.calls_do(|calls, cx| calls.handle_leaving(cx));
        self.lifecycle = Lifecycle::Leaving;
        // A leaving node no longer contests its name.
        self.namesake = None;
        self.timers.cancel(&Timer::Namesake);
        // The leave message replaces the record in the gossip queue, so let the record spread
        // first.
        let known = self.known_at().filter(|known| *known > now);
        match known {
            Some(known) => self.set_timer(Timer::Leave, known),
            None => self.begin_goodbye(now),
        }
    }

    /// Leaves permanently, after handing this node's voter slot to another member. To stop for a
    /// restart, call [`leave`](Node::leave).
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::Lifecycle;
    ///
    /// node.retire(now);
    /// drain(&mut node);
    /// // Keep driving the node until it has no deadline left.
    /// while let Some(deadline) = node.poll_timeout() {
    ///     node.handle_timeout(deadline.at);
    ///     drain(&mut node);
    /// }
    /// assert_eq!(node.lifecycle(), Lifecycle::Left);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn retire(&mut self, now: Time) {
        self.enter(now);
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => {}
            Lifecycle::Removed if self.lost_name() => return self.end_nameless(),
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => return,
        }
        if self.parting.retires_until.is_some() {
            return self.hand_on(now);
        }
        self.parting.retires_until = Some(now + self.config.leave_timeout);
        if self.replica.votes() {
            self.vote_no_more(now);
            if self.replica.has_spare(&self.around(now)) {
                return self.set_timer(Timer::Leave, now + REPLACED);
            }
        }
        self.hand_on(now);
    }

    fn begin_goodbye(&mut self, now: Time) {
        self.table.set_me(
            Statement {
                record: Arc::new(self.me.clone()),
                status: Status::Left,
            },
            now,
        );
        let name = self.me.name.clone();
        let me = self.me();
        self.tell_apps_gone(&me, AppDownCause::MemberLeft, now);
        self.gossip_member(&name, now);
        self.note_for_leader(&name);
        let seq = self.next_seq();
        let until = now + self.config.leave_timeout;
        let (asked, acked) = (BTreeSet::new(), BTreeSet::new());
        self.parting.goodbye = Some(Goodbye {
            asked,
            acked,
            seq,
            until,
        });
        self.tell_suspects(seq);
        self.tell_voters(seq);
        self.say_goodbye(now);
    }

    /// Sends the leave message to all voters. It counts as a verdict only where it arrived
    /// directly, and any voter may be the next coordinator. Only the current coordinator's ack is
    /// awaited.
    fn tell_voters(&mut self, seq: u32) {
        let waited_for = self.unaware_buddies(&BTreeSet::new());
        for voter in self.replica.other_voters(&self.around(self.now)) {
            if !waited_for.contains(&voter) {
                self.ping_goodbye(&voter, seq);
            }
        }
    }

    /// Sends the leave message to suspected buddies, which will find it if they are merely stalled.
    /// Their acks are not awaited.
    fn tell_suspects(&mut self, seq: u32) {
        for buddy in self.table.rings().buddies() {
            let member = self.table.get(buddy.as_str());
            if member.is_some_and(|member| member.statement.status == Status::Suspect) {
                self.ping_goodbye(&buddy, seq);
            }
        }
    }

    /// The buddies and the coordinator that have not acknowledged yet. A buddy that is also leaving
    /// is replaced by the next one, so that members that leave together do not notify only each
    /// other.
    fn unaware_buddies(&self, acked: &BTreeSet<Name>) -> BTreeSet<Name> {
        let waits = |name: &Name| {
            let member = self.table.get(name.as_str());
            let answers = member.is_some_and(|member| member.statement.status == Status::Alive);
            answers && !acked.contains(name)
        };
        let coordinator = self.replica.leader_name();
        let others = coordinator.filter(|name| *name != self.me.name);
        let buddies = self.table.rings().buddies().into_iter();
        buddies.chain(others).filter(waits).collect()
    }

    fn say_goodbye(&mut self, now: Time) {
        let Some(goodbye) = &mut self.parting.goodbye else {
            return;
        };
        goodbye.asked.clear();
        let until = goodbye.until;
        let again = now + self.config.probe_timeout_max / 2;
        self.set_timer(Timer::Leave, again.min(until));
        self.go_on_leaving(now);
    }

    /// Sends the leave message to those that lack it, or stops once all have acknowledged it.
    pub(super) fn go_on_leaving(&mut self, now: Time) {
        let Some(goodbye) = self.parting.goodbye.clone() else {
            return;
        };
        let mut waiting = self.unaware_buddies(&goodbye.acked);
        let heirs = self.replica.unaware_successors(&self.around(now));
        let done = waiting.is_empty()
            && heirs.is_empty()
            && !self.replica.leaves_as_voter(&self.around(now));
        waiting.extend(heirs);
        if done || now >= goodbye.until {
            self.parting.goodbye = None;
            self.lifecycle = Lifecycle::Left;
            return self.stop(Stop::Left);
        }
        for buddy in waiting.difference(&goodbye.asked) {
            self.ping_goodbye(buddy, goodbye.seq);
        }
        if let Some(goodbye) = &mut self.parting.goodbye {
            goodbye.asked.extend(waiting);
        }
    }

    /// Sends a ping with the leave message as its first update, so that the ack confirms receipt.
    fn ping_goodbye(&mut self, buddy: &Name, seq: u32) {
        let Some(member) = self.table.get(buddy.as_str()) else {
            return;
        };
        let (to, target) = (
            member.statement.record.addr,
            member.statement.record.instance,
        );
        let me = Statement {
            record: Arc::new(self.me.clone()),
            status: Status::Left,
        };
        let first = Some((self.me.name.clone(), self.said(&me, false)));
        self.send(Outgoing {
            receiver: NameHash::of(buddy.as_str()),
            to,
            message: Message::Ping { seq, target },
            first,
        });
    }

    pub(super) fn on_leave_timeout(&mut self, now: Time) {
        if self.lifecycle != Lifecycle::Leaving {
            let waits = self.parting.retires_until.is_some_and(|until| now < until);
            if waits && self.replica.votes() && self.replica.has_spare(&self.around(now)) {
                return self.set_timer(Timer::Leave, now + REPLACED);
            }
            return self.hand_on(now);
        }
        match &self.parting.goodbye {
            Some(_) => self.say_goodbye(now),
            None => self.begin_goodbye(now),
        }
    }

    pub(super) fn on_goodbye_ack(&mut self, seq: u32, from: &str, now: Time) {
        let Some(member) = self.table.get(from) else {
            return;
        };
        let name = member.statement.record.name.clone();
        if let Some(goodbye) = self
            .parting
            .goodbye
            .as_mut()
            .filter(|goodbye| goodbye.seq == seq)
        {
            goodbye.acked.insert(name);
            self.go_on_leaving(now);
        }
    }
}
