//! Probing: which member to ping when, and what happens if it does not answer.

use std::net::SocketAddr;
use std::time::Duration;

use super::outputs::Outgoing;
use super::streams::Purpose as StreamPurpose;
use super::{Lifecycle, Node, Timer};
use crate::agreement::{Finding, Quorum, Replica};
use crate::config::Tell;
use crate::detector::{Answer, Purpose, Round, RoundTrip, Stage, StreamProbe};
use crate::event::Silence;
use crate::members::{Instance, Name, NameHash, Status};
use crate::time::Time;
use crate::wire::{Message, Outlook, RelayTarget};

/// How often a voter without a quorum looks for the other voters. The interval is short because
/// nothing is decided until they meet, and there are few of them.
const MISSES: Duration = Duration::from_secs(1);

/// About this many non-voting members also look for the voters in each such interval.
const SEEKERS: u32 = 8;

/// The interval between pings to a member whose host refuses them.
const INSISTS: Duration = Duration::from_millis(100);

impl Node {
    /// Probes a random member, once per period.
    pub(super) fn on_tick(&mut self, now: Time) {
        self.agree(Replica::check_voter_presence);
        let mut interval = self.config.period;
        if self.config.parts.stretch_period {
            interval = self.health.stretch(interval);
        }
        let next = now + self.rng.around(interval);
        self.set_timer(Timer::Tick, next);
        if self.lifecycle == Lifecycle::Leaving {
            return;
        }
        if let Some(target) = self.table.next_present(&mut self.rng) {
            self.probe(&target, Purpose::Watch, now);
        }
    }

    /// Starts a probe round for a member, unless one is running.
    pub(super) fn probe(&mut self, target: &Name, purpose: Purpose, now: Time) {
        self.begin_round(target, purpose, None, now);
    }

    /// Starts a probe round for a member, unless one is running. With `ring`, the ping is a beat.
    pub(super) fn begin_round(
        &mut self,
        target: &Name,
        purpose: Purpose,
        ring: Option<u8>,
        now: Time,
    ) {
        if *target == self.me.name || self.probes.runs_for(target) {
            return;
        }
        let Some(member) = self.table.get(target.as_str()) else {
            return;
        };
        let record = &member.statement.record;
        let mut round = Round::new(target, record.instance, record.addr, purpose, now);
        round.ring = ring;
        round.ended = self.has_ended(target, record.instance, now);
        let timeout = self
            .health
            .stretch(self.round_trip_of(target).timeout(&self.config));
        let seq = self.next_seq();
        if !self.probes.start(seq, round) {
            self.stats.dropped.busy += 1;
            return;
        }
        self.on_asked(target.as_str(), now);
        match ring {
            Some(ring) => self.beat(target, ring, seq),
            None => self.ping(target, seq),
        }
        self.set_timer(Timer::Round(seq), now + timeout);
    }

    /// The round-trip estimate for a member.
    pub(super) fn round_trip_of(&self, name: &Name) -> RoundTrip {
        self.table.round_trip_of(name.as_str(), &self.config)
    }

    /// Sends a ping, which also notifies the target if it is suspected (Lifeguard's buddy system,
    /// section IV-C).
    pub(super) fn ping(&mut self, target: &Name, seq: u32) {
        let Some(member) = self.table.get(target.as_str()) else {
            return;
        };
        let record = &member.statement.record;
        self.ping_life(target, record.addr, record.instance, seq);
    }

    /// Sends a ping to a specific instance.
    pub(super) fn ping_life(
        &mut self,
        target: &Name,
        to: SocketAddr,
        instance: Instance,
        seq: u32,
    ) {
        let message = Message::Ping {
            seq,
            target: instance,
        };
        self.send_to_life(target, to, instance, message);
    }

    /// Sends a message to a specific instance, preceded by any update about it that it must know.
    pub(super) fn send_to_life(
        &mut self,
        target: &Name,
        to: SocketAddr,
        instance: Instance,
        message: Message,
    ) {
        let held = self.table.get(target.as_str());
        let held = held.map(|member| &member.statement.record);
        let told = self.config.parts.tell_suspects != Tell::Nothing;
        let first = held
            .filter(|record| told && record.instance == instance)
            .and_then(|record| self.word_for(target.as_str(), instance, record.incarnation));
        self.send(Outgoing {
            receiver: NameHash::of(target.as_str()),
            to,
            message,
            first,
        });
    }

    pub(super) fn on_round_timeout(&mut self, seq: u32, now: Time) {
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        // Witness rounds are not extended: the coordinator waits no longer than a normal round.
        let watches = matches!(round.purpose, Purpose::Watch);
        if watches && round.stage != Stage::Direct && round.should_ping_again(now) {
            let (target, addr, instance) = (round.target.clone(), round.addr, round.instance);
            self.ping_life(&target, addr, instance, seq);
            return self.set_timer(Timer::Round(seq), now + INSISTS);
        }
        // The host itself reports that the process is gone, so relays could add nothing.
        let refused = round.stream == StreamProbe::Refused && round.ended;
        match (round.purpose, round.stage) {
            (Purpose::Reconnect, _) => self.end_round(seq),
            (Purpose::Watch, Stage::Direct) if !refused => self.widen_round(seq, now),
            // A firewall may have refused the stream. Datagrams then get through, or are refused
            // too.
            (Purpose::Witness { .. }, Stage::Direct) => self.ping_as_witness_again(seq, now),
            (Purpose::Watch | Purpose::Witness { .. }, _) => {
                self.on_round_failed(seq, None, now);
            }
        }
    }

    /// The direct ping timed out. Continues the round with indirect probes and a stream probe in
    /// parallel.
    pub(super) fn widen_round(&mut self, seq: u32, now: Time) {
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        let target = round.target.clone();
        let Some(member) = self.table.get(target.as_str()) else {
            return self.end_round(seq);
        };
        let record = &member.statement.record;
        let (addr, instance) = (record.addr, record.instance);
        let patience = self.round_trip_of(&target).patience(&self.config);
        let patience = self.health.stretch(patience);
        // An isolated node would get no answer from relays either.
        let count = if self.is_isolated() {
            0
        } else {
            self.config.indirect_probes
        };
        let relays = self.table.random_present(count, &mut self.rng, |other| {
            other.statement.status == Status::Alive && other.statement.record.name != target
        });
        let patience_ms = u16::try_from(patience.as_millis()).unwrap_or(u16::MAX);
        let name = NameHash::of(target.as_str());
        for relay in &relays {
            let relay = self
                .table
                .get(relay.as_str())
                .expect("relays were drawn from the table");
            let relay = &relay.statement.record;
            let to = (NameHash::of(relay.name.as_str()), relay.addr);
            let target = RelayTarget {
                patience_ms,
                addr,
                instance,
                name,
            };
            self.send_plain(to, Message::PingRequest { seq, target });
        }
        self.probes.widen(seq, relays);
        self.stream_beside(seq, now);
        self.set_timer(Timer::Round(seq), now + patience);
    }

    /// Starts the stream probe of a round, unless it has been tried.
    pub(super) fn stream_beside(&mut self, seq: u32, now: Time) {
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        if round.stream != StreamProbe::Untried {
            return;
        }
        let (addr, purpose) = (round.addr, StreamPurpose::Probe { seq });
        let opens =
            self.config.parts.stream_probe && self.open_stream(addr, purpose, now).is_some();
        self.probes.streamed(
            seq,
            if opens {
                StreamProbe::Pending
            } else {
                StreamProbe::Failed
            },
        );
    }

    /// Handles an ICMP port unreachable error for `at` (RFC 1122 section 3.2.2.1). Either the
    /// pinged process is gone, or a firewall is rejecting the traffic. A stream probe starts
    /// immediately. If that is refused too, and the process's links were closed, the round fails.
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
    /// // The program's socket returned "connection refused" for a datagram to this address.
    /// node.handle_refused("10.0.0.2:7946".parse()?, now);
    /// assert_eq!(node.stats().refusals, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_refused(&mut self, at: SocketAddr, now: Time) {
        self.enter(now);
        if !self.config.parts.refusals || !self.is_active() {
            return;
        }
        self.stats.refusals += 1;
        for seq in self.probes.refused_at(at) {
            let Some(round) = self.probes.get(seq) else {
                continue;
            };
            match (round.purpose, round.stream) {
                (Purpose::Reconnect, _) => self.end_round(seq),
                (Purpose::Watch | Purpose::Witness { .. }, StreamProbe::Untried) => {
                    self.stream_beside(seq, now);
                }
                (Purpose::Watch | Purpose::Witness { .. }, StreamProbe::Refused) if round.ended => {
                    self.on_round_failed(seq, None, now);
                }
                (
                    Purpose::Watch | Purpose::Witness { .. },
                    StreamProbe::Pending
                    | StreamProbe::Accepted
                    | StreamProbe::Refused
                    | StreamProbe::Failed,
                ) => {}
            }
        }
    }

    /// Reports that a datagram to `at` could not be sent, because this host has no route to its
    /// address family. This is no evidence against the member at that address.
    ///
    /// In this example, anna's host has only IPv4, bert listens on IPv6, and `sent` drains a node:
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
    /// # let mut bert = member("bert", "[2001:db8::2]:7946")?;
    /// # meet(&mut anna, &mut bert, now)?;
    /// let mut unsent = Vec::new();
    /// while now < Time::ZERO + std::time::Duration::from_secs(60) {
    ///     if let Some(to) = unsent.pop() {
    ///         anna.handle_no_way(to, now);
    ///     } else {
    ///         now = anna.poll_timeout().map_or(now, |deadline| deadline.at);
    ///         anna.handle_timeout(now);
    ///     }
    ///     while let Some(to) = anna.poll_transmit(&mut Vec::new()) {
    ///         unsent.push(to);
    ///     }
    ///     sent(&mut anna);
    /// }
    /// assert!(anna.accusers("bert").is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_no_way(&mut self, at: SocketAddr, now: Time) {
        self.enter(now);
        for seq in self.probes.at(at) {
            self.stats.probes_void += 1;
            self.end_round(seq);
        }
        self.relays.forget(at);
    }

    /// Records the progress of a round's stream probe.
    pub(super) fn on_stream_probe(&mut self, seq: u32, got: StreamProbe, now: Time) {
        if got == StreamProbe::Refused
            && let Some(round) = self.probes.get(seq)
        {
            let (name, instance) = (round.target.clone(), round.instance);
            self.on_process_refused(&name, instance, now);
        }
        match self.probes.streamed(seq, got) {
            Answer::Exhausted => self.on_round_failed(seq, None, now),
            Answer::Reached { .. } | Answer::Noted | Answer::Unknown => {}
        }
    }

    /// A round ended with an answer.
    pub(super) fn on_reached(&mut self, seq: u32, round: &Round, direct: bool, now: Time) {
        self.clear_round(seq);
        self.on_ended_answers(&round.target);
        self.stats.probes_answered += 1;
        self.health.improve();
        if let Purpose::Witness { asker } = round.purpose {
            let (target, instance) = (round.target.clone(), round.instance);
            self.report_probe(&target, instance, Finding::Reached, asker);
        }
        if direct {
            self.on_answered(round.target.as_str(), now);
        }
        // A witness measures from its first ping, so a member that was slow once gets more time.
        if direct && let Some(member) = self.table.get_mut(round.target.as_str()) {
            member.round_trip.sample(now.since(round.sent));
        }
    }

    /// The target answered the stream probe. If datagrams are blocked, the digest in this answer is
    /// the only way to notice changes.
    pub(super) fn on_stream_ack(&mut self, seq: u32, digest: u64, outlook: Outlook, now: Time) {
        let Some(round) = self.probes.end(seq) else {
            return;
        };
        self.on_reached(seq, &round, false, now);
        if let Some(member) = self.table.get(round.target.as_str()) {
            let addr = member.statement.record.addr;
            self.agree(|replica, cx| replica.on_outlook(outlook, round.target.as_str(), addr, cx));
            self.compare_digest(digest, outlook, addr, now);
        }
    }

    /// A round ended without an answer. `silence`, if given, overrides the round's own result.
    pub(super) fn on_round_failed(&mut self, seq: u32, silence: Option<Silence>, now: Time) {
        let Some(round) = self.probes.end(seq) else {
            return;
        };
        self.clear_round(seq);
        let silence_found = silence.unwrap_or_else(|| round.silence());
        match round.purpose {
            Purpose::Watch => {}
            Purpose::Reconnect => return,
            Purpose::Witness { asker } => {
                let (target, instance) = (round.target.clone(), round.instance);
                let finding = Finding::Unreached(silence_found);
                return self.report_probe(&target, instance, finding, asker);
            }
        }
        if silence_found != Silence::Refused && self.is_out_of_isolation(&round) {
            self.stats.probes_void += 1;
            return self.probe(&round.target, Purpose::Watch, now);
        }
        self.stats.probes_failed += 1;
        self.listen_after(&round, silence_found, now);
        // Relays that did not even nack worsen the local health (Lifeguard section IV-A). An
        // isolated node asked none, and counts all as silent.
        let silent = if self.is_isolated() {
            self.config.indirect_probes
        } else {
            round.silent_relays()
        };
        let silent = u8::try_from(silent).unwrap_or(u8::MAX);
        self.doubt_self(if round.stage == Stage::Direct {
            0
        } else {
            silent
        });
        self.accuse(&round.target, round.instance, silence_found, now);
    }

    /// Ends a round without a result.
    pub(super) fn end_round(&mut self, seq: u32) {
        self.probes.end(seq);
        self.clear_round(seq);
    }

    pub(super) fn clear_round(&mut self, seq: u32) {
        self.timers.cancel(&Timer::Round(seq));
        self.close_stream_of_round(seq);
    }

    /// Picks a lost member. Half of the time it is the most recent one, which may have restarted.
    fn random_lost(&mut self) -> Option<Name> {
        let last = self.config.parts.verdicts && self.rng.below(2) == 0;
        self.table.random_lost(last, &mut self.rng)
    }

    /// Contacts one lost member and one seed, at a constant low rate and forever (design: Healing).
    pub(super) fn on_reconnect(&mut self, now: Time) {
        let missed = self.missed_voters(now);
        let interval = match missed {
            None => self.config.reconnect_interval,
            Some(_) => self.pause_between_looks(),
        };
        let next = now + self.rng.around(interval);
        self.set_timer(Timer::Reconnect, next);
        if self.lifecycle == Lifecycle::Leaving {
            return;
        }
        let missed = missed.unwrap_or_default();
        let lost = match missed.is_empty() {
            true => self.random_lost().into_iter().collect(),
            false => {
                self.try_seeds_again(now);
                missed
            }
        };
        for lost in lost {
            self.probe(&lost, Purpose::Reconnect, now);
        }
        self.check_some_seed();
    }

    /// The voters that do not answer, or `None` unless the quorum is lost. The list may be empty
    /// because their failure is not detected yet; the caller checks again soon in any case.
    fn missed_voters(&self, now: Time) -> Option<Vec<Name>> {
        let cx = self.around(now);
        if self.replica.quorum(&cx) != Quorum::Lost {
            return None;
        }
        let others = self.replica.peer_voters(&cx);
        let missed = others.filter(|voter| !self.replica.is_present(voter, &cx));
        Some(missed.map(|voter| voter.name.clone()).collect())
    }

    /// The interval between searches for the voters. Non-voting members search too: restarted
    /// voters may know no other member, and their last decision may have made this node a voter.
    fn pause_between_looks(&self) -> Duration {
        if self.replica.votes() {
            return MISSES;
        }
        let present = u32::try_from(self.table.present()).unwrap_or(u32::MAX);
        let pause = MISSES.saturating_mul(present) / SEEKERS;
        pause.max(MISSES).min(self.config.reconnect_interval)
    }
}
