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

mod arbitration;
mod asking;
mod catching;
mod consensus;
mod cut;
mod cutting;
mod evidence;
mod following;
mod founding;
mod heirs;
mod history;
mod index;
mod leading;
mod meeting;
mod outbox;
mod output;
mod prospects;
mod recovering;
mod replica;
mod report;
mod reporting;
mod roster;
mod rosters;
mod saving;
mod seats;
mod signing;
mod stands;
mod surroundings;
mod telling;
mod term;
mod timers;
mod voters;
mod voting;

#[cfg(test)]
mod tests;

#[cfg(feature = "sim")]
pub(crate) use arbitration::readmission_wait;
pub(crate) use arbitration::{
    Arbitration, FIRST_REPORTERS, Order, ProbePlan, Report, Ruling, removals_after,
};
pub(crate) use asking::Outcome;
pub(crate) use catching::RosterParts;
#[cfg(feature = "sim")]
pub(crate) use consensus::SHORTEST_LEASE;
pub(crate) use consensus::{
    Consensus, ConsensusSettings, LOCK_RENEWAL, Outgoing, VoterNumber, longest_lock_lease,
};
pub(crate) use cut::{Change, Cut, Leader, Voter, Voters};
pub use cut::{Epoch, Lineage, Verdict, View, VoterId};
#[cfg(test)]
pub(crate) use cutting::encoded_size_bound;
pub use evidence::{Evidence, Finding, OpenCase, Reason, Testimony};
pub(crate) use founding::FORMS_BY_LIST;
pub(crate) use history::{CatchUp, History, Signed};
pub(crate) use meeting::{Meeting, is_alone, meet};
pub(crate) use output::{Adopted, Applied, Output};
pub(crate) use replica::Replica;
pub use report::{
    Agreement, AskError, CaseFile, Mark, Memory, NewError, Quorum, RecoverError, Role, SaveTicket,
    Ticket, Write,
};
pub use roster::Standing;
pub(crate) use roster::{Removal, Roster, RosterHead, Transition};
pub(crate) use rosters::RosterCache;
#[cfg(test)]
pub(crate) use saving::{ROSTER, encode_roster};
pub use signing::VoterKey;
#[cfg(test)]
pub(crate) use signing::key_of;
pub(crate) use signing::{MessageId, Signature, SignedHash};
pub(crate) use stands::{VisibleState, state_with_verdict};
pub(crate) use surroundings::{Context, SeedHosts, Surroundings};
#[cfg(feature = "sim")]
pub(crate) use telling::VoterLog;
pub(crate) use term::LockLimits;
use timers::Timer;
pub(crate) use voters::{
    Candidate, Presence, choose as choose_voters, suitable as suitable_voters,
};
