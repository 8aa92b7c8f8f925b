//! A name belongs to the member that answers for it. So whoever joins asks first which member has
//! its name, and then that one whether it answers; before that nobody hears of the newcomer.

use std::net::SocketAddr;
use std::time::Duration;

use super::apps::is_over;
use super::outputs::Stop;
use super::streams::Purpose;
use super::{Lifecycle, Node, SeedError, Timer};
use crate::event::{AppDownCause, EventKind, RemovedCause};
use crate::members::{Instance, Name, Record, RecordRef, Status};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::{Entry, Frame, FrameKind, Message, Refusal};

/// How far this node is with its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Claim {
    /// Nobody was asked yet.
    #[default]
    Open,
    /// Whoever has it is asked whether it answers.
    Asked,
    /// It is this node's, as far as others could tell.
    Own,
    /// It was this node's, and by now another one answers for it.
    Lost(Holder),
}

/// The member that has this node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) addr: SocketAddr,
    instance: Instance,
}

/// How often it is asked whether it still answers.
const ASKED: Duration = Duration::from_secs(10);

impl Node {
    /// Whether a seed is to be asked for the name before it is told of this node.
    pub(super) fn asks_for_name(&self) -> bool {
        self.can_ask_for_name() && (self.claim != Claim::Own || self.looks_for_ways())
    }

    /// Whether this node knows that question: members without verdicts and of the first release do
    /// not.
    fn can_ask_for_name(&self) -> bool {
        self.config.parts.verdicts && self.config.protocol >= FrameKind::WhoHas.since()
    }

    pub(super) fn who_has_frame(&self) -> Frame<&Record> {
        Frame::WhoHas {
            cluster: self.cluster.clone(),
            name: self.me.name.clone(),
        }
    }

    /// Somebody who joins asks for its name, and hears where the voters are, too.
    pub(super) fn on_who_has(&mut self, stream: StreamId, cluster: &Name, name: &Name, now: Time) {
        if *cluster != self.cluster {
            self.stats.dropped.cluster += 1;
            return self.send_frame(stream, &Frame::Refuse(Refusal::Cluster));
        }
        let frames = self.told_of(name, now);
        self.send_bytes(stream, frames);
    }

    /// A seed tells who has this node's name.
    pub(super) fn on_name_told(
        &mut self,
        stream: StreamId,
        from: &Name,
        entries: &[Entry<RecordRef<'_>>],
        now: Time,
    ) {
        let held = entries
            .iter()
            .find(|entry| entry.record.name.as_str() == self.me.name.as_str())
            .map(|entry| (entry.record.addr, entry.record.instance, entry.status));
        let is_self = held.is_some_and(|(_, instance, _)| instance == self.me.instance);
        if is_self && *from == self.me.name {
            return self.on_led_back(stream, now);
        }
        let voters = entries.iter().map(|entry| &entry.record);
        let mut voters = voters.filter(|record| record.name.as_str() != self.me.name.as_str());
        let is_new = self.claim != Claim::Own || self.looks_for_ways();
        if is_new && voters.any(|voter| !self.has_way(voter.addr)) {
            if let Some(pull) = self.pull_on(stream) {
                pull.refused = Some(SeedError::NoWay);
            }
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        // At this address it was a former life of this node.
        let other = held.filter(|(addr, _, status)| {
            !is_self && *addr != self.me.addr && matches!(status, Status::Alive | Status::Suspect)
        });
        match (self.claim, other) {
            (Claim::Open, Some((addr, instance, _))) => {
                self.claim = Claim::Asked;
                self.refuse_pull(stream, now);
                let asked = self.open_stream(addr, Purpose::Holder { addr, instance }, now);
                if asked.is_none() {
                    self.claim = Claim::Open;
                }
            }
            (Claim::Asked, _) => self.refuse_pull(stream, now),
            (Claim::Open | Claim::Own | Claim::Lost(_), _) => {
                self.claim = Claim::Own;
                if let Some(pull) = self.pull_on(stream) {
                    pull.asks_name = false;
                }
                let frame = crate::wire::encode_frame(&self.pull_frame());
                self.send_bytes(stream, [frame]);
            }
        }
    }

    /// Until it is known whose the name is, no seed is told of this node.
    fn refuse_pull(&mut self, stream: StreamId, now: Time) {
        if let Some(pull) = self.pull_on(stream) {
            pull.refused = Some(SeedError::Unanswered);
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Whoever has the name is asked whether it answers, as any stream probe asks: it says nothing
    /// of who asks.
    pub(super) fn ask_holder(&mut self, stream: StreamId, target: Instance) {
        let ping: Frame = Frame::Ping {
            cluster: self.cluster.clone(),
            target,
            seq: 0,
        };
        self.send_frame(stream, &ping);
    }

    /// For a node that takes the place of one that [lost its name](Node::lost_name): it waits for
    /// the name, too, and does not end while another member has it.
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
    /// # let now = Time::ZERO;
    /// // In the life before, its program was told `Action::Stopped(Stop::NameFree)`.
    /// node.insist();
    /// node.join(&["bert.example:7946".to_owned()], now)?;
    /// assert!(node.waits_for_name(), "no seed has told yet whose the name is");
    /// assert!(!node.lost_name(), "in this life it never had it");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn insist(&mut self) {
        self.should_ping_again = true;
    }

    /// Whether this node had its name until another member answered for it, as when it was cut off
    /// and replaced. It speaks to nobody then but to that one, now and then, and ends with
    /// [`Stop::NameFree`] once that does not answer. See the example of [`Node::insist`].
    pub fn lost_name(&self) -> bool {
        self.holder().is_some()
    }

    /// The same, or it took the place of such a one and does not know yet whose the name is; see
    /// the example of [`Node::insist`].
    pub fn waits_for_name(&self) -> bool {
        let joins = self.lifecycle == Lifecycle::Joining;
        self.lost_name() || self.should_ping_again && joins && self.claim != Claim::Own
    }

    /// Datagrams for its former life still come to one that waits for its name. Whatever it did
    /// about them would show a newer life, and the member that has the name would give way.
    pub(super) fn hides_from(&self, message: &Message) -> bool {
        let is_for_this_life = matches!(
            message,
            Message::Ping { target, .. } | Message::Beat { target, .. }
                if *target == self.me.instance
        );
        self.waits_for_name() && !is_for_this_life
    }

    /// Somebody pings this very life. So others have found it, and know it under its name.
    pub(super) fn on_known_by_name(&mut self) {
        if self.waits_for_name() && self.claim == Claim::Open {
            self.claim = Claim::Own;
            self.end_joining();
        }
    }

    pub(super) fn holder(&self) -> Option<Holder> {
        match self.claim {
            Claim::Lost(holder) => Some(holder),
            Claim::Open | Claim::Asked | Claim::Own => None,
        }
    }

    /// It does: this node is the one too many. A newcomer ends; one that had the name waits for it.
    pub(super) fn give_way(&mut self, addr: SocketAddr, instance: Instance, now: Time) {
        let before = std::mem::replace(&mut self.claim, Claim::Lost(Holder { addr, instance }));
        if !matches!(before, Claim::Lost(_)) {
            self.lifecycle = Lifecycle::Removed;
            let (me, cause) = (self.me(), RemovedCause::NameTaken { addr, instance });
            self.tell(me.clone(), EventKind::SelfRemoved { cause }, now);
            // Of one that has said goodbye they ended with that.
            if !is_over(me.state) {
                self.tell_apps_gone(&me, AppDownCause::MemberReplaced { instance }, now);
            }
        }
        // Where nobody asks for a name first, two that waited for it would take it by turns.
        let waits = self.can_ask_for_name() && (before != Claim::Asked || self.should_ping_again);
        if !waits {
            self.claim = before;
            return self.stop(Stop::NameTaken { addr, instance });
        }
        self.fall_silent();
        self.timers.set(Timer::Namesake, now + ASKED);
    }

    /// For a life that can be a member no more: if this node had its name, and somebody has become
    /// a member under it since, that one is to be asked first. So the next life begins as a
    /// newcomer.
    pub(super) fn gives_name_up(&mut self, now: Time) -> bool {
        let had_name = self.membership.was_removed && self.can_ask_for_name();
        let (name, instance) = (self.me.name.as_str(), self.me.instance);
        let heir = self.replica.newer_instance(name, instance);
        let Some(instance) = heir.filter(|_| had_name) else {
            return false;
        };
        self.lifecycle = Lifecycle::Removed;
        let cause = AppDownCause::MemberReplaced { instance };
        self.tell_apps_gone(&self.me(), cause, now);
        self.stop(Stop::NameFree);
        true
    }

    /// Another process speaks as this life: this machine was copied, or is the copy. As a newcomer
    /// it asks whose the name is.
    pub(super) fn begin_as_newcomer(&mut self, now: Time) {
        let (me, instance) = (self.me(), self.me.instance);
        self.lifecycle = Lifecycle::Removed;
        let addr = me.addr;
        let cause = RemovedCause::NameTaken { addr, instance };
        self.tell(me.clone(), EventKind::SelfRemoved { cause }, now);
        self.tell_apps_gone(&me, AppDownCause::MemberReplaced { instance }, now);
        self.stop(Stop::NameFree);
    }

    /// Whether the other one still has the name.
    pub(super) fn ask_holder_again(&mut self, Holder { addr, instance }: Holder, now: Time) {
        self.open_stream(addr, Purpose::Holder { addr, instance }, now);
    }

    /// It does not, or is another life by now: the name is free.
    pub(super) fn on_holder_gone(&mut self, now: Time) {
        match self.claim {
            Claim::Asked => {
                self.claim = Claim::Own;
                self.try_seeds_again(now);
            }
            Claim::Lost(_) => {
                self.claim = Claim::Open;
                self.stop(Stop::NameFree);
            }
            Claim::Open | Claim::Own => {}
        }
    }

    /// A seed that closes the stream when it is asked for a name is of a release that cannot tell.
    /// Who lost its name goes on to ask: among three of one name each would take it from the next.
    pub(super) fn on_name_untold(&mut self, seed: &str, now: Time) {
        if self.should_ping_again {
            return self.on_seed_tried(seed, Err(SeedError::Earlier), now);
        }
        if self.claim == Claim::Open {
            self.claim = Claim::Own;
        }
        self.try_seed_anew(seed, now);
    }
}
