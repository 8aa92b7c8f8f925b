//! Tells a cluster that has lost its quorum from a member that was cut off from it. What such a
//! member has believed meanwhile is a part of its own incident.

use std::collections::{BTreeMap, BTreeSet};

use super::episodes::Episode;
use super::grouping::{LONGEST, PAUSE};
use super::spells::TAKEOVER;
use super::types::{Absence, Type};
use super::{Draft, Timed};
use crate::history::{Kind, Millis};

/// The voters need this long to decide, so a decision just before a return proves no quorum.
const RETURN: Millis = 1000;

/// A period in which one agent had no quorum, or was outside the view.
struct Loss<'a> {
    start: &'a Timed,
    regained: Option<&'a Timed>,
    end: Option<Millis>,
}

/// `has_quorum` is that of this agent now. Returns the positions of the beliefs that have become a
/// part of another member's incident, whose start they would falsify.
pub(super) fn attribute<'a>(
    all: &mut Vec<Draft<'a>>,
    records: &'a [Timed],
    has_quorum: bool,
) -> BTreeSet<usize> {
    // The periods in which each member could not know, and the incidents of those.
    let mut blind: Vec<(&str, Millis, Millis, usize)> = Vec::new();
    for (at, draft) in all
        .iter()
        .enumerate()
        .filter(|(_, draft)| draft.what != Type::Absence(Absence::Left))
    {
        for episode in draft.episodes.iter().filter(|of| of.agreed_at().is_some()) {
            blind.push((
                &episode.first.member,
                episode.first.at,
                episode.end.unwrap_or(Millis::MAX),
                at,
            ));
        }
    }
    let mut shared: Option<usize> = None;
    let losses = losses(records, has_quorum);
    for loss in &losses {
        let (member, end) = (&*loss.start.member, loss.end.unwrap_or(Millis::MAX));
        let is_own = loss.start.kind == Kind::QuorumLost && has_kept_quorum(loss, &losses, records);
        let suspicion = || own_suspicion(all, loss).filter(|_| is_own);
        if let Some(at) = own_incident(all, loss).or_else(suspicion) {
            all[at]
                .related
                .extend([loss.start].into_iter().chain(loss.regained));
            if !all[at].is_belief() {
                blind.push((member, loss.start.at.saturating_sub(PAUSE), end, at));
            }
            continue;
        }
        if is_own {
            continue;
        }
        let what = if loss.start.kind == Kind::QuorumLost {
            Type::QuorumLost
        } else {
            Type::SelfRemoved
        };
        let overlaps = |at: &usize| {
            what == Type::QuorumLost && all[*at].end.is_none_or(|end| loss.start.at <= end + RETURN)
        };
        let at = shared.filter(overlaps).unwrap_or_else(|| {
            all.push(Draft {
                end: loss.end,
                ..Draft::new(what)
            });
            all.len() - 1
        });
        shared = (what == Type::QuorumLost).then_some(at).or(shared);
        all[at].own.push(loss.start);
        all[at].related.extend(loss.regained);
        all[at].end = all[at].end.into_iter().chain(loss.end).reduce(Millis::max);
    }
    merge_returns(all);
    link_late_verdicts(all);
    let mut misleading = BTreeSet::new();
    for at in 0..all.len() {
        let incident_of = |observer: &str, record: &Timed| {
            let is_during = |from: Millis, to: Millis| {
                from <= record.at + PAUSE && record.at <= to.saturating_add(RETURN)
            };
            blind
                .iter()
                .find(|(member, from, to, _)| *member == observer && is_during(*from, *to))
                .map(|(.., at)| *at)
        };
        let own_incident = |record: &Timed| incident_of(record.by.as_deref()?, record);
        // The voters also mark a member as degraded that only an isolated one fails to reach.
        let is_absence = |owner: &usize| all[*owner].what != Type::Absence(Absence::Degraded);
        let accusers = all[at].records().flat_map(|record| {
            let testimonies = record.evidence.iter().flat_map(|case| &case.testimonies);
            let accusing = testimonies.filter(|of| of.finding == "unreached");
            accusing.map(move |of| (&of.by, record))
        });
        let accusers: Option<Vec<usize>> = accusers
            .map(|(by, record)| incident_of(by, record).filter(is_absence))
            .collect();
        let is_disputed =
            all[at].what == Type::Absence(Absence::Degraded) && all[at].loss_percent().is_none();
        let accusers = accusers.filter(|accusers| is_disputed && !accusers.is_empty());
        let agreed = all[at]
            .episodes
            .iter()
            .filter(|of| of.agreed_at().is_some());
        let hints = agreed.flat_map(|of| of.records());
        let hints = hints.filter(|record| own_incident(record).is_some());
        misleading.extend(hints.map(|record| record.position));
        let owners: Option<Vec<usize>> = all[at]
            .own
            .iter()
            .map(|record| own_incident(record))
            .collect();
        if let Some(owners) = owners.filter(|_| all[at].is_belief()).or(accusers) {
            let believed: Vec<&Timed> = all[at].records().collect();
            all[owners[0]].related.extend(believed);
            all[at].is_merged = true;
        }
    }
    for crash in records
        .iter()
        .filter(|record| record.kind == Kind::AgentCrashed)
    {
        add_crash(all, crash);
    }
    misleading
}

/// When a quorum returns, the voters may decide on the reports of the time without it, just before
/// the last members answer again. That is no further outage.
fn merge_returns(all: &mut [Draft<'_>]) {
    let is_loss = |draft: &Draft<'_>| draft.what == Type::QuorumLost;
    let losses: Vec<usize> = (0..all.len()).filter(|at| is_loss(&all[*at])).collect();
    for at in 0..all.len() {
        let draft = &all[at];
        if !matches!(
            draft.what,
            Type::Absence(Absence::Outage | Absence::Degraded)
        ) {
            continue;
        }
        let is_part = |loss: &usize| {
            let (start, end) = (all[*loss].first().at, all[*loss].end);
            let agreed = draft.episodes.iter().map(Episode::agreed_at);
            let mut agreed = agreed.flatten();
            end.is_some_and(|end| agreed.all(|time| (start..=end + RETURN).contains(&time)))
        };
        let Some(loss) = losses.iter().copied().find(is_part) else {
            continue;
        };
        if draft.what == Type::Absence(Absence::Outage) {
            let records: Vec<&Timed> = draft.records().collect();
            all[loss].related.extend(records);
            all[at].is_merged = true;
        } else {
            all[at].cause = Some(loss);
        }
    }
}

/// When a quorum returns, a member that is restarting may or may not be declared dead first. Its
/// absence belongs to the loss either way. A member that stays away has an incident of its own.
fn link_late_verdicts(all: &mut [Draft<'_>]) {
    let periods = all
        .iter()
        .enumerate()
        .filter(|(_, draft)| draft.what == Type::QuorumLost);
    let periods = Vec::from_iter(periods.filter_map(|(at, of)| Some((at, of.first().at, of.end?))));
    for death in all
        .iter_mut()
        .filter(|draft| draft.what == Type::Absence(Absence::Dead))
    {
        let loss = periods.iter().find(|(_, start, end)| {
            death.episodes.iter().all(|of| {
                let has_waited =
                    of.first.at <= *end && of.verdict.is_some_and(|of| of.at >= *start);
                has_waited && of.is_back && of.end <= Some(end + TAKEOVER)
            })
        });
        death.cause = loss.map(|(at, ..)| *at);
    }
}

fn losses(records: &[Timed], has_quorum: bool) -> Vec<Loss<'_>> {
    let (mut all, mut open): (Vec<Loss<'_>>, BTreeMap<(&str, &Kind), usize>) = Default::default();
    for record in records {
        if matches!(record.kind, Kind::QuorumLost | Kind::SelfRemoved) {
            open.entry((&record.member, &record.kind))
                .or_insert_with(|| {
                    all.push(Loss {
                        start: record,
                        regained: None,
                        end: None,
                    });
                    all.len() - 1
                });
        }
        // An agent that restarts while it has no quorum never reports its return.
        let ends = [
            (&Kind::QuorumLost, Kind::QuorumRegained),
            (&Kind::SelfRemoved, Kind::SelfReadmitted),
        ];
        for at in ends
            .iter()
            .filter(|(_, end)| record.kind == *end || record.kind == Kind::MemberUp)
            .filter_map(|(kind, _)| open.remove(&(&*record.member, *kind)))
        {
            (all[at].regained, all[at].end) = (Some(record), Some(record.at));
        }
    }
    // Its agent has not returned, or has not told of it.
    for at in open.into_values().filter(|_| has_quorum) {
        let start = all[at].start.at;
        let is_decision = |of: &&Timed| {
            of.at > start
                && matches!(
                    of.kind,
                    Kind::CoordinatorChanged | Kind::MemberUp | Kind::QuorumRegained
                )
        };
        all[at].end = Some(records.iter().find(is_decision).map_or(start, |of| of.at));
    }
    all
}

/// Whether one other member has been the coordinator throughout, and has lost no quorum itself.
fn has_kept_quorum(loss: &Loss<'_>, losses: &[Loss<'_>], records: &[Timed]) -> bool {
    let (start, Some(end)) = (loss.start, loss.regained) else {
        return false;
    };
    let last_change = |time: Millis| {
        let earlier = &records[..records.partition_point(|of| of.at <= time)];
        earlier
            .iter()
            .rfind(|of| of.kind == Kind::CoordinatorChanged)
    };
    let overlapping = losses.iter().filter(|other| {
        other.start.at <= end.at + PAUSE && other.end.is_none_or(|at| at + RETURN >= start.at)
    });
    let affected: BTreeSet<&str> = overlapping.map(|other| &*other.start.member).collect();
    // An election just after the loss shows that it was shared, unless a later failure explains it.
    let has_failed_later = |change: &&Timed| {
        let since = &records[records.partition_point(|of| of.at < start.began())..];
        let mut hints = since
            .iter()
            .take_while(|of| of.at <= end.at + RETURN)
            .filter(|of| matches!(of.kind, Kind::MemberSuspect | Kind::MemberUnreachable));
        let first = hints.find(|of| of.member == change.member);
        affected.len() == 1 && first.is_some_and(|of| of.at > end.at)
    };
    let change = last_change(end.at)
        .filter(has_failed_later)
        .or_else(|| last_change(end.at + RETURN));
    change
        .is_some_and(|change| change.at + RETURN <= start.at && !affected.contains(&*change.member))
}

/// The incident in which others have suspected the member during its loss.
fn own_suspicion(all: &[Draft<'_>], loss: &Loss<'_>) -> Option<usize> {
    let start = loss.start;
    all.iter().position(|draft| {
        draft.episodes.iter().any(|of| {
            of.first.member == start.member
                && of.first.at <= start.at
                && of.end.is_none_or(|back| back + RETURN >= start.at)
        })
    })
}

/// The incident of the member, if the voters have decided without it during its loss.
fn own_incident(all: &[Draft<'_>], loss: &Loss<'_>) -> Option<usize> {
    let (start, is_removal) = (loss.start, loss.start.kind == Kind::SelfRemoved);
    let end = loss.regained.map_or(Millis::MAX, |record| record.at);
    all.iter().position(|draft| {
        draft
            .episodes
            .iter()
            .filter(|of| of.first.member == start.member)
            .any(|episode| {
                // A paused agent notices its loss only when it is about to return.
                let is_before_return =
                    |at: Millis| is_removal || at + RETURN <= end || at <= start.at;
                let is_same = episode.first.instance == start.instance;
                is_same
                    && episode
                        .agreed_at()
                        .is_some_and(|at| is_before_return(at) && at <= start.at + 3 * PAUSE)
                    && episode.end.is_none_or(|back| back + RETURN >= start.at)
            })
    })
}

/// An agent has found that its last run has not stopped. Usually the others have seen that.
fn add_crash<'a>(all: &mut Vec<Draft<'a>>, crash: &'a Timed) {
    let is_seen = |draft: &Draft<'_>| {
        let mut own = draft
            .episodes
            .iter()
            .filter(|of| of.first.member == crash.member);
        // If an earlier instance has ended the episode, the crash came afterwards.
        let is_earlier = |of: &Timed| of.kind == Kind::MemberUp && of.instance < crash.instance;
        let has_ended_it = own.any(|of| {
            of.first.instance < crash.instance
                && of.end.is_none_or(|end| end + PAUSE >= crash.at)
                && !of.records().any(is_earlier)
        });
        has_ended_it && !draft.is_merged && !draft.is_belief()
    };
    if let Some(at) = all.iter().position(is_seen) {
        return all[at].related.push(crash);
    }
    // Members that fail together have no witness, so each reports its own crash.
    let continues = |draft: &&mut Draft<'_>| {
        draft.first().kind == Kind::AgentCrashed
            && crash.at <= (draft.last().at + PAUSE).min(draft.first().at + LONGEST)
            && draft.own.iter().all(|record| record.member != crash.member)
    };
    match all.last_mut().filter(continues) {
        Some(draft) => {
            draft.own.push(crash);
            draft.end = Some(crash.at);
        }
        None => all.push(Draft {
            own: vec![crash],
            end: Some(crash.at),
            ..Draft::new(Type::Absence(Absence::Restarted))
        }),
    }
}
