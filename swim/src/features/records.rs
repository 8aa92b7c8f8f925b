//! Carries the requests with which agents fetch each other's stored history (design: History).
//!
//! The history has wall-clock times and decides nothing, so the core does not look into the bodies.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::agreement::Ticket;
use crate::base::{Time, limits};
use crate::features::calls::{CallOutcome, OfferId};
use crate::features::feature::{Feature, FeatureContext};
use crate::members::Name;
use crate::runtime::{Sender, Topic};

/// How long a member may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A request for stored history, or its result; see the example of
/// [`RecordsRequest`](crate::RecordsRequest).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordsMessage {
    /// Another member's request, which needs a [response](crate::RecordsRequest::Respond).
    Request(OfferId, Vec<u8>),
    /// A member's response. `None` if it did not respond.
    Response(Name, Option<Vec<u8>>),
}

#[derive(Debug, Default)]
pub(crate) struct RecordsExchange {
    pending_calls: BTreeMap<Ticket, Name>,
    messages: VecDeque<RecordsMessage>,
}

impl RecordsExchange {
    pub(crate) fn request(&mut self, to: &Name, body: Vec<u8>, cx: &mut FeatureContext<'_>) {
        let ticket = cx.request((to, None), body, TIMEOUT);
        self.pending_calls.insert(ticket, to.clone());
    }

    pub(crate) fn poll(&mut self) -> Option<RecordsMessage> {
        self.messages.pop_front()
    }
}

impl Feature for RecordsExchange {
    fn topic(&self) -> Topic {
        Topic("muster.history")
    }

    fn handle_request(
        &mut self,
        from: &Sender,
        body: &[u8],
        _: &mut FeatureContext<'_>,
    ) -> Option<Vec<u8>> {
        // A program that embeds the core need not poll.
        if self.messages.len() >= limits::QUESTIONS {
            return Some(Vec::new());
        }
        let request = RecordsMessage::Request(from.offer, body.to_vec());
        self.messages.push_back(request);
        None
    }

    fn handle_response(
        &mut self,
        ticket: Ticket,
        outcome: &CallOutcome,
        _: &mut FeatureContext<'_>,
    ) {
        let body = match outcome {
            CallOutcome::Answered { body, .. } => Some(body.clone()),
            CallOutcome::Told | CallOutcome::NotDone(_) | CallOutcome::Unknown(_) => None,
        };
        let from = self.pending_calls.remove(&ticket);
        let response = from.map(|from| RecordsMessage::Response(from, body));
        self.messages.extend(response);
    }

    fn drain_time(&self, _: Time) -> Duration {
        Duration::ZERO
    }
}
