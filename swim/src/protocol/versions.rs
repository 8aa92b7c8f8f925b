//! The protocol versions of the voters. During an upgrade, a message that an older voter would not
//! understand is held back.
//!
//! The first release closes a stream on which it is asked. So does a member that is stopping or
//! busy. A closed stream therefore counts only the second time, and that conclusion is checked
//! again whenever it holds something back.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::agreement::{AskError, Input as ToReplica, NodeState, Replica, Ticket};
use crate::base::{Config, Role, StreamEnd, StreamId, limits};
use crate::members::{Instance, Name, Record};
use crate::runtime::{Answer, Context, Recheck, StreamEvent, ToLinks, VoterProtocol};
use crate::wire::Frame;

/// The version of the release that cannot be asked for it.
const FIRST: u8 = 1;

/// The part of a node that knows the voters' versions.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// The version of an instance never changes. `None`: it did not answer.
    known: BTreeMap<Name, (Instance, Option<u8>)>,
    queries: BTreeMap<StreamId, Query>,
    waiting: Vec<Ticket>,
}

#[derive(Debug)]
struct Query {
    name: Name,
    instance: Instance,
    addr: SocketAddr,
    /// Whether this instance has closed such a stream before.
    has_closed: bool,
    is_sent: bool,
}

impl Query {
    fn new(record: &Record, has_closed: bool) -> Query {
        Query {
            name: record.name.clone(),
            instance: record.instance,
            addr: record.addr,
            has_closed,
            is_sent: false,
        }
    }
}

/// The newest version that this node speaks.
pub(crate) fn own(config: &Config) -> u8 {
    u8::try_from(config.protocol).unwrap_or(limits::PROTOCOL)
}

/// Sends this node's version, as a query or as the answer to one.
pub(crate) fn send_own(stream: StreamId, cx: &mut Context<'_>) {
    let (cluster, protocol) = (cx.cluster.clone(), own(cx.config));
    cx.streams()
        .send(stream, &Frame::Speaks { cluster, protocol });
}

impl Versions {
    /// The version of a voter that has answered.
    pub(crate) fn of(&self, name: &Name) -> Option<u8> {
        self.known.get(name)?.1
    }

    /// Each voter with its version, in the order of the voters.
    pub(crate) fn voters<'a>(
        &'a self,
        agreed: &'a Replica,
        around: &NodeState<'a>,
    ) -> impl Iterator<Item = (&'a Name, Option<u8>)> + use<'a> {
        let (me, own) = (&around.me.name, own(around.config));
        agreed
            .voter_names()
            .map(move |name| (name, if name == me { Some(own) } else { self.of(name) }))
    }

    /// The same in the order of their names.
    pub(crate) fn list(&self, agreed: &Replica, around: &NodeState<'_>) -> Vec<VoterProtocol> {
        let sorted: BTreeMap<&Name, Option<u8>> = self.voters(agreed, around).collect();
        sorted
            .into_iter()
            .map(|(name, protocol)| VoterProtocol {
                name: name.clone(),
                protocol,
            })
            .collect()
    }

    /// Whether the current instance of some voter has never been asked. Nothing waits for an absent
    /// one, whose stream takes most of the outage tolerance to fail.
    pub(crate) fn has_new_voters(&self, agreed: &Replica, around: &NodeState<'_>) -> bool {
        agreed
            .voter_names()
            .filter(|name| **name != around.me.name)
            .any(|name| {
                let current = around
                    .members
                    .get(name.as_str())
                    .filter(|member| member.statement.status.is_present())
                    .map(|member| member.statement.record.instance);
                current.is_some() && current != self.known.get(name).map(|(instance, _)| *instance)
            })
    }

    /// Answers the ticket once all voters have been asked.
    pub(crate) fn ask(&mut self, cx: &mut Context<'_>) -> Ticket {
        let ticket = cx.next_ticket();
        self.waiting.push(ticket);
        self.handle(Recheck::Unknown, cx);
        self.answer_waiting(cx);
        ticket
    }

    /// Asks one member, or the voters. While that is in progress, only new instances are added.
    pub(crate) fn handle(&mut self, whom: Recheck, cx: &mut Context<'_>) {
        if let Recheck::Member(name) = &whom {
            if let Some(record) = cx.record(name) {
                self.known.remove(name);
                self.query(Query::new(record, false), cx);
            }
            return;
        }
        let is_running = !self.queries.is_empty();
        let agreed = cx.agreed;
        self.known
            .retain(|name, _| agreed.voter_names().any(|voter| voter == name));
        for name in agreed.voter_names() {
            let Some(record) = cx.record(name).filter(|_| *name != cx.me.name) else {
                continue;
            };
            let is_new = self
                .known
                .get(name)
                .is_none_or(|of| of.0 != record.instance)
                && !self
                    .queries
                    .values()
                    .any(|of| (&of.name, of.instance) == (name, record.instance));
            if is_running && !is_new {
                continue;
            }
            let version = self.version_of(name, record.instance);
            let has_closed = version == Some(FIRST);
            if version.is_none() || has_closed && whom == Recheck::Doubtful {
                self.query(Query::new(record, has_closed), cx);
            }
        }
    }

    pub(crate) fn handle_stream(
        &mut self,
        stream: StreamId,
        event: StreamEvent<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(query) = self.queries.get_mut(&stream) else {
            return;
        };
        match event {
            StreamEvent::Connected | StreamEvent::KeyRejected => {}
            StreamEvent::Ready => {
                query.is_sent = true;
                send_own(stream, cx);
            }
            StreamEvent::Frame(Frame::Speaks { protocol, .. }) => {
                self.known
                    .insert(query.name.clone(), (query.instance, Some(protocol)));
                let (name, instance) = (query.name.clone(), query.instance);
                cx.emit(ToReplica::Protocol(name, instance, Some(protocol)));
                cx.streams().close(stream);
            }
            StreamEvent::Frame(_) => cx.streams().reject(stream),
            StreamEvent::Closed(end) => self.on_query_over(stream, end, cx),
        }
    }

    pub(crate) fn halt(&mut self, cx: &mut Context<'_>) {
        self.queries.clear();
        for ticket in self.waiting.drain(..) {
            cx.answer(ticket, Answer::Failed(AskError::Stopped));
        }
    }

    fn version_of(&self, name: &Name, instance: Instance) -> Option<u8> {
        self.known
            .get(name)
            .filter(|(known, _)| *known == instance)?
            .1
    }

    /// False if there is no room for a stream.
    fn query(&mut self, query: Query, cx: &mut Context<'_>) -> bool {
        let stream = cx.connect(query.addr, Role::Version);
        self.queries.extend(stream.map(|stream| (stream, query)));
        stream.is_some()
    }

    fn on_query_over(&mut self, stream: StreamId, end: StreamEnd, cx: &mut Context<'_>) {
        let query = self.queries.remove(&stream);
        if let Some(query) =
            query.filter(|query| self.version_of(&query.name, query.instance).is_none())
        {
            let (name, instance) = (query.name.clone(), query.instance);
            let is_closed = query.is_sent && end == StreamEnd::Closed;
            if is_closed
                && !query.has_closed
                && self.query(
                    Query {
                        has_closed: true,
                        is_sent: false,
                        ..query
                    },
                    cx,
                )
            {
                return;
            }
            let version = is_closed.then_some(FIRST);
            self.known.insert(name.clone(), (instance, version));
            cx.emit(ToReplica::Protocol(name, instance, version));
        }
        self.answer_waiting(cx);
        if self.queries.is_empty() {
            cx.emit(ToLinks::SendEndpoints);
        }
    }

    fn answer_waiting(&mut self, cx: &mut Context<'_>) {
        if self.queries.is_empty() {
            for ticket in std::mem::take(&mut self.waiting) {
                cx.answer(
                    ticket,
                    Answer::Protocols(self.list(cx.agreed, &cx.around())),
                );
            }
        }
    }
}
