//! Agreement on membership: consensus among the voters, the coordinator's decisions, and every
//! member's copy of the result (design: Verdicts, Voters).
//!
//! [`Replica`] is one member's part in it, a state machine without I/O. The node calls it when a
//! message arrives, a timer fires or a probe has a result, and passes the rest of its state as
//! [`Surroundings`]. The replica returns [`Output`] values: what to send, save and report.
//!
//! How a suspicion becomes a verdict:
//!
//! 1. A probe round fails, and the prober sends a report to the coordinator.
//! 2. The coordinator's `Arbitration` asks witnesses, weighs their answers, and decides a `Cut`.
//! 3. The voters commit the cut through `Consensus`, which produces the next view.
//! 4. The cut is pushed to every member's `History`. A member that misses it pulls it later.

mod api;
mod arbitration;
mod catch_up;
mod configuration;
mod consensus;
mod coordinator;
mod epochs;
mod failure_reports;
mod flapping;
mod formation;
mod handover;
mod input;
mod lock_ceiling;
mod newcomer;
mod next_cut;
mod outbox;
mod output;
mod prospects;
mod protocol_floor;
mod queries;
mod recovery;
mod replica;
mod requests;
mod storage;
mod storage_failure;
mod surroundings;
mod term;
mod timers;
mod views;
mod visible_state;
mod voter_slots;
mod voters;

#[cfg(test)]
mod tests;

pub use api::{
    Agreement, AskError, CaseFile, Mark, Memory, NewError, Quorum, RecoverError, Role, SaveTicket,
    Ticket, Write,
};
#[cfg(feature = "sim")]
pub(crate) use arbitration::readmission_wait;
pub(crate) use arbitration::{
    Arbitration, FIRST_REPORTERS, Order, ProbePlan, Report, Ruling, removals_after,
};
pub(crate) use catch_up::RosterParts;
#[cfg(feature = "sim")]
pub(crate) use consensus::shortest_lease;
pub(crate) use consensus::{
    Consensus, ConsensusSettings, LockTiming, Outgoing, VoterNumber, is_short_lease, nominal_lease,
};
pub(crate) use formation::FORMS_BY_LIST;
pub(crate) use input::Input;
#[cfg(test)]
pub(crate) use next_cut::encoded_size_bound;
pub(crate) use output::{Adopted, Applied, Output};
#[cfg(feature = "sim")]
pub(crate) use queries::VoterLog;
pub(crate) use replica::Replica;
pub(crate) use requests::Outcome;
#[cfg(test)]
pub(crate) use storage::{ROSTER, encode_roster};
pub(crate) use surroundings::{Context, Listing, SeedHosts, Surroundings};
pub(crate) use term::LockLimits;
use timers::Timer;
pub(crate) use visible_state::{VisibleState, state_with_verdict};
pub(crate) use voters::{
    Candidate, Presence, choose as choose_voters, suitable as suitable_voters,
};
