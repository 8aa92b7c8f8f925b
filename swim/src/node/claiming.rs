//! A name belongs to the live member that answers under it. A joining node therefore first asks a
//! seed which member has its name, and then probes that member. Until then, it does not announce
//! itself.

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

/// The state of this node's claim to its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Claim {
    /// No seed has been asked yet.
    #[default]
    Open,
    /// The holder of the name is being probed.
    Asked,
    /// The name belongs to this node, as far as the others know.
    Own,
    /// This node had the name, but another member now answers under it.
    Lost(Holder),
}

/// The member that holds this node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) addr: SocketAddr,
    instance: Instance,
}

/// The interval between probes of the holder.
const ASKED: Duration = Duration::from_secs(10);

impl Node {
    /// Whether to ask a seed about the name before announcing this node to it.
    pub(super) fn asks_for_name(&self) -> bool {
        self.can_ask_for_name() && (self.claim != Claim::Own || self.looks_for_ways())
    }

    /// Whether this node supports the name check. It requires verdicts, and the first release lacks
    /// it.
    fn can_ask_for_name(&self) -> bool {
        self.config.parts.verdicts && self.config.protocol >= FrameKind::WhoHas.since()
    }

    pub(super) fn who_has_frame(&self) -> Frame<&Record> {
        Frame::WhoHas {
            cluster: self.cluster.clone(),
            name: self.me.name.clone(),
        }
    }

    /// Answers a joining node's name check. The answer also lists the voters.
    pub(super) fn on_who_has(&mut self, stream: StreamId, cluster: &Name, name: &Name, now: Time) {
        if *cluster != self.cluster {
            self.stats.dropped.cluster += 1;
            return self.send_frame(stream, &Frame::Refuse(Refusal::Cluster));
        }
        let frames = self.told_of(name, now);
        self.send_bytes(stream, frames);
    }

    /// Handles a seed's answer to the name check.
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
        // A record with this node's address belongs to one of its own earlier instances.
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

    /// Aborts a pull, because no seed may learn of this node until the name check is done.
    fn refuse_pull(&mut self, stream: StreamId, now: Time) {
        if let Some(pull) = self.pull_on(stream) {
            pull.refused = Some(SeedError::Unanswered);
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Probes the holder of the name with an ordinary stream probe, which does not reveal the
    /// sender.
    pub(super) fn ask_holder(&mut self, stream: StreamId, target: Instance) {
        let ping: Frame = Frame::Ping {
            cluster: self.cluster.clone(),
            target,
            seq: 0,
        };
        self.send_frame(stream, &ping);
    }

    /// Makes this node wait for its name, instead of stopping, while another member holds it. Call
    /// it on a node that replaces one that [lost its name](Node::lost_name).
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
    /// // The previous node ended with `Action::Stopped(Stop::NameFree)`.
    /// node.insist();
    /// node.join(&["bert.example:7946".to_owned()], now)?;
    /// assert!(node.waits_for_name(), "no seed has answered the name check yet");
    /// assert!(!node.lost_name(), "this instance never had the name");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn insist(&mut self) {
        self.should_ping_again = true;
    }

    /// Whether another member has taken this node's name, for example while this node was cut off.
    /// The node then only probes that member periodically, and stops with [`Stop::NameFree`] once
    /// it no longer answers.
    pub fn lost_name(&self) -> bool {
        self.holder().is_some()
    }

    /// Whether this node has [lost its name](Node::lost_name), or replaces such a node and does not
    /// know yet who holds the name. See the example of [`Node::insist`].
    pub fn waits_for_name(&self) -> bool {
        let joins = self.lifecycle == Lifecycle::Joining;
        self.lost_name() || self.should_ping_again && joins && self.claim != Claim::Own
    }

    /// Whether to ignore a message. A node that waits for its name still receives datagrams for its
    /// earlier instance. Any reaction would reveal a newer instance, and the current holder would
    /// give up the name.
    pub(super) fn hides_from(&self, message: &Message) -> bool {
        let is_for_this_life = matches!(
            message,
            Message::Ping { target, .. } | Message::Beat { target, .. }
                if *target == self.me.instance
        );
        self.waits_for_name() && !is_for_this_life
    }

    /// A ping for this exact instance shows that others already know it under its name.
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

    /// Gives up the name, because its holder has answered. A newcomer stops; a node that had the
    /// name waits for it.
    pub(super) fn give_way(&mut self, addr: SocketAddr, instance: Instance, now: Time) {
        let before = std::mem::replace(&mut self.claim, Claim::Lost(Holder { addr, instance }));
        if !matches!(before, Claim::Lost(_)) {
            self.lifecycle = Lifecycle::Removed;
            let (me, cause) = (self.me(), RemovedCause::NameTaken { addr, instance });
            self.tell(me.clone(), EventKind::SelfRemoved { cause }, now);
            // If this node has sent its leave message, its apps are already reported as down.
            if !is_over(me.state) {
                self.tell_apps_gone(&me, AppDownCause::MemberReplaced { instance }, now);
            }
        }
        // Without the name check, two waiting nodes would keep taking the name from each other.
        let waits = self.can_ask_for_name() && (before != Claim::Asked || self.should_ping_again);
        if !waits {
            self.claim = before;
            return self.stop(Stop::NameTaken { addr, instance });
        }
        self.fall_silent();
        self.timers.set(Timer::Namesake, now + ASKED);
    }

    /// Called when this instance can no longer be a member. If this node had its name and a newer
    /// instance has been admitted under it, that one must be probed first. The node then stops, to
    /// restart as a newcomer, and this returns true.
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

    /// Another process is using this instance number, so the machine was cloned. Stops, to restart
    /// as a newcomer and repeat the name check.
    pub(super) fn begin_as_newcomer(&mut self, now: Time) {
        let (me, instance) = (self.me(), self.me.instance);
        self.lifecycle = Lifecycle::Removed;
        let addr = me.addr;
        let cause = RemovedCause::NameTaken { addr, instance };
        self.tell(me.clone(), EventKind::SelfRemoved { cause }, now);
        self.tell_apps_gone(&me, AppDownCause::MemberReplaced { instance }, now);
        self.stop(Stop::NameFree);
    }

    /// Checks whether the holder is still alive.
    pub(super) fn ask_holder_again(&mut self, Holder { addr, instance }: Holder, now: Time) {
        self.open_stream(addr, Purpose::Holder { addr, instance }, now);
    }

    /// The holder did not answer, or has restarted, so the name is free.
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

    /// The seed closed the stream on the name check, so its release does not support it. A node
    /// that lost its name keeps asking: otherwise three nodes with one name would take it from each
    /// other in turn.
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
