//! Incoming datagrams. Each is decoded completely, then dispatched to an `on_<message>` method.

use std::net::SocketAddr;
use std::sync::Arc;

use super::outputs::Outgoing;
use super::{Node, Timer};
use crate::agreement::FORMS_BY_LIST;
use crate::config::Tell;
use crate::detector::{Answer, Purpose};
use crate::event::Silence;
use crate::members::{
    Apps, Incarnation, Instance, Name, NameHash, Rank, Record, Statement, Status, Tags,
};
use crate::time::Time;
use crate::wire::encryption::Origin;
use crate::wire::{self, CoordinatorMessage, Datagram, DropReason, Header, Message, Update};

impl Node {
    /// Handles a datagram from `from`. A datagram that is invalid or from another cluster is
    /// dropped, and counted in [`Stats::dropped`](crate::Stats).
    ///
    /// In this example, bert and anna know each other, and `sent` drains a node:
    ///
    /// ```
    /// # use muster_swim::{Action, Config, Identity, Instance, Memory, Name, Node, Tags, Time};
    /// # use muster_swim::VoterKey;
    /// # type Outcome<T> = Result<T, Box<dyn std::error::Error>>;
    /// # fn member(name: &str, addr: &str) -> Outcome<Node> {
    /// #     let identity = Identity {
    /// #         cluster: Name::new("example")?,
    /// #         name: Name::new(name)?,
    /// #         addr: addr.parse()?,
    /// #         instance: Instance(1),
    /// #         tags: Tags::default(),
    /// #     };
    /// #     let memory = Memory::volatile(VoterKey::from_seed(&[name.as_bytes()[0]; 32]));
    /// #     Ok(Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?)
    /// # }
    /// # /// Drains a node, and returns the bytes that it sends on its stream.
    /// # fn sent(node: &mut Node) -> Vec<u8> {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// #     let actions = std::iter::from_fn(|| node.poll_action());
    /// #     let sent = actions.filter_map(|action| match action {
    /// #         Action::Send { bytes, .. } => Some(bytes),
    /// #         _ => None,
    /// #     });
    /// #     sent.flatten().collect()
    /// # }
    /// # fn meet(anna: &mut Node, bert: &mut Node, now: Time) -> Outcome<()> {
    /// #     let seed = "anna.example:7946".to_owned();
    /// #     bert.join(&[seed.clone()], now)?;
    /// #     sent(bert);
    /// #     bert.handle_resolved(&seed, &[anna.me().addr], now);
    /// #     let Some(Action::Connect { stream, .. }) = bert.poll_action() else { panic!() };
    /// #     sent(bert);
    /// #     let theirs = anna.handle_stream_accepted(bert.me().addr, now).expect("room");
    /// #     sent(anna);
    /// #     bert.handle_stream_connected(stream, now);
    /// #     for _ in 0..3 {
    /// #         anna.handle_stream_data(theirs, &sent(bert), now);
    /// #         bert.handle_stream_data(stream, &sent(anna), now);
    /// #     }
    /// #     sent(bert);
    /// #     Ok(())
    /// # }
    /// # let mut now = Time::ZERO;
    /// # let mut anna = member("anna", "10.0.0.1:7946")?;
    /// # anna.handle_timeout(now);
    /// # sent(&mut anna);
    /// # let mut bert = member("bert", "10.0.0.2:7946")?;
    /// # meet(&mut anna, &mut bert, now)?;
    /// let mut datagram = Vec::new();
    /// while bert.poll_transmit(&mut datagram).is_none() {
    ///     now = bert.poll_timeout().expect("the node is running").at;
    ///     bert.handle_timeout(now);
    /// }
    /// sent(&mut bert);
    /// anna.handle_datagram(bert.me().addr, &datagram, now);
    /// sent(&mut anna);
    /// assert_eq!(anna.contacts()[0].heard, Some(now));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_datagram(&mut self, from: SocketAddr, datagram: &[u8], now: Time) {
        self.enter(now);
        if !self.is_active() {
            return;
        }
        let mut plain = std::mem::take(&mut self.opened);
        let me = NameHash::of(self.me.name.as_str());
        match self.seal.decrypt_datagram(me, datagram, &mut plain) {
            Ok(origin) => self.on_datagram(from, origin, &plain, datagram.len(), now),
            Err(reason) => {
                self.stats.dropped.count(reason);
                if reason == DropReason::Key {
                    self.on_unknown_key(from, now);
                }
            }
        }
        self.opened = plain;
    }

    /// Handles a decrypted datagram. `length` is its size on the wire.
    fn on_datagram(
        &mut self,
        from: SocketAddr,
        origin: Option<Origin>,
        plain: &[u8],
        length: usize,
        now: Time,
    ) {
        let Datagram {
            header,
            message,
            updates,
        } = match wire::decode(plain, self.cluster_id) {
            Ok(decoded) => decoded,
            Err(reason) => return self.stats.dropped.count(reason),
        };
        let is_newer = matches!(
            message,
            Message::Coordinator(CoordinatorMessage::Form { .. })
        );
        if is_newer && self.config.protocol < FORMS_BY_LIST {
            return self.stats.dropped.count(DropReason::Malformed);
        }
        let shown = Rank::new(header.instance, header.incarnation, Status::Alive);
        if shown.is_implausible(None) {
            // Before the replay check records it: an implausible instance must not lock out the
            // real one.
            self.stats.dropped.absurd += 1;
            return;
        }
        if header.from == self.me.name.as_str() && header.instance == self.me.instance {
            // Our own datagram: the address of a seed, or of a member that moved, leads here.
            self.stats.dropped.unexpected += 1;
            return;
        }
        if self.hides_from(&message) {
            self.stats.dropped.stale += 1;
            return;
        }
        if let Some(origin) = origin
            && let Err(reason) = self.hear(origin, &header)
        {
            return self.stats.dropped.count(reason);
        }
        self.stats.datagrams_received += 1;
        self.stats.bytes_received += length as u64;
        self.hear_somebody(now);
        let is_past = self.is_past(&header);
        if !is_past {
            self.on_heard(header.from, now);
        }
        let known = self.table.ids(updates.iter().map(Update::subject));
        for (update, known) in updates.into_iter().zip(known) {
            self.learn(update, known, &header, from, now);
        }
        let brings_view = matches!(
            message,
            Message::Coordinator(CoordinatorMessage::Cut { .. })
        );
        if !brings_view {
            self.heed_header(&header, is_past, from, now);
        }
        if !self.is_active() {
            return;
        }
        match message {
            Message::Ping { seq, target } => {
                self.on_ping(seq, target, Message::Ack { seq }, &header, from);
            }
            Message::Beat { seq, target, .. } if is_past => {
                self.on_ping(seq, target, Message::Ack { seq }, &header, from);
            }
            Message::Beat { seq, target, ring } => {
                let next_ms = self.appoint(ring, &header, now);
                let ack = Message::BeatAck { seq, next_ms };
                self.on_ping(seq, target, ack, &header, from);
            }
            Message::Ack { seq } => self.on_ack(seq, &header, now),
            Message::BeatAck { seq, next_ms } => {
                self.keep_appointment(seq, header.from, next_ms, now);
                self.on_ack(seq, &header, now);
            }
            Message::Nack { seq } => self.on_nack(seq, &header, now),
            Message::PingRequest { .. } if is_past => {}
            Message::PingRequest { seq, target } => {
                let asker = (NameHash::of(header.from), from);
                self.on_ping_request(seq, target, asker, now);
            }
            Message::Gossip => {}
            Message::Wrong { seq } => self.on_wrong(seq, &header, from, now),
            Message::Coordinator(message) if is_past && !is_message(&message) => {}
            Message::Coordinator(message) => {
                let tag = header.outlook.lineage;
                self.agree(|replica, cx| replica.on_message(message, header.from, tag, from, cx));
            }
        }
        if brings_view {
            // The header is handled last, so that the cut in this datagram is not requested again.
            self.heed_header(&header, is_past, from, now);
        }
    }

    /// Runs the replay check on an encrypted datagram. Older instances of this node's own name are
    /// accepted, because that is how they learn that the name is taken.
    fn hear(&mut self, origin: Origin, header: &Header<'_>) -> Result<(), DropReason> {
        let is_mine = header.from == self.me.name.as_str();
        let current = self.known_life(header).filter(|_| !is_mine);
        self.seal
            .hear(origin, header.from, header.instance, current)
    }

    /// The sender's instance in the member table, if that entry is plausible.
    fn known_life(&self, header: &Header<'_>) -> Option<Instance> {
        let held = &self.table.get(header.from)?.statement;
        let shown = (header.instance, header.incarnation);
        (!held.rank().is_implausible(Some(shown))).then_some(held.record.instance)
    }

    /// Whether a newer instance of the sender is known, which makes the header obsolete. Such a
    /// sender is still answered, and notified of the newer instance. Its acks are accepted, because
    /// they refer to one instance. So are its consensus messages: a leaving voter hands over its
    /// vote even if its next instance is already running.
    fn is_past(&self, header: &Header<'_>) -> bool {
        let known = self.known_life(header);
        known.is_some_and(|known| known > header.instance)
    }

    /// Acts on what the header reveals about the sender: its version, its view and its table
    /// digest.
    fn heed_header(&mut self, header: &Header<'_>, is_past: bool, from: SocketAddr, now: Time) {
        let rank = Rank::new(header.instance, header.incarnation, Status::Alive);
        if header.from == self.me.name.as_str() {
            return self.on_word_about_me(rank, Some(from), now);
        }
        if let Some(member) = self.table.get(header.from) {
            let held = &member.statement.record;
            let shown = (header.instance, header.incarnation);
            let newer = shown > (held.instance, held.incarnation);
            if member.statement.rank().is_implausible(Some(shown)) {
                let name = held.name.clone();
                self.unlearn(&name, from, now);
            } else if newer && self.config.parts.push_pull.is_none() {
                self.pull_news(self.listens_at(header, from), now);
            } else if header.instance != held.instance {
                self.stats.dropped.stale += 1;
            }
        }
        if is_past {
            return;
        }
        let at = self.listens_at(header, from);
        self.agree(|replica, cx| replica.on_outlook(header.outlook, header.from, at, cx));
        let digest = u64::from_le_bytes(header.digest);
        self.compare_digest(digest, header.outlook, from, now);
    }

    /// The address at which the sender accepts streams. This is its advertised address if the
    /// instance is the known one, and otherwise the source address, because a new instance may have
    /// moved.
    pub(super) fn listens_at(&self, header: &Header<'_>, from: SocketAddr) -> SocketAddr {
        let known = self
            .table
            .get(header.from)
            .map(|member| &member.statement.record);
        let same_life = known.filter(|record| record.instance == header.instance);
        same_life.map_or(from, |record| record.addr)
    }

    fn on_ping(
        &mut self,
        seq: u32,
        target: Instance,
        ack: Message,
        header: &Header<'_>,
        from: SocketAddr,
    ) {
        let message = if target == self.me.instance {
            self.on_known_by_name();
            ack
        } else {
            Message::Wrong { seq }
        };
        let told = self.config.parts.tell_suspects == Tell::Everything;
        let first = told
            .then(|| self.word_for(header.from, header.instance, header.incarnation))
            .flatten();
        self.send(Outgoing {
            receiver: NameHash::of(header.from),
            to: from,
            message,
            first,
        });
    }

    fn on_ack(&mut self, seq: u32, header: &Header<'_>, now: Time) {
        if let Some(relay) = self.relays.acked(seq, header.instance) {
            self.timers.cancel(&Timer::Relay(seq));
            let seq = relay.asker_seq;
            return self.send_plain(relay.asker, Message::Ack { seq });
        }
        if self.on_namesake_answer(seq, header.instance, now) {
            return;
        }
        self.on_goodbye_ack(seq, header.from, now);
        match self.probes.acked(seq, header.from, header.instance) {
            Answer::Reached { round, direct } => self.on_reached(seq, &round, direct, now),
            Answer::Exhausted | Answer::Noted | Answer::Unknown => {}
        }
    }

    fn on_nack(&mut self, seq: u32, header: &Header<'_>, now: Time) {
        match self.probes.nacked(seq, header.from) {
            Answer::Exhausted => self.on_round_failed(seq, None, now),
            Answer::Reached { .. } | Answer::Noted | Answer::Unknown => {}
        }
    }

    /// The pinged instance is no longer at its address.
    fn on_wrong(&mut self, seq: u32, header: &Header<'_>, from: SocketAddr, now: Time) {
        if self.on_namesake_gone(seq, now) {
            return;
        }
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        let watches = round.purpose == Purpose::Watch;
        if watches && round.target.as_str() == header.from {
            // It has restarted, and its new record supersedes the old instance.
            self.end_round(seq);
            self.pull_news(from, now);
        } else {
            self.on_round_failed(seq, Some(Silence::Replaced), now);
        }
    }

    /// Notifies a member that it once had a higher instance number, from a clock that was ahead.
    /// The member then moves past that number.
    pub(super) fn tell_later_life(&mut self, name: &Name, life: Instance) {
        let Some(member) = self.table.get(name.as_str()) else {
            return;
        };
        let held = &member.statement.record;
        let (to, receiver) = (held.addr, NameHash::of(name.as_str()));
        // Nothing else is known about that instance, and the member needs nothing else.
        let later = Record {
            instance: life,
            tags: Tags::default(),
            apps: Apps::default(),
            ..Record::clone(held)
        };
        let later = Statement {
            record: Arc::new(later),
            status: Status::Alive,
        };
        let told = self.said(&later, true);
        self.send(Outgoing {
            receiver,
            to,
            message: Message::Gossip,
            first: Some((name.clone(), told)),
        });
    }

    /// The update that `name` must receive about itself, if the table outranks the instance and
    /// incarnation that it claims.
    pub(super) fn word_for(
        &self,
        name: &str,
        instance: Instance,
        incarnation: Incarnation,
    ) -> Option<(Name, Vec<u8>)> {
        let statement = &self.table.get(name)?.statement;
        if statement.rank() <= Rank::new(instance, incarnation, Status::Alive) {
            return None;
        }
        let newer_life = statement.record.instance > instance;
        let name = statement.record.name.clone();
        Some((name, self.said(statement, newer_life)))
    }
}

fn is_message(message: &CoordinatorMessage) -> bool {
    matches!(message, CoordinatorMessage::Consensus { .. })
}
