//! The datagram messages between members and the coordinator, and between voters. The order of
//! variants and fields is the wire format: append, never reorder.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::agreed_state::{Finding, MessageId, Signature, View};
use crate::base::{ProbeFailure, bounded};
use crate::members::{Instance, Name};

/// A message about verdicts, views or consensus.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CoordinatorMessage {
    /// To the coordinator: the sender could not reach `subject`.
    Report {
        seq: u32,
        subject: Name,
        instance: Instance,
        silence: ProbeFailure,
        /// The accuser's health score.
        health: u8,
    },
    /// From the coordinator: acknowledges a report.
    Reported { seq: u32 },
    /// Asks a witness to probe `subject` immediately and to report the result. To the coordinator,
    /// it is the notice of a missed ack.
    ProbeRequest {
        subject: Name,
        instance: Instance,
        /// The subject's address, as the coordinator knows it.
        addr: Option<SocketAddr>,
    },
    /// A witness's result.
    ProbeReport {
        subject: Name,
        instance: Instance,
        finding: Finding,
        health: u8,
    },
    /// A consensus message between voters. The consensus layer decodes `bytes`.
    Consensus {
        configuration: u32,
        message_id: MessageId,
        #[serde(with = "bounded::bytes")]
        bytes: Vec<u8>,
        signature: Signature,
    },
    /// The cut that produced `view`.
    Cut {
        view: View,
        #[serde(with = "bounded::bytes")]
        cut: Vec<u8>,
        signature: Signature,
    },
    /// A request to the coordinator.
    Ask {
        seq: u32,
        question: CoordinatorRequest,
    },
    /// The coordinator's reply.
    Told { seq: u32, reply: Reply },
    /// Asks for permission to form the cluster. It is sent by the first, by name, of the expected
    /// members.
    Found { seq: u32 },
    /// Grants that permission, and promises not to grant it to another member for a while.
    Grant { seq: u32 },
    /// Announces the view in the header. Its cut does not fit into a datagram, and must be pulled.
    View,
    /// Asks for permission to form the cluster, from members with the same seed list. `list` is the
    /// hash of the set of hosts made up of the seeds and the sender. Answered with `Grant`.
    Form { seq: u32, list: u64 },
    // Earlier releases used the next number, which must never be reused.
}

/// A request to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CoordinatorRequest {
    /// Returns the latest view.
    Current,
    /// Removes a member. One that still answers is removed only with `force`.
    Remove { name: Name, force: bool },
    /// Lowers the cluster version to this one and keeps it there, or lets it rise again. The reply
    /// is the latest view, which shows whether that was done.
    HoldVersion(Option<u8>),
}

/// The coordinator's reply to a [`CoordinatorRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The latest view.
    Current(View),
    /// The view that removed the member.
    Removed(View),
    /// No such member is in the view.
    NoSuchMember,
    /// The member still answers.
    StillAlive,
    /// The receiver is not the coordinator.
    NotCoordinator,
}
