//! The public methods for the exchange of stored history.

use crate::base::{OfferId, Time};
use crate::features::records::{RecordsExchange, RecordsMessage};
use crate::members::Name;
use crate::node::Node;

/// A message about stored history that this member sends.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// use muster_swim::{RecordsMessage, RecordsRequest};
///
/// let anna = Name::new("anna")?;
/// node.request_records(RecordsRequest::Ask(anna.clone(), b"all".to_vec()), now);
/// drain(&mut node);
/// let Some(RecordsMessage::Request(from, _)) = node.poll_records() else {
///     return Err("no request".into());
/// };
/// node.request_records(RecordsRequest::Respond(from, b"none".to_vec()), now);
/// drain(&mut node);
/// let response = RecordsMessage::Response(anna, Some(b"none".to_vec()));
/// assert_eq!(node.poll_records(), Some(response));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordsRequest {
    /// Asks a member for stored history. [`RecordsMessage::Response`] follows.
    Ask(Name, Vec<u8>),
    /// Responds to a [`RecordsMessage::Request`].
    Respond(OfferId, Vec<u8>),
}

/// The exchange of stored history between agents.
impl Node {
    /// Sends a request or a response; see the example of [`RecordsRequest`].
    pub fn request_records(&mut self, request: RecordsRequest, now: Time) {
        self.on_feature(now, |exchange: &mut RecordsExchange, cx| match request {
            RecordsRequest::Ask(to, body) => exchange.request(&to, body, cx),
            RecordsRequest::Respond(to, body) => cx.respond(to, body),
        });
    }

    /// The next request or response; see the example of [`RecordsRequest`].
    #[must_use]
    pub fn poll_records(&mut self) -> Option<RecordsMessage> {
        self.features.get_mut::<RecordsExchange>().poll()
    }
}
