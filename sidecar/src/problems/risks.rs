//! Describes what has not failed yet, but would spoil a failover.

use std::collections::BTreeSet;

use muster_client::shapes::OpenProblem;
use muster_swim::Name;

use super::{MEMBERS, problem};
use crate::history::Sentence;

/// `members` has the member of each standby.
pub(crate) fn of_ineligible_standbys(lock: &str, members: &[Name]) -> OpenProblem {
    let mut line = Sentence::default();
    line.text("Lock ")
        .name("lock", Some(lock))
        .text(" cannot fail over, because no standby is eligible. Its standbys are on ")
        .members(&distinct(members));
    let advice = "`muster explain --lock NAME` shows why each standby is not eligible";
    with_members(
        problem("standbys-ineligible", Some(lock), line, advice),
        members,
    )
}

/// `members` has the member of each endpoint without that lock.
pub(crate) fn of_mixed_service(service: &str, lock: &str, members: &[Name]) -> OpenProblem {
    let mut line = Sentence::default();
    line.text("Service ")
        .name("service", Some(service))
        .text(" belongs to lock ")
        .name("lock", Some(lock))
        .text(", but also lists endpoints without that lock, on ")
        .members(&distinct(members));
    let advice = "clients that expect the leader also reach those endpoints; run them under \
                  the same `muster lock`, or give them another service name. Leaders under different \
                  locks need different tags";
    with_members(
        problem("service-mixed", Some(service), line, advice),
        members,
    )
}

/// `values` has texts such as `lease is 5s`.
pub(crate) fn of_retained_timing(member: &Name, values: &[String]) -> OpenProblem {
    let mut line = Sentence::default();
    line.text("The settings of the absent member ")
        .name("member", Some(member.as_str()))
        .text(format!(" still slow every failover: {}", values.join(", ")));
    let advice = format!("run `muster remove {member}`, or restart it with lower values");
    with_members(
        problem("timing-retained", Some(member.as_str()), line, advice),
        std::slice::from_ref(member),
    )
}

fn distinct(members: &[Name]) -> BTreeSet<&str> {
    members.iter().map(Name::as_str).collect()
}

fn with_members(mut problem: OpenProblem, members: &[Name]) -> OpenProblem {
    let names = distinct(members).into_iter().take(MEMBERS);
    (problem.members, problem.count) = (names.map(str::to_owned).collect(), members.len() as u64);
    problem
}
