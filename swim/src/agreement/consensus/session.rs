//! Enforces the order of log messages from another voter.
//!
//! `omnipaxos` assumes a transport like one TCP connection between two voters: messages in a
//! session arrive in order, and it is notified of each new session (`OmniPaxos::reconnected`). Here
//! messages travel as datagrams and on separate streams, so they can be delayed, duplicated and
//! reordered. A message that arrives after a newer one is therefore dropped. The gaps are harmless:
//! `omnipaxos` numbers the leader's messages and repeats its requests, and a voter that lacks
//! entries asks for them (`Consensus::on_ask`).

use crate::history::MessageId;
use crate::members::Instance;

/// The latest messages received from one voter.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Session {
    /// Its instance, and the numbers of its last messages by datagram and by stream.
    heard: Option<(Instance, [u64; 2])>,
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
        let mut last = [0; 2];
        let mut order = Order::Next;
        if let Some((instance, heard)) = self.heard {
            if instance > message_id.instance {
                return Order::Late;
            }
            if instance == message_id.instance {
                last = heard;
            } else {
                order = Order::NewSession;
            }
        }
        let transports = if message_id.has_shared_counter() {
            [0, 1]
        } else {
            [usize::from(message_id.by_stream); 2]
        };
        if transports
            .iter()
            .any(|transport| last[*transport] >= message_id.number)
        {
            return Order::Late;
        }
        transports
            .iter()
            .for_each(|transport| last[*transport] = message_id.number);
        self.heard = Some((message_id.instance, last));
        order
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

    /// Release 0.1 numbers datagrams and streams separately.
    #[test]
    fn separately_numbered_transports_are_ordered_separately() {
        let mut session = Session::default();
        assert_eq!(session.record(sent(1, 700, false)), Order::Next);
        assert_eq!(session.record(sent(1, 3, true)), Order::Next);
        assert_eq!(session.record(sent(1, 3, true)), Order::Late);
        assert_eq!(session.record(sent(1, 699, false)), Order::Late);
        assert_eq!(session.record(sent(1, 701, false)), Order::Next);
    }
}
