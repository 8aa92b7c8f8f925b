//! A node's outputs: datagrams, actions, events and one deadline.

use std::collections::VecDeque;
use std::net::SocketAddr;

use super::agreement::Answer;
use super::keys::KeyTicket;
use super::{Node, Timer};
use crate::agreement::{SaveTicket, Ticket, Write};
use crate::event::{Event, EventKind, MemberInfo};
use crate::limits;
use crate::members::{Instance, Member, Name, NameHash, Record, Statement, Status};
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::encryption::Keyring;
use crate::wire::{self, Header, Message, Update};

/// An operation that the caller must perform.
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
/// use muster_swim::Action;
///
/// node.join(&["bert.example:7946".to_owned()], now)?;
/// while let Some(action) = node.poll_action() {
///     if let Action::Resolve { seed } = action {
///         assert_eq!(seed, "bert.example:7946");
///     }
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Open a stream; answer with `handle_stream_connected` or `handle_stream_closed`.
    Connect {
        /// The ID of the new stream.
        stream: StreamId,
        /// The address to connect to.
        to: SocketAddr,
    },
    /// Write bytes to a stream, in order.
    Send {
        /// The stream.
        stream: StreamId,
        /// The bytes to write.
        bytes: Vec<u8>,
    },
    /// Flush, close and forget a stream, even if it is still connecting.
    Close {
        /// The stream.
        stream: StreamId,
    },
    /// Look up all addresses of a seed; answer with `handle_resolved`.
    Resolve {
        /// `host:port`.
        seed: String,
    },
    /// Apply these writes to storage atomically, durably and in ticket order; answer with
    /// `handle_saved`. After a failed save, no later one may be applied, because that would leave a
    /// gap.
    Save {
        /// The ticket for the answer.
        ticket: SaveTicket,
        /// The writes to apply.
        writes: Vec<Write>,
    },
    /// Durably replace the stored keyring; answer with `handle_keys_kept`.
    KeepKeys {
        /// The ticket for the answer.
        ticket: KeyTicket,
        /// The keyring to store.
        ring: Keyring,
    },
    /// A request has completed.
    Answered {
        /// The request's ticket.
        ticket: Ticket,
        /// Its result.
        answer: Answer,
    },
    /// The node has stopped, and produces no further output.
    Stopped(Stop),
}

/// Why a node stopped.
///
/// ```
/// use muster_swim::Stop;
///
/// fn needs_restart(stop: &Stop) -> bool {
///     matches!(stop, Stop::NameFree)
/// }
/// assert!(!needs_restart(&Stop::Left));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// It left, as requested.
    Left,
    /// Another live member has its name.
    NameTaken {
        /// That member's address.
        addr: SocketAddr,
        /// That member's instance.
        instance: Instance,
    },
    /// It lost its name, and the new holder no longer answers or has yet to be checked. The caller
    /// must create a new node from the stored state, and call [`Node::insist`] on it.
    NameFree,
}

/// When the node must be woken, and why. See the example of [`Node::poll_timeout`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// The time to call [`Node::handle_timeout`].
    pub at: Time,
    /// A label for logs and traces.
    pub reason: &'static str,
}

/// A queued datagram. It is encoded only when the caller takes it, so it carries the latest
/// updates.
#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    /// The intended receiver. With encryption, no other member can read it.
    pub(super) receiver: NameHash,
    pub(super) to: SocketAddr,
    pub(super) message: Message,
    /// An update that goes first, with its subject. Usually it is about the receiver.
    pub(super) first: Option<(Name, Vec<u8>)>,
}

impl Node {
    /// Replaces the contents of `buffer` with the next datagram, and returns its destination. See
    /// the example of [`Node::handle_datagram`].
    #[must_use]
    pub fn poll_transmit(&mut self, buffer: &mut Vec<u8>) -> Option<SocketAddr> {
        if self.holds_datagrams {
            return None;
        }
        loop {
            let outgoing = pop(&mut self.transmits)?;
            let header = Header {
                cluster: self.cluster_id,
                from: self.me.name.as_str(),
                instance: self.me.instance,
                incarnation: self.me.incarnation,
                digest: self.table.digest().total().to_le_bytes(),
                outlook: self.outlook(self.now),
            };
            wire::encode_head(&header, &outgoing.message, buffer);
            let said = outgoing.first.as_ref().and_then(|(subject, bytes)| {
                buffer.extend_from_slice(bytes);
                self.table.id(subject.as_str())
            });
            let limit = self.send_limit();
            let (me, table) = (&self.me.name, &self.table);
            let word = |id| word(me, table.member(id));
            let write = |update: &Update<_, _>, buffer: &mut Vec<u8>| {
                encode_fitting(update, me, buffer);
            };
            let room = match self.carries_gossip(&outgoing.message) {
                true => limits::PLAIN_DATAGRAM_BYTES,
                false => buffer.len(),
            };
            let filled = self.news.queue.fill(buffer, room, limit, said, word, write);
            let bare = filled == 0 && outgoing.first.is_none();
            if outgoing.message == Message::Gossip && bare {
                continue;
            }
            debug_assert!(
                buffer.len() <= limits::PLAIN_DATAGRAM_BYTES,
                "the datagram leaves room for encryption"
            );
            let from = self.me.name.as_str();
            self.seal.encrypt_datagram(from, outgoing.receiver, buffer);
            self.stats.datagrams_sent += 1;
            self.stats.bytes_sent += buffer.len() as u64;
            return Some(outgoing.to);
        }
    }

    /// Encodes a statement as an update: the full record if `whole`, otherwise only a claim.
    pub(super) fn said(&self, statement: &Statement, whole: bool) -> Vec<u8> {
        let me = &self.me.name;
        let update = if whole {
            Update::Record(&*statement.record)
        } else {
            claim(statement, me, &[])
        };
        let mut bytes = Vec::with_capacity(64);
        encode_fitting(&update, me, &mut bytes);
        bytes
    }

    /// The next action for the caller to perform. See the example of [`Action`].
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action> {
        pop(&mut self.actions)
    }

    /// The next event for local clients. See the example of [`Event`].
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        pop(&mut self.events)
    }

    /// The latest time at which to call `handle_timeout`. `None` once the node has stopped.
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
    /// let deadline = node.poll_timeout().expect("the node is running");
    /// // A real program waits until the deadline, or until input arrives.
    /// node.handle_timeout(deadline.at);
    /// drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Deadline> {
        let own = self.timers.first();
        let own = own.map(|(at, timer)| (at, timer.reason()));
        let of_replica = self.replica.poll_timeout();
        let (at, reason) = own
            .into_iter()
            .chain(of_replica)
            .min_by_key(|(at, _)| *at)?;
        Some(Deadline { at, reason })
    }

    /// Queues a datagram, or drops and counts it if the queue is full.
    pub(super) fn send(&mut self, outgoing: Outgoing) {
        if self.transmits.len() >= limits::TRANSMITS {
            self.stats.dropped.busy += 1;
            return;
        }
        self.transmits.push_back(outgoing);
    }

    /// Queues a message without a leading update.
    pub(super) fn send_plain(&mut self, (receiver, to): (NameHash, SocketAddr), message: Message) {
        self.send(Outgoing {
            receiver,
            to,
            message,
            first: None,
        });
    }

    pub(super) fn tell(&mut self, member: MemberInfo, kind: EventKind, now: Time) {
        self.events.push_back(Event {
            time: now,
            member,
            kind,
            view: self.replica.view(),
            epoch: self.replica.epoch(),
        });
    }

    /// Stops the node. Outputs that are already queued are still delivered.
    pub(super) fn stop(&mut self, stop: Stop) {
        self.fall_silent();
        self.actions.push_back(Action::Stopped(stop));
    }

    /// Ends all communication with other members.
    pub(super) fn fall_silent(&mut self) {
        self.timers.clear();
        self.holds_datagrams = false;
        self.fail_questions();
        self.agree(|replica, _| replica.end());
        self.unlink_all(self.now);
        for stream in self.streams.drain() {
            self.actions.push_back(Action::Close { stream });
        }
    }

    /// Sets a timer. An inactive node sets none, except to probe the holder of its name.
    pub(super) fn set_timer(&mut self, timer: Timer, at: Time) {
        let asks_holder = matches!(timer, Timer::Stream(_)) && self.lost_name();
        if self.is_active() || asks_holder {
            self.timers.set(timer, at);
        }
    }
}

/// Pops from a queue. An empty queue releases the memory that a burst needed.
fn pop<T>(queue: &mut VecDeque<T>) -> Option<T> {
    let next = queue.pop_front();
    if next.is_none() && queue.capacity() > KEPT {
        *queue = VecDeque::new();
    }
    next
}

/// The capacity that an empty queue may keep.
const KEPT: usize = 16;

/// The update to gossip about a member: its record if it is alive, otherwise a claim. A suspicion
/// names the latest accuser, and the members whose probes were refused.
fn word<'a>(me: &'a Name, member: &'a Member) -> Update<&'a Record, &'a Name> {
    let statement = &member.statement;
    let suspicion = member.suspicion.as_ref();
    let accuser = suspicion.and_then(|suspicion| suspicion.accusers().last());
    match statement.status {
        Status::Alive => Update::Record(&statement.record),
        Status::Suspect => claim(statement, accuser.unwrap_or(me), member.refused()),
        Status::Unreachable | Status::Left => claim(statement, me, member.refused()),
    }
}

/// A member's status as an update, without its record.
fn claim<'a>(
    statement: &'a Statement,
    by: &'a Name,
    refused: &'a [Name],
) -> Update<&'a Record, &'a Name> {
    let record = &statement.record;
    Update::Claim {
        name: &record.name,
        instance: record.instance,
        incarnation: record.incarnation,
        status: statement.status,
        by,
        refused: refused.iter().collect(),
    }
}

/// Appends an update. A record that is too large for a datagram is announced by a claim, and
/// members that lack it pull it over a stream.
fn encode_fitting(update: &Update<&Record, &Name>, me: &Name, buffer: &mut Vec<u8>) {
    let before = buffer.len();
    wire::encode_update(update, buffer);
    if buffer.len() - before > limits::UPDATE_BYTES
        && let Update::Record(record) = update
    {
        buffer.truncate(before);
        let announced: Update<&Record, &Name> = Update::Claim {
            name: &record.name,
            instance: record.instance,
            incarnation: record.incarnation,
            status: Status::Alive,
            by: me,
            refused: Vec::new(),
        };
        wire::encode_update(&announced, buffer);
    }
}
