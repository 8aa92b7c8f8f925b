//! Requests the keyring when other members encrypt with a key that this node lacks.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Node, Offer};
use crate::node::streams::Purpose;
use crate::time::Time;

/// How long this node waits after it asked a member for its keys.
const AFTER_QUESTION: Duration = Duration::from_secs(10);

/// How long such datagrams are ignored after one from a non-member, because the check scans the
/// whole member table.
const AFTER_STRANGER: Duration = Duration::from_secs(1);

impl Node {
    /// Handles a datagram with an unknown key. If it comes from a member, this node has missed a
    /// key change. It offers its keyring to that member, which answers with its own.
    pub(in crate::node) fn on_unknown_key(&mut self, from: SocketAddr, now: Time) {
        if now < self.keying.patient_until || self.seal.keyring().is_none() {
            return;
        }
        if self.present_addresses(&[from]).is_empty() {
            self.keying.patient_until = now + AFTER_STRANGER;
            return;
        }
        self.keying.patient_until = now + AFTER_QUESTION;
        let offer = Offer {
            addr: from,
            to: None,
            key: 0,
        };
        self.open_stream(from, Purpose::Keys(offer), now);
    }
}
