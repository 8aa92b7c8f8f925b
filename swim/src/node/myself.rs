//! This node's own record: its tags, its refutations, and conflicts over its name.

use std::net::SocketAddr;
use std::sync::Arc;

use super::{Lifecycle, Node, Timer};
use crate::agreement::{Replica, VoterId};
use crate::event::EventKind;
use crate::members::{Incarnation, Instance, NameHash, Rank, Statement, Status, TagError, Tags};
use crate::time::Time;
use crate::wire::Message;

/// A newer instance with this node's name, which is being pinged.
#[derive(Clone, Debug)]
pub(super) struct Namesake {
    addr: SocketAddr,
    instance: Instance,
    seq: u32,
    tries: u32,
}

/// The number of unanswered pings after which a namesake counts as gone.
const NAMESAKE_TRIES: u32 = 3;

/// The largest random step, in microseconds, by which a new instance exceeds the one that it
/// supersedes.
const LIFE_STEP_US: usize = 1_000_000;

/// The same limit when superseding this node's own instance. It is small, so as not to overtake a
/// process that has taken the name in the meantime.
const OWN_LIFE_STEP_US: usize = 1_000;

impl Node {
    /// Sets a tag. On error, nothing changes.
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
    /// node.set_tag("zone", "b", now)?;
    /// drain(&mut node);
    /// assert_eq!(node.me().tags.value("zone"), Some("b"));
    /// assert!(node.remove_tag("zone", now));
    /// drain(&mut node);
    /// node.set_tags(Tags::new([("role", "db")])?, now);
    /// assert_eq!(node.me().tags.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_tag(&mut self, key: &str, value: &str, now: Time) -> Result<(), TagError> {
        let tags = self.me.tags.with(key, value)?;
        self.set_tags(tags, now);
        Ok(())
    }

    /// Removes a tag, and returns whether it existed. See the example of [`Node::set_tag`].
    pub fn remove_tag(&mut self, key: &str, now: Time) -> bool {
        let present = self.me.tags.value(key).is_some();
        self.set_tags(self.me.tags.without(key), now);
        present
    }

    /// Replaces all tags. Has no effect once the node is leaving. See the example of
    /// [`Node::set_tag`].
    pub fn set_tags(&mut self, tags: Tags, now: Time) {
        self.enter(now);
        let stays = match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => true,
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => false,
        };
        if !stays || self.me.tags == tags {
            return;
        }
        self.me.tags = tags;
        self.publish(self.me.incarnation.next(), now);
        let me = self.me();
        self.tell(me, EventKind::Updated, now);
    }

    /// Handles an update about a member with this node's name.
    pub(super) fn on_word_about_me(&mut self, rank: Rank, addr: Option<SocketAddr>, now: Time) {
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => {}
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => return,
        }
        if rank.is_implausible(Some((self.me.instance, self.me.incarnation))) {
            // No member that knows this node accepts that, so it needs no refutation.
            self.stats.dropped.absurd += 1;
            return;
        }
        let is_last = self.me.instance.next() == self.me.instance;
        let twin =
            rank.instance == self.me.instance && addr.is_some_and(|addr| addr > self.me.addr);
        if rank.instance > self.me.instance {
            self.on_newer_namesake(rank, addr, now);
        } else if twin && !is_last {
            // Two processes started at the same instant, and the other's record outranks ours.
            self.begin_life_after(rank.instance, now);
        } else if twin && rank.incarnation >= self.me.incarnation {
            // This is the last possible instance. No clock reaches it, so it is not another
            // member's.
            self.publish(rank.incarnation.next(), now);
        } else if rank.instance == self.me.instance {
            self.on_word_about_this_life(rank, now);
        }
    }

    fn on_word_about_this_life(&mut self, rank: Rank, now: Time) {
        match rank.status {
            // This node has not left, so the claim is mistaken or forged.
            Status::Left if rank.incarnation >= self.me.incarnation => {
                self.stats.refutations += 1;
                self.publish(rank.incarnation.next(), now);
            }
            Status::Suspect | Status::Unreachable if rank.incarnation >= self.me.incarnation => {
                // Only a member itself may raise its incarnation (SWIM section 4.2). Having to
                // refute worsens its local health (Lifeguard section IV-A).
                self.stats.refutations += 1;
                self.doubt_self(1);
                self.publish(rank.incarnation.next(), now);
            }
            Status::Alive if rank.incarnation > self.me.incarnation => {
                self.publish(rank.incarnation.next(), now);
            }
            Status::Alive | Status::Suspect | Status::Unreachable | Status::Left => {}
        }
    }

    /// Handles a newer instance with this node's name. At this node's address, it is an earlier run
    /// whose clock was ahead, and is superseded. Otherwise it is pinged, even while joining: an
    /// answer proves that it is alive, whichever of the two started first.
    fn on_newer_namesake(&mut self, rank: Rank, addr: Option<SocketAddr>, now: Time) {
        if addr == Some(self.me.addr) {
            return self.begin_life_after(rank.instance, now);
        }
        if rank.status == Status::Left {
            // While this instance is a member, no later one can have been, so the claim is false.
            if !self
                .replica
                .succeeds_a_member(self.me.name.as_str(), self.me.instance)
            {
                self.begin_life_after(rank.instance, now);
            }
            return;
        }
        // It cannot be pinged without an address. Its record arrives with the next pull.
        let Some(addr) = addr else { return };
        if self
            .namesake
            .as_ref()
            .is_some_and(|known| known.instance >= rank.instance)
        {
            return;
        }
        let seq = self.next_seq();
        self.namesake = Some(Namesake {
            addr,
            instance: rank.instance,
            seq,
            tries: 0,
        });
        self.ask_namesake(now);
    }

    fn ask_namesake(&mut self, now: Time) {
        let Some(namesake) = &mut self.namesake else {
            return;
        };
        namesake.tries += 1;
        let message = Message::Ping {
            seq: namesake.seq,
            target: namesake.instance,
        };
        let to = (NameHash::of(self.me.name.as_str()), namesake.addr);
        self.send_plain(to, message);
        let timeout = self.health.stretch(self.config.probe_timeout_max);
        self.set_timer(Timer::Namesake, now + timeout);
    }

    pub(super) fn on_namesake_timeout(&mut self, now: Time) {
        if let Some(holder) = self.holder() {
            return self.ask_holder_again(holder, now);
        }
        match &self.namesake {
            Some(namesake) if namesake.tries < NAMESAKE_TRIES => self.ask_namesake(now),
            Some(namesake) => {
                let instance = namesake.instance;
                self.namesake = None;
                self.begin_life_after(instance, now);
            }
            None => {}
        }
    }

    /// If this ack is from the namesake, gives up the name and returns true.
    pub(super) fn on_namesake_answer(&mut self, seq: u32, instance: Instance, now: Time) -> bool {
        let answers = |namesake: &Namesake| namesake.seq == seq && namesake.instance == instance;
        let Some(Namesake { addr, instance, .. }) = self.namesake.take_if(|known| answers(known))
        else {
            return false;
        };
        self.give_way(addr, instance, now);
        true
    }

    /// If this answer shows that the namesake is no longer at its address, supersedes it and
    /// returns true.
    pub(super) fn on_namesake_gone(&mut self, seq: u32, now: Time) -> bool {
        let Some(namesake) = self.namesake.take_if(|known| known.seq == seq) else {
            return false;
        };
        self.timers.cancel(&Timer::Namesake);
        self.begin_life_after(namesake.instance, now);
        true
    }

    /// Starts a new instance that supersedes `instance`. The step is random, so that two nodes that
    /// supersede the same instance do not pick the same number.
    pub(super) fn begin_life_after(&mut self, instance: Instance, now: Time) {
        if instance.next() <= self.me.instance {
            return;
        }
        let step = match instance == self.me.instance {
            true => self.rng.below(OWN_LIFE_STEP_US),
            false => self.rng.below(LIFE_STEP_US).max(OWN_LIFE_STEP_US),
        };
        self.me.instance = instance.next().later_by(step as u64);
        let life = self.me.instance;
        self.calls_do(|calls, cx| calls.handle_new_instance(life, cx.now));
        self.ledgers_do(|ledgers, cx| ledgers.handle_new_instance(cx));
        self.publish(Some(Incarnation::default()), now);
        let me = self.me();
        self.tell(me, EventKind::Updated, now);
    }

    /// Publishes that this node can no longer vote, unless it is leaving or has stopped.
    pub(super) fn vote_no_more(&mut self, now: Time) {
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => {
                self.me.voter = VoterId::NEVER;
                self.publish_urgently(now);
            }
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => {}
        }
    }

    /// Publishes a change that all members must receive before a leave message replaces it.
    pub(super) fn publish_urgently(&mut self, now: Time) {
        self.published = Some(now);
        self.publish(self.me.incarnation.next(), now);
        let name = self.me.name.clone();
        self.gossip_urgently(&name, now);
    }

    /// When the last urgent change has probably reached everyone: after a few hops, and one more
    /// gossip interval in case of loss.
    pub(super) fn known_at(&self) -> Option<Time> {
        let published = self.published;
        published.map(|at| at + 2 * self.config.gossip_interval)
    }

    /// Publishes this node's current record. `None` means that the incarnations are exhausted, and
    /// starts a new instance.
    pub(super) fn publish(&mut self, incarnation: Option<Incarnation>, now: Time) {
        let before = self.me();
        match incarnation {
            Some(incarnation) => self.me.incarnation = incarnation,
            // Both counters are exhausted, so there is no newer version.
            None if self.me.instance.next() == self.me.instance => {}
            None => {
                self.me.instance = self.me.instance.next();
                self.me.incarnation = Incarnation::default();
            }
        }
        let held = self.table.get(self.me.name.as_str());
        let is_new_life = held.is_some_and(|me| me.statement.record.instance != self.me.instance);
        self.table.set_me(
            Statement {
                record: Arc::new(self.me.clone()),
                status: Status::Alive,
            },
            now,
        );
        self.tell_own_apps(&before, now);
        let name = self.me.name.clone();
        self.gossip_member(&name, now);
        if is_new_life {
            self.ask_replica(Replica::on_new_instance);
        }
    }
}
