//! What the agent says of itself: whether it takes part, runs in time, and what it had to drop.

use std::time::SystemTime;

use muster_client::Error;
use muster_swim::{SeedError, limits};

use super::finding::Finding;
use crate::cli::output::ago;
use crate::cli::status::FaultTolerance;
use crate::cli::words;
use crate::shapes::{Dropped, Member, Status};

/// From this score on it hardly trusts itself.
const STARVED: u8 = 4;

/// The states of members that are missing, as the API is asked for them. Who left is not.
pub(super) const GONE: &str = "unreachable,dead";

/// Missing members that are named.
const SHOWN: usize = 4;

/// The agent that was asked.
pub(super) fn answers(status: &Status, socket: &str) -> Finding {
    let found = format!(
        "{} at {} in cluster {} answers at {socket} (muster {}, pid {})",
        status.name, status.addr, status.cluster, status.version, status.pid
    );
    if status.version == env!("CARGO_PKG_VERSION") {
        return Finding::ok("agent", found);
    }
    Finding::warn(
        "agent",
        format!("{found}, and this is muster {}", env!("CARGO_PKG_VERSION")),
        "use the `muster` of the agent's version, or restart the agent with this one",
    )
}

/// Nobody answers.
pub(super) fn silent(error: &Error) -> Finding {
    let text = words::of_error(error);
    // Where it looked, without what it advises.
    let lines: Vec<&str> = text.lines().collect();
    let (Error::NoAgent(_), [what, places @ .., _]) = (error, &lines[..]) else {
        let advice = "see its log; end it with TERM and start it again when it stays so";
        return Finding::fail("agent", text.replace('\n', " "), advice);
    };
    let places: Vec<&str> = places.iter().map(|place| place.trim()).collect();
    Finding::fail(
        "agent",
        format!("{what} {}", places.join("; ")),
        "start one with `muster agent`, or name its socket with --socket; what needs an agent is \
         not checked",
    )
}

/// Whether it takes part in decisions.
pub(super) fn cluster(status: &Status, unready: Option<&str>) -> Finding {
    let known: u64 = status.members.values().sum();
    let alive = status.members.get("alive").copied().unwrap_or_default();
    let found = format!(
        "{}, quorum {}, {alive} of {known} known members alive",
        status.lifecycle, status.quorum
    );
    let found = match &status.awaits {
        Some(awaited) => format!("{found}; waits {awaited}"),
        None => found,
    };
    if let Some(conflict) = &status.conflict {
        return Finding::fail(
            "cluster",
            format!("{found}; a cluster of the same name and another history ({conflict}) was met"),
            "one of the two must go: stop its members, move their data directories away, and have \
             them join the other",
        );
    }
    if status.lifecycle == "removed" {
        let advice = "stop that one, or start this one under another name with --name";
        return Finding::fail("cluster", found, advice);
    }
    match (&*status.quorum, unready) {
        ("held", None) => Finding::ok("cluster", found),
        ("held", Some(reason)) => Finding::fail(
            "cluster",
            format!("{found}; this member is not one of those agreed on: {reason}"),
            "the others must reach it for 5 s, after several removals for up to 5 minutes: look at \
             its address and the buddies below, and run `muster doctor` on another host, too",
        ),
        ("lost", _) => Finding::fail(
            "cluster",
            found,
            "run `muster status` on another host: where the quorum is held there, this host is cut \
             off, so mend its network; else start the missing voters again, and when a majority of \
             them is gone for good see `muster recover --help`",
        ),
        _ => Finding::warn(
            "cluster",
            found,
            "nothing is agreed yet: `muster status` says who is waited for, and the seeds below who \
             answers",
        ),
    }
}

/// How many more voters may fail.
pub(super) fn voters(status: &Status) -> Option<Finding> {
    let tolerance = FaultTolerance::of(status)?;
    let found = format!("{}; {tolerance}", status.voters.join(", "));
    let advice = "restart the voters that are down, or add a member, which replaces one within \
                  seconds; `muster members` shows their states";
    Some(match (tolerance.is_reduced(), tolerance.full) {
        (true, _) => Finding::warn("voters", found, advice),
        (false, 0) => Finding::ok("voters", found + "; to tolerate a failure, three must vote"),
        (false, _) => Finding::ok("voters", found),
    })
}

/// Who is missing.
pub(super) fn members(gone: &[Member], now: SystemTime) -> Finding {
    let Some(first) = gone.first() else {
        return Finding::ok("members", "nobody who was here is missing");
    };
    let shown = gone.iter().take(SHOWN).map(|member| {
        let span = ago(&member.since, now);
        format!(
            "{} at {} has been {} for {span}",
            member.name, member.addr, member.state
        )
    });
    let more = match gone.len().saturating_sub(SHOWN) {
        0 => String::new(),
        more => format!(", and {more} more"),
    };
    let found = shown.collect::<Vec<_>>().join(", ") + &more;
    let advice = format!(
        "`muster explain {}` says why; see whether the host and its agent run, and run `muster \
         doctor` there",
        first.name
    );
    Finding::warn("members", found, advice)
}

/// Whether its own timers run in time. `is_unheard`: it does not hear some of its buddies, which
/// makes it doubt itself as well.
pub(super) fn timers(status: &Status, is_unheard: bool) -> Finding {
    let found = format!(
        "health {} of {}, ran late {} times since its start",
        status.health,
        limits::HEALTH,
        status.stats.late
    );
    let advice = if is_unheard || status.stats.late == 0 {
        "the others do not answer it in time, or hold it for dead: look at its network, and at the \
         buddies below. It trusts its own findings less until then"
    } else {
        "give the agent more processor time (nice, cgroup limits, fewer neighbours on the host) and \
         look for a lossy network: it trusts its own findings less until then"
    };
    match status.health {
        0 => Finding::ok("timers", found),
        1..STARVED => Finding::warn("timers", found, advice),
        _ => Finding::fail("timers", found, advice),
    }
}

/// What was dropped because it came from somebody who does not belong here.
pub(super) fn drops(status: &Status) -> Vec<Finding> {
    let Dropped {
        malformed,
        version,
        cluster,
        unsealed,
        key,
        forged,
        ..
    } = status.stats.dropped;
    let other = SeedError::OtherCluster.to_string();
    let seeds = status.seeds.iter();
    let strangers: Vec<&str> = seeds
        .filter(|seed| !seed.joined && seed.last_error.as_ref() == Some(&other))
        .map(|seed| seed.seed.as_str())
        .collect();
    let name = format!("cluster {:?}", status.cluster);
    let names = "give all members the same --cluster, or the other cluster another port or seeds";
    let names = match (&strangers[..], cluster) {
        ([], 0) => Finding::ok("name", format!("{name}: nothing came from another cluster")),
        ([], count) => {
            let found = format!("{name}: {count} messages of another cluster were refused");
            Finding::warn("name", found, names)
        }
        (seeds, _) => {
            let found = format!("{name}: another cluster answers at {}", seeds.join(", "));
            Finding::fail("name", found, names)
        }
    };
    let counted = |check, count, what: &str, advice: &str| match count {
        0 => Finding::ok(check, format!("no {what}")),
        count => Finding::warn(check, format!("{count} {what} dropped"), advice),
    };
    let sealed = counted(
        "key",
        key + unsealed + forged,
        "messages that do not open with the keys of this member",
        "compare the keys of all members (`muster keys list FILE`), and whether all have a \
         --key-file; what has their key and does not open is damaged, forged, for another member or \
         of another cluster",
    );
    vec![
        names,
        counted(
            "version",
            version,
            "messages of another protocol version",
            "bring all members to versions that are next to each other; `muster status` on each \
             tells its version",
        ),
        counted(
            "strangers",
            malformed,
            "messages that are none of Muster's",
            "something else sends to this port: give one of the two another port (--bind)",
        ),
        sealed,
    ]
}

#[cfg(test)]
mod tests;
