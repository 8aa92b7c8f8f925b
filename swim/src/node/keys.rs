//! Cluster keys: this node's keyring, and the distribution of key changes.
//!
//! One member changes the keyring and offers it to every present member on a stream. Each stores it
//! before it answers. A member that was away receives the keyring when it pulls, because it opens
//! the stream with a key that is still accepted but no longer primary. A member that missed a
//! change in any other way requests the keyring once others encrypt with a key that it lacks.

mod change;
mod lacking;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

pub use change::{KeyChange, KeyTicket};
pub use report::{KeyHolder, KeyRefusal, KeyReport};

use super::agreement::Answer;
use super::outputs::Action;
use super::streams::Purpose;
use super::{Node, SeedError, Timer};
use crate::agreement::Ticket;
use crate::limits;
use crate::members::{Name, Status};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::Frame;
use crate::wire::encryption::{HeldKeys, Key, KeyError, Keyring, Plaintext, WireKey};

/// An offer of this node's keyring to one member.
#[derive(Debug)]
pub(super) struct Offer {
    addr: SocketAddr,
    /// The member, if the offer is part of the current round.
    to: Option<Name>,
    /// The index in the keyring of the key that encrypts the stream. The peer has rejected the keys
    /// before it.
    pub(super) key: usize,
}

/// The key operations in progress.
#[derive(Debug, Default)]
pub(super) struct Keying {
    last: u64,
    /// The keyrings that the caller is storing, each with the next step.
    kept: BTreeMap<KeyTicket, (Keyring, Then)>,
    /// The current query of all members. Only one runs at a time.
    round: Option<Round>,
    /// No member is asked for a missing key before this time.
    patient_until: Time,
}

#[derive(Debug)]
enum Then {
    /// Offer the keyring to all other members.
    Offer,
    /// Answer the member that offered it.
    Answer(StreamId),
}

#[derive(Debug)]
struct Round {
    /// The request to answer at the end, or `None` if this node started the round itself.
    ticket: Option<Ticket>,
    change: KeyChange,
    /// The change to make next, unless this one is refused.
    next: Option<KeyChange>,
    waiting: BTreeSet<Name>,
    open: BTreeSet<Name>,
    heard: BTreeMap<Name, Option<HeldKeys>>,
}

impl Keying {
    /// Aborts all operations, and returns the ticket that is waiting for an answer.
    pub(super) fn end(&mut self) -> Option<Ticket> {
        self.kept.clear();
        self.round.take()?.ticket
    }
}

impl Node {
    /// Sets the keyring, or removes it. Call this at startup and when the key file changes.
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
    /// use muster_swim::{Key, Keyring, Plaintext};
    ///
    /// let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// node.set_keys(Some(ring.clone()), Plaintext::Refuse, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// assert_eq!(node.plaintext(), Plaintext::Refuse);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_keys(&mut self, keyring: Option<Keyring>, plaintext: Plaintext, now: Time) {
        self.enter(now);
        self.take_ring(keyring, plaintext, now);
    }

    /// This node's keyring. See the example of [`Node::set_keys`].
    pub fn keyring(&self) -> Option<&Keyring> {
        self.seal.keyring()
    }

    /// How this node treats unencrypted traffic. See the example of [`Node::set_keys`].
    pub fn plaintext(&self) -> Plaintext {
        self.seal.plaintext()
    }

    /// Changes the keys on all members that are present or in the view. Answered by
    /// [`Action::Answered`](super::Action) with an [`Answer::Keys`]. See the example of
    /// [`KeyReport`].
    pub fn change_keys(&mut self, change: KeyChange, now: Time) -> Ticket {
        self.enter(now);
        let ticket = self.replica.next_ticket();
        let refused = if self.seal.keyring().is_none() {
            Some(KeyRefusal::NoKeys)
        } else if self.keying.round.is_some() {
            Some(KeyRefusal::Busy)
        } else {
            // Reject an impossible change before contacting any member.
            self.changed_ring(&change, false, now)
                .err()
                .map(KeyRefusal::Key)
        };
        if let Some(refused) = refused {
            let holders = Vec::new();
            let refused = Some(refused);
            self.answer(ticket, Answer::Keys(KeyReport { holders, refused }));
            return ticket;
        }
        self.begin_round_of_keys(Some(ticket), change, None, now);
        ticket
    }

    fn begin_round_of_keys(
        &mut self,
        ticket: Option<Ticket>,
        change: KeyChange,
        next: Option<KeyChange>,
        now: Time,
    ) {
        self.keying.round = Some(Round {
            ticket,
            change,
            next,
            waiting: BTreeSet::new(),
            open: BTreeSet::new(),
            heard: BTreeMap::new(),
        });
        self.begin_offering(now);
    }

    /// Adopts an unknown primary key from a member that was away. The key is installed on all
    /// members before any of them encrypts with it, as if it had been added and activated here.
    fn adopt_key(&mut self, key: Key, now: Time) {
        if self.keying.round.is_none() {
            let then = KeyChange::Use(key.id());
            self.begin_round_of_keys(None, KeyChange::Add(key), Some(then), now);
        }
    }

    /// Reports whether the keyring of an [`Action::KeepKeys`] was stored.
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
    /// # use muster_swim::{Action, Key, KeyChange, Keyring, Plaintext};
    /// # let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// # node.set_keys(Some(ring), Plaintext::Refuse, now);
    /// # drain(&mut node);
    /// node.change_keys(KeyChange::Add(Key::new([2; 32])), now);
    /// let Some(Action::KeepKeys { ticket, ring }) = node.poll_action() else { panic!() };
    /// // A real program writes the keyring to its key file first.
    /// node.handle_keys_kept(ticket, true, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_keys_kept(&mut self, ticket: KeyTicket, done: bool, now: Time) {
        self.enter(now);
        let Some((ring, then)) = self.keying.kept.remove(&ticket) else {
            return;
        };
        let outranks = |held: &Keyring| ring.outranks(held);
        let is_news = done && self.seal.keyring().is_some_and(outranks);
        if is_news {
            self.take_ring(Some(ring), self.seal.plaintext(), now);
        }
        match then {
            Then::Answer(stream) => {
                self.say_keys(stream);
                self.look_again(now);
            }
            Then::Offer if done => self.begin_offering(now),
            Then::Offer => self.end_round_of_keys(Some(KeyRefusal::NotKept), now),
        }
    }

    fn take_ring(&mut self, ring: Option<Keyring>, plaintext: Plaintext, now: Time) {
        if ring.is_some() && self.seal.keyring().is_none() {
            // A replayed ack must not match a ping of this instance.
            self.last_seq = self.seal.draw();
        }
        self.seal.set(ring, plaintext);
        self.seal.expire(now);
        self.arm_keys();
    }

    fn arm_keys(&mut self) {
        match self.seal.keyring().and_then(Keyring::next_expiry) {
            Some(at) => self.set_timer(Timer::Keys, at),
            None => {
                self.timers.cancel(&Timer::Keys);
            }
        }
    }

    /// The grace period of a removed key has expired.
    pub(super) fn on_keys_timeout(&mut self, now: Time) {
        if self.seal.expire(now)
            && let Some(ring) = self.seal.keyring().cloned()
        {
            let ticket = self.next_key_ticket();
            self.actions.push_back(Action::KeepKeys { ticket, ring });
        }
        self.arm_keys();
    }

    fn next_key_ticket(&mut self) -> KeyTicket {
        self.keying.last += 1;
        KeyTicket(self.keying.last)
    }

    fn keep(&mut self, ring: Keyring, then: Then) {
        let ticket = self.next_key_ticket();
        self.keying.kept.insert(ticket, (ring.clone(), then));
        self.actions.push_back(Action::KeepKeys { ticket, ring });
    }

    /// The keyring after `change`, or `None` if it needs no change. `is_lacked` means that a member
    /// answered without the change, because its keyring has diverged at the same generation.
    fn changed_ring(
        &self,
        change: &KeyChange,
        is_lacked: bool,
        now: Time,
    ) -> Result<Option<Keyring>, KeyError> {
        let Some(ring) = self.seal.keyring() else {
            return Ok(None);
        };
        match change {
            KeyChange::Look => Ok(None),
            KeyChange::Add(key) if ring.keeps(key.id()) => Ok(is_lacked.then(|| ring.renewed())),
            KeyChange::Add(key) => ring.with(key.clone()).map(Some),
            KeyChange::Spread(id) if ring.keeps(*id) => Ok(is_lacked.then(|| ring.renewed())),
            KeyChange::Spread(id) => Err(KeyError::Unknown(*id)),
            KeyChange::Use(id) if ring.primary() == *id => Ok(is_lacked.then(|| ring.renewed())),
            KeyChange::Use(id) => ring.with_primary(*id).map(Some),
            KeyChange::Remove { id, grace, .. } => {
                let until = (!grace.is_zero()).then(|| now + *grace);
                ring.without(*id, until).map(Some)
            }
        }
    }

    /// Offers the keyring to all present members, and asks which keys they have. Unreachable
    /// members that are still in the view are included, because they may be running with their old
    /// key.
    fn begin_offering(&mut self, now: Time) {
        let others = self.table.iter().filter(|member| {
            let record = &member.statement.record;
            let present = match member.statement.status {
                Status::Alive | Status::Suspect => true,
                Status::Unreachable => self
                    .replica
                    .succeeds_a_member(record.name.as_str(), record.instance),
                Status::Left => false,
            };
            present && record.name != self.me.name
        });
        let waiting = others.map(|member| member.statement.record.name.clone());
        let waiting = waiting.collect();
        let Some(round) = &mut self.keying.round else {
            return;
        };
        round.waiting = waiting;
        round.heard.clear();
        self.go_on_offering(now);
    }

    fn go_on_offering(&mut self, now: Time) {
        loop {
            let Some(round) = &mut self.keying.round else {
                return;
            };
            if round.open.len() >= limits::KEY_STREAMS {
                return;
            }
            let Some(name) = round.waiting.pop_first() else {
                break;
            };
            let member = self.table.get(name.as_str());
            let Some(to) = member.map(|member| member.statement.record.addr) else {
                continue;
            };
            let offer = Offer {
                addr: to,
                to: Some(name.clone()),
                key: 0,
            };
            let stream = self.open_stream(to, Purpose::Keys(offer), now);
            let Some(round) = &mut self.keying.round else {
                return;
            };
            match stream {
                Some(_) => drop(round.open.insert(name)),
                None => drop(round.heard.insert(name, None)),
            }
        }
        let done = |round: &Round| round.open.is_empty() && round.waiting.is_empty();
        if self.keying.round.as_ref().is_some_and(done) {
            self.on_round_heard(now);
        }
    }

    /// The peer rejected the key of a stream, so one of the two missed a key change. Offers the
    /// keyring under the next older key, after which both have the newer keyring.
    pub(super) fn on_key_unread(&mut self, stream: StreamId, now: Time) {
        let next = match self.streams.purpose_mut(stream) {
            Some(Purpose::Pull(pull)) => {
                pull.refused = Some(SeedError::OtherKey);
                Offer {
                    addr: pull.addr,
                    to: None,
                    key: 1,
                }
            }
            Some(Purpose::Keys(offer)) => Offer {
                addr: offer.addr,
                to: offer.to.take(),
                key: offer.key + 1,
            },
            _ => return,
        };
        let (to, addr) = (next.to.clone(), next.addr);
        let ring = self.seal.keyring();
        let has_older = ring.is_some_and(|ring| ring.keys().count() > next.key);
        let asks_again = has_older && self.open_stream(addr, Purpose::Keys(next), now).is_some();
        if !asks_again && let Some(Purpose::Keys(offer)) = self.streams.purpose_mut(stream) {
            offer.to = to;
        }
    }

    /// Resumes a round that was waiting for another member's change to be stored.
    fn look_again(&mut self, now: Time) {
        let round = self.keying.round.as_ref();
        let is_heard = round.is_some_and(|round| round.open.is_empty() && round.waiting.is_empty());
        if is_heard && self.keying.kept.is_empty() {
            self.begin_offering(now);
        }
    }

    /// All members have answered or timed out. Applies the change, or reports the result.
    fn on_round_heard(&mut self, now: Time) {
        if !self.keying.kept.is_empty() {
            // A newer keyring is being stored, and this change must be based on it.
            return;
        }
        let Some(round) = &self.keying.round else {
            return;
        };
        let (change, heard) = (round.change.clone(), &round.heard);
        let who = |is_meant: &dyn Fn(&HeldKeys) -> bool| -> Vec<Name> {
            let found = heard.iter();
            let found = found.filter(|(_, held)| held.as_ref().is_none_or(is_meant));
            found.map(|(name, _)| name.clone()).collect()
        };
        let is_lacked = |id| heard.values().flatten().any(|held| held.lacks(id));
        let (refused, is_lacked) = match &change {
            KeyChange::Look | KeyChange::Remove { force: true, .. } => (None, false),
            KeyChange::Add(key) => (None, is_lacked(key.id())),
            KeyChange::Spread(id) => (None, is_lacked(*id)),
            KeyChange::Use(id) => {
                let lacking = who(&|held| held.lacks(*id));
                let refused = (!lacking.is_empty()).then_some(KeyRefusal::Lacking(lacking));
                let is_unused = heard
                    .values()
                    .flatten()
                    .any(|held| !held.encrypts_with(*id));
                (refused, is_unused)
            }
            KeyChange::Remove { id, .. } => {
                let needing = who(&|held| held.encrypts_with(*id));
                let refused = (!needing.is_empty()).then_some(KeyRefusal::Needed(needing));
                (refused, false)
            }
        };
        if refused.is_some() {
            return self.end_round_of_keys(refused, now);
        }
        match self.changed_ring(&change, is_lacked, now) {
            Ok(Some(ring)) => {
                // The change is applied once. The next pass only distributes and verifies it.
                if let Some(round) = &mut self.keying.round {
                    round.change = KeyChange::Look;
                }
                self.keep(ring, Then::Offer);
            }
            Ok(None) => self.end_round_of_keys(None, now),
            Err(error) => self.end_round_of_keys(Some(error.into()), now),
        }
    }

    fn end_round_of_keys(&mut self, refused: Option<KeyRefusal>, now: Time) {
        let Some(mut round) = self.keying.round.take() else {
            return;
        };
        if let Some(next) = round.next.filter(|_| refused.is_none()) {
            return self.begin_round_of_keys(round.ticket, next, None, now);
        }
        let Some(ticket) = round.ticket else { return };
        round.heard.insert(self.me.name.clone(), self.held_keys());
        let holders = round.heard.into_iter();
        let holders = holders.map(|(name, held)| KeyHolder { name, held });
        let holders = holders.collect();
        self.answer(ticket, Answer::Keys(KeyReport { holders, refused }));
    }

    fn held_keys(&self) -> Option<HeldKeys> {
        self.seal.keyring().map(|ring| HeldKeys {
            generation: ring.generation(),
            ids: ring.infos().map(|info| info.id).collect(),
            plaintext: self.seal.plaintext(),
        })
    }

    fn keys_frame(&self, now: Time) -> Option<Frame> {
        let ring = self.seal.keyring()?;
        Some(Frame::Keys {
            cluster: self.cluster.clone(),
            generation: ring.generation(),
            keys: ring.to_wire(now),
        })
    }

    /// Sends the keyring, but only on an encrypted stream.
    fn tell_keys(&mut self, stream: StreamId, now: Time) {
        if self.streams.key(stream).is_some()
            && let Some(frame) = self.keys_frame(now)
        {
            self.send_frame(stream, &frame);
        }
    }

    /// Sends the keyring to a peer that opened a stream with a non-primary key, because it may have
    /// missed a change.
    pub(super) fn tell_keys_if_behind(&mut self, stream: StreamId, now: Time) {
        let primary = self.seal.keyring().map(Keyring::primary);
        if self
            .streams
            .key(stream)
            .is_some_and(|key| Some(key) != primary)
        {
            self.tell_keys(stream, now);
        }
    }

    /// The stream of an offer is ready for frames.
    pub(super) fn offer_keys(&mut self, stream: StreamId, now: Time) {
        if self.streams.key(stream).is_some() {
            self.tell_keys(stream, now);
        } else {
            // The keyring was removed in the meantime.
            self.end_stream(stream, StreamEnd::Closed, true, now);
        }
    }

    /// Handles a keyring that a peer offers.
    pub(super) fn on_keys(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        generation: u64,
        keys: &[WireKey],
        now: Time,
    ) {
        let ring = Keyring::from_wire(generation, keys, now).ok();
        let believable = |ours: &Keyring| {
            generation.saturating_sub(ours.generation()) <= limits::KEY_CHANGES_AHEAD
        };
        let ours = self.seal.keyring().filter(|ours| believable(ours));
        let (Some(ours), Some(ring)) = (ours, ring) else {
            self.stats.dropped.malformed += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        };
        if self.streams.key(stream).is_none() || *cluster != self.cluster {
            self.stats.dropped.unsealed += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        // A keyring that is being stored counts as accepted: no older one may be stored after it.
        let mut kept = self.keying.kept.values();
        let is_late = kept.any(|(kept, _)| !ring.outranks(kept));
        let (is_news, is_old) = (ring.outranks(ours) && !is_late, ours.outranks(&ring));
        let serves = matches!(self.streams.purpose(stream), Some(Purpose::Serve(_)));
        let unknown = ring.keys().next().filter(|key| !self.seal.has(key.id()));
        if let Some(key) = unknown.filter(|_| is_news && serves && self.table.present() > 1) {
            self.adopt_key(key.clone(), now);
            self.say_keys(stream);
        } else if is_news && self.keying.kept.len() < limits::KEY_STREAMS {
            self.keep(ring, Then::Answer(stream));
        } else {
            if is_old {
                self.tell_keys(stream, now);
            }
            self.say_keys(stream);
        }
    }

    /// Answers an offer with the IDs of this node's keys.
    fn say_keys(&mut self, stream: StreamId) {
        let serves = matches!(self.streams.purpose(stream), Some(Purpose::Serve(_)));
        if let Some(held) = self.held_keys().filter(|_| serves) {
            self.send_frame(stream, &Frame::KeysHeld(held));
        }
    }

    /// Records which keys a member has.
    pub(super) fn on_keys_held(&mut self, stream: StreamId, held: HeldKeys, now: Time) {
        if let (Some(Purpose::Keys(offer)), Some(round)) =
            (self.streams.purpose(stream), &mut self.keying.round)
        {
            round
                .heard
                .extend(offer.to.clone().map(|to| (to, Some(held))));
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// The stream of an offer has closed.
    pub(super) fn on_offer_over(&mut self, offer: Offer, now: Time) {
        if let (Some(round), Some(to)) = (&mut self.keying.round, offer.to) {
            round.open.remove(&to);
            round.heard.entry(to).or_insert(None);
            self.go_on_offering(now);
        }
    }
}
