//! Round-trip times between members, measured on demand (design: Latency).
//!
//! The collecting member asks each member of a selection to ping the others. Nothing is sent
//! unless somebody asks.

mod pinger;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::Ticket;
use crate::base::bounded::at_most;
use crate::base::{Time, limits};
use crate::features::calls::{CallOutcome, NotDone, OfferId};
use crate::features::feature::{Feature, FeatureContext, decode, encode};
use crate::members::Name;
use crate::runtime::{Change, Deadline, Sender, Topic};
use pinger::Pinger;

/// How long a member may take to measure. It needs two seconds if a ping is lost.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Identifies a measurement; see the example of
/// [`Node::measure_latency`](crate::Node::measure_latency).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LatencyTicket(pub u64);

/// What one member has measured; see the example of
/// [`Node::measure_latency`](crate::Node::measure_latency).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LatencyRow {
    /// The round-trip time to each member of the selection. `None` for itself, and if no ping was
    /// answered.
    Measured(Vec<Option<Duration>>),
    /// It did not answer in time.
    Silent,
    /// It has too many other measurements to make.
    Busy,
    /// It runs a release that cannot measure.
    TooOld,
}

/// Asks for the round-trip times to these members. The order of fields is the wire format.
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    #[serde(deserialize_with = "at_most::<{ limits::LATENCY_MEMBERS }, _, _>")]
    targets: Vec<Name>,
}

/// The order of variants is the wire format.
#[derive(Debug, Serialize, Deserialize)]
enum Response {
    /// In microseconds, in the order of the request.
    Measured(
        #[serde(deserialize_with = "at_most::<{ limits::LATENCY_MEMBERS }, _, _>")]
        Vec<Option<u32>>,
    ),
    Busy,
}

#[derive(Debug, Default)]
pub(crate) struct Latency {
    pinger: Pinger,
    /// The requests that wait for pings.
    asked: Vec<(OfferId, Vec<Name>)>,
    /// The rows of each collection that have arrived.
    collections: BTreeMap<LatencyTicket, Vec<Option<LatencyRow>>>,
    pending_calls: BTreeMap<Ticket, (LatencyTicket, usize)>,
    results: VecDeque<(LatencyTicket, Vec<LatencyRow>)>,
    last_ticket: u64,
}

impl Feature for Latency {
    fn topic(&self) -> Topic {
        Topic("muster.latency")
    }

    fn handle_request(
        &mut self,
        from: &Sender,
        body: &[u8],
        cx: &mut FeatureContext<'_>,
    ) -> Option<Vec<u8>> {
        let request = decode::<Request>(body).filter(|_| self.asked.len() < limits::QUESTIONS);
        let Some(request) = request.filter(|of| self.pinger.measure(&of.targets, cx)) else {
            return Some(encode(&Response::Busy));
        };
        self.asked.push((from.offer, request.targets));
        self.respond(cx);
        None
    }

    fn handle_response(
        &mut self,
        ticket: Ticket,
        outcome: &CallOutcome,
        _: &mut FeatureContext<'_>,
    ) {
        let Some((collection, at)) = self.pending_calls.remove(&ticket) else {
            return;
        };
        if let Some(rows) = self.collections.get_mut(&collection) {
            rows[at] = Some(row(outcome, rows.len()));
        }
        self.finish(collection);
    }

    fn handle_change(&mut self, _: &Change, _: &mut FeatureContext<'_>) {}

    fn next_timer(&self) -> Option<Deadline> {
        let (at, reason) = (self.pinger.next_timer()?, "latency");
        Some(Deadline { at, reason })
    }

    fn handle_timeout(&mut self, cx: &mut FeatureContext<'_>) {
        if self.pinger.next_timer().is_some_and(|at| at <= cx.now) {
            self.pinger.handle_timeout(cx);
            self.respond(cx);
        }
    }

    fn drain_time(&self, _: Time) -> Duration {
        Duration::ZERO
    }
}

impl Latency {
    /// Asks each of the first [`limits::LATENCY_MEMBERS`] members to measure the others.
    pub(crate) fn collect(
        &mut self,
        members: &[Name],
        cx: &mut FeatureContext<'_>,
    ) -> LatencyTicket {
        self.last_ticket += 1;
        let collection = LatencyTicket(self.last_ticket);
        let members = &members[..members.len().min(limits::LATENCY_MEMBERS)];
        let targets = members.to_vec();
        let body = encode(&Request { targets });
        for (at, member) in members.iter().enumerate() {
            let ticket = cx.request((member, None), body.clone(), TIMEOUT);
            self.pending_calls.insert(ticket, (collection, at));
        }
        self.collections
            .insert(collection, vec![None; members.len()]);
        self.finish(collection);
        collection
    }

    pub(crate) fn poll_result(&mut self) -> Option<(LatencyTicket, Vec<LatencyRow>)> {
        self.results.pop_front()
    }

    /// An ack has arrived that belongs to no probe.
    pub(crate) fn on_ack(&mut self, seq: u32, cx: &mut FeatureContext<'_>) {
        if self.pinger.on_ack(seq, cx.now) {
            self.respond(cx);
        }
    }

    /// Answers the requests whose targets have all been measured.
    fn respond(&mut self, cx: &mut FeatureContext<'_>) {
        self.asked.retain(|(offer, targets)| {
            let Some(times) = self.pinger.results(targets) else {
                return true;
            };
            let micros = |time: Duration| u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
            let times = times.into_iter().map(|time| time.map(micros)).collect();
            cx.respond(*offer, encode(&Response::Measured(times)));
            false
        });
    }

    fn finish(&mut self, collection: LatencyTicket) {
        let rows = self.collections.get(&collection);
        if let Some(rows) = rows.and_then(|rows| rows.iter().cloned().collect()) {
            self.collections.remove(&collection);
            self.results.push_back((collection, rows));
        }
    }
}

fn row(outcome: &CallOutcome, members: usize) -> LatencyRow {
    match outcome {
        CallOutcome::Answered { body, .. } => match decode(body) {
            Some(Response::Measured(times)) if times.len() == members => {
                let time = |micros: u32| Duration::from_micros(micros.into());
                LatencyRow::Measured(times.into_iter().map(|of| of.map(time)).collect())
            }
            Some(Response::Busy) => LatencyRow::Busy,
            Some(Response::Measured(_)) | None => LatencyRow::Silent,
        },
        CallOutcome::NotDone(NotDone::NoConsumer | NotDone::Earlier) => LatencyRow::TooOld,
        CallOutcome::Told | CallOutcome::NotDone(_) | CallOutcome::Unknown(_) => LatencyRow::Silent,
    }
}

/// One message of each kind: its golden file, a description, and its bytes.
#[cfg(test)]
pub(crate) fn samples() -> Vec<(&'static str, String, Vec<u8>)> {
    let targets = vec![
        Name::new("m1").expect("a name"),
        Name::new("m2").expect("a name"),
    ];
    let (request, measured) = (
        Request { targets },
        Response::Measured(vec![None, Some(412)]),
    );
    vec![
        ("request", format!("{request:?}"), encode(&request)),
        ("measured", format!("{measured:?}"), encode(&measured)),
        ("busy", "Busy".to_owned(), encode(&Response::Busy)),
    ]
}
