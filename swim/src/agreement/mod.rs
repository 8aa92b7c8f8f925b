//! Agreement on membership: consensus among the voters, the coordinator's decisions, and every
//! member's copy of the result (design: Verdicts, Voters).
//!
//! [`Replica`] is one member's part in it, a state machine without I/O. The node calls it when a
//! message arrives, a timer fires or a probe has a result, and passes the rest of its state as
//! [`NodeState`]. The replica returns [`Output`] values: what to send, save and report.
//!
//! How a suspicion becomes a verdict:
//!
//! 1. A probe round fails, and the prober sends a report to the coordinator.
//! 2. The coordinator's `Arbitration` asks witnesses, weighs their answers, and decides a `Cut`.
//! 3. The voters commit the cut through `Consensus`, which produces the next view.
//! 4. The cut is pushed to every member's `History`. A member that misses it pulls it later.

mod agenda;
mod api;
mod client;
mod consensus;
mod context;
mod coordinator;
mod formation;
mod learner;
mod output;
mod replica;
#[cfg(test)]
mod tests;
mod voter;

pub(crate) use agenda::Agenda;
pub use api::{
    Agreement, AskError, CaseFile, NewError, PersistentState, Quorum, RecoverError, Role,
    SaveTicket, Ticket, ViewPosition, Write,
};

pub(crate) use context::{Listing, NodeState, RoleContext, SeedHosts};
pub(crate) use coordinator::LockLimits;
pub(crate) use coordinator::SETTLED;
#[cfg(test)]
pub(crate) use coordinator::encoded_size_bound;
#[cfg(test)]
pub(crate) use coordinator::{Presence, Slot};
pub(crate) use coordinator::{readmission_wait, removals_after};
pub(crate) use learner::{Attendance, NetworkHealth, Standing};
pub(crate) use learner::{Encounter, RosterParts, roster_frames, state_with_verdict};
#[cfg(any(test, feature = "fuzz"))]
pub(crate) use learner::{decode_roster, encode_roster};
pub(crate) use output::{Adopted, Applied, Outcome, Output, VisibleState};
pub(crate) use replica::{Input, Replica, TableInput};
#[cfg(test)]
pub(crate) use voter::ROSTER;
#[cfg(feature = "sim")]
pub(crate) use voter::VoterLog;

use agenda::Timer;
use client::Client;
#[cfg(test)]
pub(crate) use consensus::tests::samples::samples as consensus_samples;
use consensus::{Consensus, ConsensusSettings, LEASE, Outgoing, StoredError, VoterNumber};
use coordinator::{ActiveTerm, Coordinator, CoordinatorLink, FIRST_REPORTERS};
use formation::Formation;
use learner::{Adoption, Learner, VoteStatus};
pub(crate) use voter::{AgreedTable, StoredRecord, TableCopy, TableScope};
use voter::{LocalVoter, Participation, Performed};
