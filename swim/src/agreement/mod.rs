//! What members decide together: who decides, what was decided, and what every member holds of it
//! (design: Verdicts, Voters).
//!
//! [`Replica`] is one member's part in it, a machine without IO. It sees the rest of its member as
//! [`Surroundings`]. It is called when a message comes, time passes or the member noticed
//! something, and puts out what is to be sent, saved and told.
//!
//! The way of a suspicion:
//!
//! 1. A probe round failed: a report goes to the coordinator.
//! 2. Its `Arbitration` asks witnesses, weighs what they say, and decides a `Cut`.
//! 3. The `Consensus` among the voters commits it: it is the next view.
//! 4. The view is pushed to every member's `History`, and repaired there.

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
    Arbitration, Order, ProbePlan, Report, Ruling, TELL_FIRST, removals_after,
};
pub(crate) use asking::Outcome;
pub(crate) use catching::Catch;
#[cfg(feature = "sim")]
pub(crate) use consensus::SHORTEST_LEASE;
pub(crate) use consensus::{
    Consensus, ConsensusSettings, LOAN_RENEWAL, Outgoing, VoterNumber, longest_loan,
};
pub(crate) use cut::{Change, Cut, Leader, Voter, Voters};
pub use cut::{Epoch, Lineage, Verdict, View, VoterId};
#[cfg(test)]
pub(crate) use cutting::weight;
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
pub(crate) use roster::{Removal, Roster, RosterHead, Turn};
pub(crate) use rosters::Rosters;
#[cfg(test)]
pub(crate) use saving::{ROSTER, encode_roster};
pub use signing::VoterKey;
#[cfg(test)]
pub(crate) use signing::key_of;
pub(crate) use signing::{MessageId, Said, Signature};
pub(crate) use stands::{Stand, state_under};
pub(crate) use surroundings::{Context, SeedHosts, Surroundings};
#[cfg(feature = "sim")]
pub(crate) use telling::VoterLog;
pub(crate) use term::Lends;
use timers::Timer;
pub(crate) use voters::{
    Candidate, Presence, choose as choose_voters, suitable as suitable_voters,
};
