//! Enforces the order of log messages from another voter.
//!
//! `omnipaxos` assumes a transport like one TCP connection between two voters: messages in a
//! session arrive in order, and it is notified of each new session (`OmniPaxos::reconnected`). Here
//! messages travel as datagrams and on separate streams, so they can be delayed, duplicated and
//! reordered. A message that arrives after a newer one is therefore dropped. The gaps are harmless:
//! `omnipaxos` numbers the leader's messages and repeats its requests, and a voter that lacks
//! entries asks for them (`Consensus::on_ask`).

use crate::agreed_state::MessageId;
use crate::members::Instance;

/// The latest messages received from one voter.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Session {
    /// Its instance, and the number of its last message.
    heard: Option<(Instance, u64)>,
}

/// How a message relates to its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// It is newer than all messages so far.
    Next,
    /// It is newer, and its sender has restarted, so a new session begins.
    NewSession,
    /// A newer message has already arrived, so this one is dropped.
    Late,
}

impl Session {
    /// The voter's latest instance, if that is newer than the given one.
    pub(super) fn later(&self, instance: Instance) -> Option<Instance> {
        let (heard, _) = self.heard?;
        (heard > instance).then_some(heard)
    }

    /// Classifies a message, and records it unless it is late.
    pub(super) fn record(&mut self, message_id: MessageId) -> Order {
        let sent = (message_id.instance, message_id.number);
        if self.heard >= Some(sent) {
            return Order::Late;
        }
        match self.heard.replace(sent) {
            Some((instance, _)) if instance < sent.0 => Order::NewSession,
            Some(_) | None => Order::Next,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(instance: u64, number: u64, by_stream: bool) -> MessageId {
        MessageId {
            instance: Instance(instance),
            number,
            by_stream,
        }
    }

    #[test]
    fn an_overtaken_message_is_late_on_either_transport() {
        let first = MessageId::FIRST + 1;
        let mut session = Session::default();
        assert_eq!(session.record(sent(1, first + 5, true)), Order::Next);
        for late in [first + 5, first + 4, first] {
            assert_eq!(session.record(sent(1, late, false)), Order::Late, "{late}");
        }
        assert_eq!(session.record(sent(1, first + 9, false)), Order::Next);
        assert_eq!(session.record(sent(1, first + 8, true)), Order::Late);
    }

    #[test]
    fn a_restart_replaces_the_session() {
        let first = MessageId::FIRST + 1;
        let mut session = Session::default();
        assert_eq!(session.record(sent(5, first + 7, false)), Order::Next);
        assert_eq!(session.record(sent(6, first + 1, false)), Order::NewSession);
        assert_eq!(session.record(sent(6, first + 2, false)), Order::Next);
        assert_eq!(session.record(sent(5, first + 8, false)), Order::Late);
    }
}
