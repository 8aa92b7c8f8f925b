//! Which protocol the voters speak. During an upgrade some are of an earlier release: what they
//! must understand is held back until all do.
//!
//! A member of the first release cannot be asked: it closes a stream on which it is. So does
//! one that is just stopping, or is busy. That is why a closed stream counts only the second time,
//! and is doubted again whenever it holds something back.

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

/// The protocol of the release that could not be asked for it.
const FIRST: u8 = 1;

/// A voter, and the protocol that it speaks.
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
    /// Who.
    pub name: Name,
    /// `None`: it did not answer.
    pub protocol: Option<u8>,
}

/// What is known of the voters.
#[derive(Debug, Default)]
pub(super) struct Releases {
    /// In which life each spoke what: that does not change. `None`: it did not answer.
    known: BTreeMap<Name, (Instance, Option<u8>)>,
    asked: BTreeSet<StreamId>,
    waiting: Vec<Ticket>,
}

impl Releases {
    /// Nobody is asked any more; gives who waits.
    pub(super) fn end(&mut self) -> Vec<Ticket> {
        self.asked.clear();
        std::mem::take(&mut self.waiting)
    }
}

/// The life that is asked.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    name: Name,
    instance: Instance,
    addr: SocketAddr,
    /// Whether it has closed such a stream before.
    closed_before: bool,
    /// Whether the question was sent.
    pub(super) spoke: bool,
}

/// Which voters are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ask {
    /// Those of whose present life nothing is known.
    Unknown,
    /// Also those that are taken for the first release.
    Doubtful,
}

impl Node {
    /// Which protocol each voter speaks, as far as that is known; see the example of [`Speaker`].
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

    /// Whether there is a voter that was never asked in its present life; see the example of
    /// [`Node::ask_protocols`].
    pub fn has_new_voters(&self) -> bool {
        self.voter_names().iter().any(|name| {
            let known = self.releases.known.get(name).map(|(life, _)| *life);
            let member = self.table.get(name.as_str());
            let life = member.map(|member| member.statement.record.instance);
            *name != self.me.name && life.is_some() && life != known
        })
    }

    /// Asks each voter which protocol it speaks, once in its life. Answered by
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

    /// What somebody speaks, if it was asked.
    pub(super) fn protocol_of(&self, name: &Name) -> Option<u8> {
        self.releases.known.get(name)?.1
    }

    /// Asks voters what they speak, unless that is under way.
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

    /// False when there is no room for a stream.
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

    /// The newest protocol that this node speaks; see the example of [`Speaker`].
    pub fn protocol(&self) -> u8 {
        u8::try_from(self.config.protocol).unwrap_or(limits::PROTOCOL)
    }

    /// A voter says what it speaks.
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

    /// Answers all who wait, once nobody is asked any more.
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
