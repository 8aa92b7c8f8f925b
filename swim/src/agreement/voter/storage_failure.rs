//! A voter whose disk fails or hangs stops voting, and resumes when it has written its whole state
//! again (design: Voters).
//!
//! Its state in RAM includes everything that it has promised. Once that is stored, it is in the
//! position of a voter that has restarted, and continues in the same way.

use std::time::Duration;

use super::{LocalVoter, Participation};
use crate::agreed_state::{VoterId, VoterKey};
use crate::agreement::{Learner, Output, RoleContext, SaveTicket, Timer};
use crate::base::Time;

/// The pause before each attempt. It doubles each time that the disk fails again soon after it
/// recovered, so that an unreliable disk does not keep changing the voters.
const PAUSE: Duration = Duration::from_secs(1);

const PAUSE_MAX: Duration = Duration::from_secs(30);

/// A disk that has worked for this long starts again with the shortest pause.
const STEADY: Duration = Duration::from_secs(300);

/// The attempts to use the storage again.
#[derive(Debug, Default)]
pub(super) struct Retries {
    /// The latest save of the whole state, and whether it can still end the failure.
    attempt: Option<(SaveTicket, bool)>,
    recovered: Option<Time>,
    relapses: u32,
}

impl Retries {
    pub(super) fn pause(&self) -> Duration {
        (PAUSE * 2u32.pow(self.relapses.min(8))).min(PAUSE_MAX)
    }

    pub(super) fn is_attempt(&self, ticket: SaveTicket) -> bool {
        self.attempt == Some((ticket, true))
    }
}

impl LocalVoter {
    /// Whether this save contains the whole state.
    pub(crate) fn replaces_storage(&self, ticket: SaveTicket) -> bool {
        self.saves
            .retries
            .attempt
            .is_some_and(|(of, _)| of == ticket)
    }

    /// Stops voting, because the other voters cannot rely on this node's storage.
    pub(super) fn on_storage_failed(&mut self, cx: &mut RoleContext<'_>) -> Participation {
        let retries = &mut self.saves.retries;
        retries.attempt = retries.attempt.map(|(ticket, _)| (ticket, false));
        if std::mem::replace(&mut self.saves.failed, true) {
            return Participation::Unchanged;
        }
        let is_relapse = retries
            .recovered
            .is_some_and(|at| cx.now.since(at) < STEADY);
        retries.relapses = if is_relapse { retries.relapses + 1 } else { 0 };
        cx.cancel_timer(Timer::Disk);

        // Announce it, so that the coordinator replaces this voter.
        self.id = VoterId::NEVER;
        cx.emit(Output::VoterId(self.id));
        if let Some(voting) = &mut self.voting {
            voting.consensus.handle_save_failed();
        }
        Participation::Ceased
    }

    pub(super) fn retry_storage(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        if cx.lifecycle.stays() && learner.roster().is_some() {
            self.saves.retries.attempt = Some((self.save_all(learner, cx), true));
        }
    }

    /// Continues after the whole state was saved in time.
    pub(super) fn on_storage_recovered(
        &mut self,
        learner: &Learner,
        cx: &mut RoleContext<'_>,
    ) -> Participation {
        if !cx.lifecycle.stays() {
            return Participation::Unchanged;
        }
        (self.saves.failed, self.saves.retries.recovered) = (false, Some(cx.now));
        if !learner.is_newcomer() {
            self.save_admission(learner, cx);
        }
        if self.is_unverified {
            return Participation::Unchanged;
        }
        self.id = self.key.as_ref().map_or(VoterId::NEVER, VoterKey::id);
        cx.emit(Output::VoterId(self.id));
        self.empty_outbox();
        // A change of the voters or of the history would have ended `voting`.
        match self.voting.take() {
            Some(voting) => {
                let restarted = self.restart_voting(&voting.consensus.state(), learner, cx);
                debug_assert!(restarted.is_ok(), "the state comes from a valid log");
                if let Some(resumed) = &mut self.voting {
                    resumed.consensus.resume_after(&voting.consensus);
                }
                Participation::Unchanged
            }
            None => self.reconfigure(learner, cx),
        }
    }
}
