//! Converts the agreed state: the coordinator, the lineage and the evidence for verdicts.

use std::time::{Duration, SystemTime};

use muster_swim::{
    Agreement, CaseFile, Finding, Lineage, MemberInfo, Name, OpenCase, Reason, State,
};

use super::{Case, Coordinator, Evidence, Hearing, Suspicion, Testimony, millis, rfc3339};
use crate::clock::Clock;

/// Describes the coordinator, if there is one. `me` is the local member.
pub(crate) fn coordinator(agreement: &Agreement, me: &Name) -> Option<Coordinator> {
    let name = agreement.coordinator.as_ref()?;
    Some(Coordinator {
        name: name.to_string(),
        addr: agreement.coordinator_addr,
        epoch: agreement.epoch.0,
        lease_ms: agreement.lease_left.map(millis),
        is_self: name == me,
    })
}

/// Formats a lineage in hexadecimal: the cluster's random ID, then the number of recoveries.
pub(crate) fn lineage_word(lineage: Lineage) -> String {
    format!("{:016x}{:04x}", lineage.family, lineage.generation)
}

/// Collects the evidence against a member, or returns `None` if there is none.
pub(crate) fn evidence(
    name: &str,
    member: Option<&MemberInfo>,
    accusers: &[Name],
    open: Option<&OpenCase>,
    files: &[CaseFile],
    clock: &Clock,
) -> Option<Evidence> {
    let evidence = Evidence {
        name: name.to_owned(),
        suspicion: member.and_then(|member| suspicion(member, accusers, clock)),
        hearing: open.map(|case| hearing(case, clock)),
        cases: files.iter().map(|file| case(file, clock)).collect(),
    };
    let is_any =
        evidence.suspicion.is_some() || evidence.hearing.is_some() || !evidence.cases.is_empty();
    is_any.then_some(evidence)
}

fn suspicion(member: &MemberInfo, accusers: &[Name], clock: &Clock) -> Option<Suspicion> {
    match member.state {
        State::Suspect | State::Degraded | State::Unreachable => Some(Suspicion {
            state: member.state.as_str().into(),
            since: rfc3339(clock.wall(member.since)),
            accusers: accusers.iter().map(ToString::to_string).collect(),
        }),
        State::Alive | State::Left | State::Dead => None,
    }
}

fn hearing(case: &OpenCase, clock: &Clock) -> Hearing {
    let begun = clock.wall(case.opened);
    let testimonies = case.testimonies.iter();
    Hearing {
        instance: case.instance.0,
        since: rfc3339(begun),
        testimonies: testimonies.map(|report| testimony(report, begun)).collect(),
    }
}

/// Converts an observer's report. `begun` is the time of the case's first report.
fn testimony(report: &muster_swim::Testimony, begun: SystemTime) -> Testimony {
    let after = Duration::from_millis(report.after_ms.into());
    let (finding, silence) = match report.finding {
        Finding::Reached => ("reached", None),
        Finding::Unreached(silence) => ("unreached", Some(silence.as_str().into())),
        Finding::NoTestimony => ("no-testimony", None),
    };
    Testimony {
        by: report.by.to_string(),
        asked: report.asked,
        finding: finding.into(),
        silence,
        at: rfc3339(begun + after),
        after_ms: report.after_ms,
        weight: report.weight,
    }
}

pub(crate) fn case(file: &CaseFile, clock: &Clock) -> Case {
    let evidence = &*file.evidence;
    let at = clock.wall(file.at);
    let begun = at - Duration::from_millis(evidence.took_ms.into());
    let testimonies = evidence.testimonies.iter();
    Case {
        instance: file.instance.0,
        view: file.view.0,
        at: rfc3339(at),
        removed: file.removed,
        reason: evidence.reason.as_str().into(),
        asked_at: match &evidence.reason {
            Reason::Operator { at } => Some(at.to_string()),
            Reason::Unreached | Reason::Disputed | Reason::DegradedTooLong => None,
        },
        took_ms: evidence.took_ms,
        testimonies: testimonies.map(|report| testimony(report, begun)).collect(),
    }
}
