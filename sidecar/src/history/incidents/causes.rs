//! Decides which incident has led to which. A record names the member, the app or the lock that has
//! failed, and the incident of that at the time is its cause.

use std::collections::BTreeMap;

use super::grouping::PAUSE;
use super::spells::TAKEOVER;
use super::types::{Absence, Type};
use super::{Draft, Timed};
use crate::history::{Action, Cause, Condition, Millis};

/// How long before this agent's first record of a failure something can be its effect.
const HEAD_START: Millis = 1000;

/// How long after a member's return a lease that it has lost can expire.
const EXPIRY: Millis = 10_000;

/// What an incident is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject<'a> {
    Quorum,
    /// A member that was absent, and that has ended or left if the flag is set.
    Member(&'a str, bool),
    /// A member that was absent or degraded, and not for a planned stop.
    Faulty(&'a str),
    /// A member that was suspected, without a decision of the voters.
    Suspect(&'a str),
    App(&'a str, &'a str),
    Lock(&'a str),
    Group(&'a str),
}

/// The periods of the incidents of each subject, with their positions.
struct Index<'a>(BTreeMap<Subject<'a>, Vec<(Millis, Millis, usize)>>);

pub(super) fn link(all: &mut [Draft<'_>]) {
    let index = Index::of(all);
    // A lock can be lost with the coordinator, whose change has a cause in turn.
    let changes: Vec<(Millis, usize, Millis)> = all
        .iter()
        .filter(|draft| draft.what == Type::Coordinator)
        .filter_map(|draft| {
            let cause = index.cause_of(draft)?;
            Some((draft.first().at, cause, all[cause].first().began()))
        })
        .collect();
    for (at, draft) in all.iter_mut().enumerate() {
        let is_loss = matches!(
            draft.what,
            Type::LockLost
                | Type::ShardLost
                | Type::Condition(Condition::LockVacant | Condition::ShardsUnowned)
        );
        let is_own_fault = matches!(
            draft.first().cause,
            Some(Cause::NotRead | Cause::Closed | Cause::ReleaseTimeout)
        );
        let of_election = || {
            let lost = draft.first().at;
            changes
                .iter()
                .filter(|_| is_loss && !is_own_fault)
                .find(|(elected, _, failed)| {
                    elected.abs_diff(lost) <= EXPIRY && *failed <= lost + HEAD_START
                })
                .map(|(_, cause, _)| *cause)
        };
        draft.cause = draft
            .cause
            .or_else(|| index.cause_of(draft))
            .or_else(of_election)
            .filter(|cause| *cause != at);
    }
    // The effect of an effect is listed under their common cause.
    for at in 0..all.len() {
        let chain = std::iter::successors(all[at].cause, |cause| all[*cause].cause);
        all[at].cause = chain
            .take(8)
            .last()
            .filter(|root| all[*root].cause.is_none());
        if let Some(root) = all[at]
            .cause
            .filter(|_| matches!(all[at].what, Type::LockLost | Type::ShardLost))
        {
            all[root].has_cost = true;
        }
    }
}

impl<'a> Index<'a> {
    fn of(all: &[Draft<'a>]) -> Index<'a> {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (at, draft) in all.iter().enumerate().filter(|(_, draft)| !draft.is_merged) {
            let mut add = |subject, from, to: Option<Millis>| {
                index
                    .entry(subject)
                    .or_default()
                    .push((from, to.unwrap_or(Millis::MAX), at))
            };
            for episode in &draft.episodes {
                let last = episode.verdict.unwrap_or(episode.first).at;
                let until = episode
                    .end
                    .filter(|_| episode.is_back)
                    .unwrap_or(Millis::MAX)
                    .min(last + 10 * TAKEOVER);
                let member = &*episode.first.record.member;
                let subject = match draft.is_belief() {
                    true => Subject::Suspect(member),
                    false => Subject::Member(member, false),
                };
                add(subject, episode.first.at, Some(until));
                if draft.is_failure() {
                    add(Subject::Faulty(member), episode.first.at, Some(until));
                }
                if matches!(
                    draft.what,
                    Type::Absence(
                        Absence::Dead | Absence::Removed | Absence::Restarted | Absence::Left
                    )
                ) {
                    add(
                        Subject::Member(member, true),
                        episode.first.at,
                        Some(until.min(last + TAKEOVER)),
                    );
                }
            }
            for spell in &draft.spells {
                let first = &spell.failures[0].record;
                let subject = match (&first.lock, &first.app) {
                    (Some(lock), _) => Subject::Lock(lock),
                    (None, app) => Subject::App(&first.member, app.as_deref().unwrap_or_default()),
                };
                add(subject, spell.failures[0].at, spell.end);
            }
            let first = draft.first();
            if draft.what == Type::QuorumLost {
                // It is noticed a lease after it has begun.
                let began = first.began().saturating_sub(PAUSE);
                add(Subject::Quorum, began, draft.end);
            } else if matches!(draft.what, Type::ShardFailed | Type::ShardLost) {
                let group = first.record.group.as_deref().unwrap_or_default();
                add(Subject::Group(group), first.began(), draft.end);
            } else if draft.what == Type::Absence(Absence::Restarted) && draft.episodes.is_empty() {
                for &crash in &draft.own {
                    let member = Subject::Member(&crash.record.member, false);
                    add(member, crash.at, Some(crash.at));
                }
            }
        }
        Index(index)
    }

    /// The latest incident of the subject that has lasted until at most `lag` before the period.
    fn during(
        &self,
        subject: Subject<'_>,
        (first, last): (Millis, Millis),
        lag: Millis,
    ) -> Option<usize> {
        let periods = self.0.get(&subject)?.iter();
        let overlapping = periods
            .filter(|(from, to, _)| *from <= last + HEAD_START && first <= to.saturating_add(lag));
        overlapping.max().map(|(.., at)| *at)
    }

    fn cause_of(&self, draft: &Draft<'a>) -> Option<usize> {
        let first: &Timed = draft.first();
        let (span, moment) = ((first.at, draft.last().at), (first.at, first.at));
        let quorum = |lag| self.during(Subject::Quorum, moment, lag);
        let member = |lag| self.during(Subject::Member(&first.member, false), moment, lag);
        let suspect = || self.during(Subject::Suspect(&first.member), moment, 0);
        let lock = |name: &Option<String>| {
            self.during(
                Subject::Lock(name.as_deref()?),
                (first.at, first.at + PAUSE),
                PAUSE,
            )
        };
        let group = || self.during(Subject::Group(first.group.as_deref()?), moment, PAUSE);
        let mut losers = draft.from.iter().copied().chain(
            matches!(draft.what, Type::LockFree | Type::ShardFree)
                .then(|| draft.members())
                .into_iter()
                .flatten(),
        );
        match draft.what {
            Type::Absence(
                Absence::Suspect | Absence::Unreachable | Absence::Recovered | Absence::Restarted,
            ) => self.during(
                Subject::Quorum,
                (first.at, draft.end.unwrap_or(Millis::MAX - HEAD_START)),
                0,
            ),
            Type::LockLost | Type::ShardLost if first.cause == Some(Cause::NotRead) => {
                member(HEAD_START).or_else(suspect)
            }
            Type::LockLost | Type::ShardLost => member(HEAD_START)
                .or_else(|| quorum(EXPIRY))
                .or_else(suspect)
                .or_else(|| self.during(Subject::Member(&first.member, true), moment, EXPIRY)),
            Type::AppDown | Type::AppHealth if first.is_failure => lock(&first.under_lock)
                .or_else(|| member(0).filter(|_| first.cause == Some(Cause::Lost))),
            Type::Condition(Condition::ServiceDown) => (first.app.as_deref())
                .and_then(|app| self.during(Subject::App(&first.member, app), moment, HEAD_START))
                .or_else(|| lock(&first.under_lock))
                .or_else(|| member(EXPIRY)),
            Type::RunInterrupted | Type::RunMissed => member(HEAD_START).or_else(|| quorum(0)),
            Type::Condition(Condition::LockVacant) => lock(&first.lock).or_else(|| quorum(EXPIRY)),
            Type::Condition(Condition::ShardsUnowned | Condition::ShardsFailing) => {
                group().or_else(|| quorum(EXPIRY))
            }
            // A program releases a lock by itself, unless its member has ended.
            Type::LockFree | Type::LockHeld => {
                losers.find_map(|of| self.during(Subject::Member(of, true), span, 0))
            }
            Type::Coordinator | Type::ShardFree | Type::ShardOwned => losers
                .find_map(|of| self.during(Subject::Member(of, false), span, PAUSE))
                .or_else(|| quorum(PAUSE).filter(|_| !draft.from.is_empty())),
            // The coordinator moves locks off a faulty member without any user's request.
            Type::Action(Action::Moved) if first.user.is_none() => {
                self.during(Subject::Faulty(&first.member), moment, 0)
            }
            Type::Absence(_)
            | Type::Action(_)
            | Type::Operation(_)
            | Type::Joined
            | Type::Tags
            | Type::AgentStarted
            | Type::QuorumLost
            | Type::SelfRemoved
            | Type::AppUp
            | Type::AppDown
            | Type::AppHealth
            | Type::CrashLoop
            | Type::LockFailed
            | Type::ShardFailed
            | Type::Run => None,
        }
    }
}
