//! Tracks the protocol version of each voter. During an upgrade, new messages are held back until
//! all voters support them.
//!
//! The first release does not support the version query, and closes the stream. So does a member
//! that is stopping or busy. A closed stream therefore counts only the second time, and the query
//! is repeated whenever that result holds something back.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::Node;
use super::agreement::Answer;
use super::streams::Purpose;
use crate::agreement::Ticket;
use crate::limits;
use crate::members::{Instance, Name};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::Frame;

/// The protocol version of the release that does not support the query.
const FIRST: u8 = 1;

/// A voter and its protocol version.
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
/// let speakers = node.speakers();
/// assert_eq!(speakers[0].name.as_str(), "anna");
/// assert_eq!(speakers[0].protocol, Some(node.protocol()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Speaker {
    /// The voter's name.
    pub name: Name,
    /// `None` if it has not answered.
    pub protocol: Option<u8>,
}

/// The known protocol versions, and the queries in progress.
#[derive(Debug, Default)]
pub(super) struct Releases {
    /// Each voter's instance and its version, which is fixed per instance. `None` if it did not
    /// answer.
    known: BTreeMap<Name, (Instance, Option<u8>)>,
    asked: BTreeSet<StreamId>,
    waiting: Vec<Ticket>,
}

impl Releases {
    /// Aborts all queries, and returns the tickets that are waiting for an answer.
    pub(super) fn end(&mut self) -> Vec<Ticket> {
        self.asked.clear();
        std::mem::take(&mut self.waiting)
    }
}

/// A version query to one instance.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    name: Name,
    instance: Instance,
    addr: SocketAddr,
    /// Whether it has closed such a stream before.
    closed_before: bool,
    /// Whether the query was sent.
    pub(super) spoke: bool,
}

/// Which voters to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ask {
    /// Those whose current instance has no known version.
    Unknown,
    /// Also those that are assumed to run the first release.
    Doubtful,
}

impl Node {
    /// The protocol version of each voter, as far as it is known. See the example of [`Speaker`].
    pub fn speakers(&self) -> Vec<Speaker> {
        let voters = self.voter_names().into_iter();
        let speakers = voters.map(|name| {
            let known = self.releases.known.get(&name);
            let known = known.and_then(|(_, protocol)| *protocol);
            let own = (name == self.me.name).then(|| self.protocol());
            Speaker {
                name,
                protocol: own.or(known),
            }
        });
        speakers.collect()
    }

    /// Whether the current instance of some voter has never been queried. See the example of
    /// [`Node::ask_protocols`].
    pub fn has_new_voters(&self) -> bool {
        self.voter_names().iter().any(|name| {
            let known = self.releases.known.get(name).map(|(life, _)| *life);
            let member = self.table.get(name.as_str());
            let life = member.map(|member| member.statement.record.instance);
            *name != self.me.name && life.is_some() && life != known
        })
    }

    /// Queries each voter's protocol version, once per instance. Answered by
    /// [`Action::Answered`](super::Action) with an [`Answer::Protocols`].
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
    /// use muster_swim::{Action, Answer};
    ///
    /// assert!(!node.has_new_voters(), "it votes alone");
    /// let ticket = node.ask_protocols(now);
    /// let answer = Answer::Protocols(node.speakers());
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ask_protocols(&mut self, now: Time) -> Ticket {
        self.enter(now);
        let ticket = self.replica.next_ticket();
        self.releases.waiting.push(ticket);
        self.ask_voters(Ask::Unknown, now);
        self.tell_protocols();
        ticket
    }

    /// A voter's protocol version, if it is known.
    pub(super) fn protocol_of(&self, name: &Name) -> Option<u8> {
        self.releases.known.get(name)?.1
    }

    /// Queries the voters' protocol versions, unless queries are in progress.
    pub(super) fn ask_voters(&mut self, whom: Ask, now: Time) {
        if !self.releases.asked.is_empty() {
            return;
        }
        let voters = self.voter_names();
        self.releases.known.retain(|name, _| voters.contains(name));
        for name in voters {
            let Some(member) = self.table.get(name.as_str()) else {
                continue;
            };
            let (addr, instance) = {
                let record = &member.statement.record;
                (record.addr, record.instance)
            };
            let known = self.releases.known.get(&name);
            let protocol =
                known.and_then(|(life, protocol)| protocol.filter(|_| *life == instance));
            let knows = protocol.is_some_and(|protocol| protocol != FIRST || whom == Ask::Unknown);
            if name == self.me.name || knows {
                continue;
            }
            let asked = Asked {
                name,
                instance,
                addr,
                spoke: false,
                closed_before: protocol == Some(FIRST),
            };
            self.ask_voter(asked, now);
        }
    }

    /// Opens the stream for a query. Returns false if no stream can be opened.
    fn ask_voter(&mut self, asked: Asked, now: Time) -> bool {
        let stream = self.open_stream(asked.addr, Purpose::Speaks(asked), now);
        self.releases.asked.extend(stream);
        stream.is_some()
    }

    fn voter_names(&self) -> BTreeSet<Name> {
        let roster = self.replica.roster();
        let voters = roster.map(|roster| roster.head.voters.voters.iter());
        let voters = voters.into_iter().flatten();
        voters.map(|voter| voter.name.clone()).collect()
    }

    pub(super) fn speaks_frame(&self) -> Frame {
        Frame::Speaks {
            cluster: self.cluster.clone(),
            protocol: self.protocol(),
        }
    }

    /// The newest protocol version that this node supports. See the example of [`Speaker`].
    pub fn protocol(&self) -> u8 {
        u8::try_from(self.config.protocol).unwrap_or(limits::PROTOCOL)
    }

    /// Records a voter's answer.
    pub(super) fn on_speaks(&mut self, asked: &Asked, protocol: u8) {
        let life = (asked.instance, Some(protocol));
        self.releases.known.insert(asked.name.clone(), life);
    }

    pub(super) fn on_speaker_over(
        &mut self,
        stream: StreamId,
        asked: &Asked,
        end: StreamEnd,
        now: Time,
    ) {
        self.releases.asked.remove(&stream);
        let known = self.releases.known.get(&asked.name);
        if known.is_none_or(|(life, protocol)| *life != asked.instance || protocol.is_none()) {
            let closed = asked.spoke && end == StreamEnd::Closed;
            let again = Asked {
                spoke: false,
                closed_before: true,
                ..asked.clone()
            };
            if closed && !asked.closed_before && self.ask_voter(again, now) {
                return;
            }
            let life = (asked.instance, closed.then_some(FIRST));
            self.releases.known.insert(asked.name.clone(), life);
        }
        self.tell_protocols();
        if self.releases.asked.is_empty() {
            self.name_ends(now);
        }
    }

    /// Answers all waiting requests once no query is in progress.
    fn tell_protocols(&mut self) {
        if !self.releases.asked.is_empty() {
            return;
        }
        let speakers = self.speakers();
        for ticket in std::mem::take(&mut self.releases.waiting) {
            self.answer(ticket, Answer::Protocols(speakers.clone()));
        }
    }
}
