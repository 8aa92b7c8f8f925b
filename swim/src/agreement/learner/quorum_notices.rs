//! Lets the members that do not vote learn of a lost quorum as soon as the voters do. Their own
//! signs of it arrive with pings, and are normally several seconds old (design: Servers and
//! workers).

use std::time::Duration;

use super::Learner;
use super::quorum::VoteStatus;
use crate::agreement::{NodeState, Output, RoleContext, Timer};
use crate::base::Time;
use crate::members::{Name, Status};
use crate::wire::CoordinatorMessage;

/// How long the other voters have to show a quorum that one voter has lost.
const SECOND_OPINION: Duration = Duration::from_secs(1);

/// A voter notifies this many members at a time, so that its socket drops none of the datagrams.
const BATCH: usize = 512;
const BATCH_INTERVAL: Duration = Duration::from_millis(40);

/// Each member is notified twice, in case a datagram is lost.
const REPEAT_AFTER: Duration = Duration::from_millis(400);

/// A reason to report the quorum as lost before its last sign has expired.
#[derive(Clone, Copy, Debug)]
pub(super) struct Doubt {
    cause: Cause,
    pub(super) lost_at: Time,
    since: Time,
    /// A sign of the quorum ends the doubt unless it was already this old when the doubt began.
    stale_age: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    VoterWithoutQuorum,
    StoppedVoters,
}

/// How far a voter is with notifying the other members.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Notices {
    /// The position in the view of the next member.
    next: usize,
    is_repetition: bool,
}

impl Learner {
    /// This node has begun or ceased to report the quorum as lost.
    pub(super) fn begin_notices(&mut self, vote: VoteStatus, cx: &mut RoleContext<'_>) {
        if vote.votes {
            self.notices = Notices::default();
            cx.set_timer(Timer::Notices, cx.now);
        }
    }

    /// The header of any datagram has the age of the sender's last sign of the quorum.
    pub(crate) fn send_notices(&mut self, cx: &mut RoleContext<'_>) {
        let Some(roster) = self.roster() else {
            return;
        };
        let Notices {
            next,
            is_repetition,
        } = self.notices;
        for entry in roster.entries().iter().skip(next).take(BATCH) {
            if !roster.is_voter(entry.name.as_str()) {
                cx.send_to(&entry.name, CoordinatorMessage::View);
            }
        }
        if next + BATCH < roster.entries().len() {
            self.notices.next += BATCH;
            cx.set_timer(Timer::Notices, cx.now + BATCH_INTERVAL);
        } else if !is_repetition {
            (self.notices.next, self.notices.is_repetition) = (0, true);
            cx.set_timer(Timer::Notices, cx.now + REPEAT_AFTER);
        }
    }

    /// Handles the age of another member's last sign of the quorum. A voter without a quorum may
    /// only be cut off from the others, so they are asked first.
    pub(crate) fn on_quorum_age(
        &mut self,
        from: &str,
        age: Duration,
        vote: VoteStatus,
        cx: &mut RoleContext<'_>,
    ) {
        self.on_quorum_heard(age, vote, cx);
        let timeout = Learner::timeout_of_voter(cx);
        if age <= timeout || vote.votes || self.announced_lost {
            return;
        }
        let lost_at = cx.now + SECOND_OPINION;
        let stale_age = timeout / 2;
        if self.voter_names().any(|voter| voter.as_str() == from)
            && self
                .quorum_age(vote, cx)
                .is_some_and(|own| own >= stale_age)
            && self.doubt.is_none_or(|doubt| lost_at < doubt.lost_at)
        {
            for name in self.other_voters(cx) {
                cx.emit(Output::Ping { name });
            }
            self.doubt = Some(Doubt {
                cause: Cause::VoterWithoutQuorum,
                lost_at,
                since: cx.now,
                stale_age,
            });
            self.set_quorum_timer(vote, cx);
        }
    }

    /// The leave message may have overtaken the last sign of the quorum, so that gets a moment.
    pub(crate) fn on_voter_left(&mut self, vote: VoteStatus, cx: &mut RoleContext<'_>) {
        if self.doubt.is_none() && !self.announced_lost {
            self.check_stopped_voters(SECOND_OPINION, vote, cx);
        }
    }

    /// If the leave messages of voters have left no majority, the last sign of the quorum expires
    /// as soon as it would on a voter.
    fn check_stopped_voters(
        &mut self,
        least: Duration,
        vote: VoteStatus,
        cx: &mut RoleContext<'_>,
    ) {
        if self.have_voters_stopped(vote, cx)
            && let Some(age) = self.quorum_age(vote, cx)
        {
            let left = Learner::timeout_of_voter(cx).saturating_sub(age);
            self.doubt = Some(Doubt {
                cause: Cause::StoppedVoters,
                lost_at: cx.now + left.max(least),
                since: cx.now,
                stale_age: age,
            });
            self.set_quorum_timer(vote, cx);
        }
    }

    /// The news that the voters are back, or were replaced, can follow the last sign of the quorum.
    pub(super) fn drop_outdated_doubt(&mut self, vote: VoteStatus, cx: &NodeState<'_>) {
        if !self.announced_lost && !self.have_voters_stopped(vote, cx) {
            self.doubt
                .take_if(|doubt| doubt.cause == Cause::StoppedVoters);
        }
    }

    fn have_voters_stopped(&self, vote: VoteStatus, cx: &NodeState<'_>) -> bool {
        !vote.votes
            && self.voter_names().any(|voter| has_left(voter, cx))
            && self.are_voters_missing(vote, cx)
    }

    /// Ends the doubt if a new sign of the quorum is recent enough.
    pub(super) fn review_doubt(
        &mut self,
        age: Duration,
        vote: VoteStatus,
        cx: &mut RoleContext<'_>,
    ) {
        let is_refuted = |doubt: &mut Doubt| age < cx.now.since(doubt.since) + doubt.stale_age;
        if self.doubt.take_if(is_refuted).is_some() {
            self.check_stopped_voters(Duration::ZERO, vote, cx);
        }
    }
}

fn has_left(name: &Name, cx: &NodeState<'_>) -> bool {
    let member = cx.members.get(name.as_str());
    member.is_some_and(|member| member.statement.status == Status::Left)
}
