//! The one report of a conflict, for the log, `status`, `doctor` and `join`.

use super::Status;

/// How to end a conflict.
pub(crate) const CONFLICT_ADVICE: &str = "to keep both clusters, restart each agent that has a host \
    of the other as a seed, without that seed, and `muster remove` any dead member whose address the \
    other now has; to unite them, stop the members of one, move their data directories away, and \
    start them with seeds of the other";

pub(crate) fn describe_conflict(status: &Status) -> Option<String> {
    let id = status.conflict.as_ref()?;
    let at = status
        .conflict_addr
        .as_ref()
        .map(|addr| format!(" at {addr}"));
    let origin = match status.lineage.as_ref() == Some(id) {
        true => ", also this one's: one of them was started from copies of the other's disks",
        false => "",
    };
    Some(format!(
        "found a separate cluster with the same name (ID {id}{origin}){}",
        at.unwrap_or_default()
    ))
}
