//! A simulated node that plays release 0.5 drops what that release cannot decode.

use super::Node;
use crate::base::limits;
use crate::history::Cut;
use crate::members::RecordRef;
use crate::wire::{CoordinatorMessage, CoordinatorRequest, Datagram, Frame, Message, Update};

#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "the other forms are the same in both releases"
)]
impl Node {
    pub(super) fn cannot_decode(&self, datagram: &Datagram<'_>) -> bool {
        self.protocol() < limits::PROTOCOL
            && (datagram
                .updates
                .iter()
                .any(|update| matches!(update, Update::Record(of) if of.tags.had_fields))
                || match &datagram.message {
                    Message::Coordinator(CoordinatorMessage::Cut { cut, .. }) => {
                        postcard::from_bytes(cut).is_ok_and(|cut: Cut| !cut.fields.is_empty())
                    }
                    Message::Coordinator(CoordinatorMessage::Ask { question, .. }) => {
                        matches!(question, CoordinatorRequest::HoldVersion(_))
                    }
                    _ => false,
                })
    }

    pub(super) fn cannot_decode_frame(&self, frame: &Frame<RecordRef<'_>>) -> bool {
        self.protocol() < limits::PROTOCOL
            && match frame {
                Frame::Pull { record, .. } => record.tags.had_fields,
                Frame::State { members, .. } => members.iter().any(|of| of.record.tags.had_fields),
                Frame::Cuts { cuts, .. } => cuts.iter().any(|(cut, _)| !cut.fields.is_empty()),
                Frame::Roster { fields, .. } => !fields.is_empty(),
                Frame::Welcome { versions, .. } => versions.is_some(),
                _ => false,
            }
    }

    /// Neither its log nor the disk with which it was started may have fields.
    pub(crate) fn check_stored_format(&self) {
        let is_readable =
            self.protocol() == limits::PROTOCOL || !self.replica.voter().may_store_fields();
        assert!(is_readable, "release 0.5 cannot read this storage");
    }
}
