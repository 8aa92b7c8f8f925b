//! The public methods for the exchange of stored history.

use crate::base::{OfferId, Time};
use crate::features::records::{RecordsExchange, RecordsMessage};
use crate::members::Name;
use crate::node::Node;

/// The exchange of stored history between agents.
impl Node {
    /// Sends a request for stored history to a member. [`Node::poll_records`] returns its response.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::RecordsMessage;
    ///
    /// let anna = Name::new("anna")?;
    /// node.request_records(&anna, b"all".to_vec(), now);
    /// drain(&mut node);
    /// let Some(RecordsMessage::Request(from, _)) = node.poll_records() else {
    ///     return Err("no request".into());
    /// };
    /// node.send_records(from, b"none".to_vec(), now);
    /// drain(&mut node);
    /// let response = RecordsMessage::Response(anna, Some(b"none".to_vec()));
    /// assert_eq!(node.poll_records(), Some(response));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn request_records(&mut self, to: &Name, body: Vec<u8>, now: Time) {
        self.on_feature(now, |of: &mut RecordsExchange, cx| of.request(to, body, cx));
    }

    /// Responds to a request; see the example of [`Node::request_records`].
    pub fn send_records(&mut self, to: OfferId, body: Vec<u8>, now: Time) {
        self.on_feature(now, |_: &mut RecordsExchange, cx| cx.respond(to, body));
    }

    /// The next request or response; see the example of [`Node::request_records`].
    #[must_use]
    pub fn poll_records(&mut self) -> Option<RecordsMessage> {
        self.features.get_mut::<RecordsExchange>().poll()
    }
}
