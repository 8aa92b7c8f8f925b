//! Checks based on the agent's status: its version, timers and dropped messages.

use std::time::Duration;

use muster_client::Error;
use muster_swim::SeedError;

use super::finding::Finding;
use crate::cli::output::messages;
use crate::settings::human;
use crate::shapes::{Dropped, Status};

/// The local health score from which the `timers` check fails.
const STARVED: u8 = 4;

/// Reports the agent that responded, and warns if its version differs from this program's.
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
        format!(
            "{found}, but this command is muster {}",
            env!("CARGO_PKG_VERSION")
        ),
        "use the same version of `muster` as the agent, or restart the agent with this version",
    )
}

/// Reports that the agent does not let this user read its status.
pub(super) fn refused(error: &Error) -> Finding {
    Finding::fail(
        "agent",
        format!("an agent is running, but {}", messages::describe(error)),
        "run this as root or as the agent's user; the other checks of the agent were skipped",
    )
}

/// Reports that no agent responded.
pub(super) fn silent(error: &Error) -> Finding {
    let text = messages::describe(error);
    // Keep the list of sockets, but drop the advice on the last line.
    let lines: Vec<&str> = text.lines().collect();
    let (Error::NoAgent(_), [what, places @ .., _]) = (error, &lines[..]) else {
        let advice =
            "check the agent's log; if it stays unresponsive, stop it with TERM and restart it";
        return Finding::fail("agent", text.replace('\n', " "), advice);
    };
    let places: Vec<&str> = places.iter().map(|place| place.trim()).collect();
    let other = crate::cli::output::demo::advice();
    let other = other
        .as_deref()
        .unwrap_or("specify its socket with --socket");
    Finding::fail(
        "agent",
        format!("{what} {}", places.join("; ")),
        format!(
            "start an agent with `muster agent`, or {other}; the checks that need an agent were \
             skipped"
        ),
    )
}

/// The outage tolerance, and whatever undercuts it.
pub(super) fn outages(status: &Status) -> Vec<Finding> {
    let advice =
        "a shorter outage may cause a failover; `muster settings` shows each value's source";
    let warn = |text: &String| Finding::warn("outages", text, advice);
    if !status.tolerance_warnings.is_empty() {
        return status.tolerance_warnings.iter().map(warn).collect();
    }
    let tolerance = human(Duration::from_millis(status.outage_tolerance_ms));
    let found = format!("all members tolerate an outage of {tolerance}");
    vec![Finding::ok("outages", found)]
}

/// Checks the local health score. `is_unheard` means that some buddies do not respond, which also
/// worsens the score.
pub(super) fn timers(status: &Status, is_unheard: bool) -> Finding {
    let state = match status.health {
        0 => "the agent keeps up",
        1..STARVED if status.stats.late == 0 => "the agent is poorly connected",
        1..STARVED => "the agent is sometimes slow",
        _ => "the agent is short of CPU or poorly connected",
    };
    let late = status.stats.late;
    let found = format!("{state}; timers fired late {late} times since startup");
    let advice = if is_unheard || status.stats.late == 0 {
        "other members respond late or suspect this one: check its network, and the buddies \
         below. Until then, it detects failures more slowly"
    } else {
        "give the agent more CPU time (nice, cgroup limits, less load on the host), and check the \
         network for packet loss. Until then, it detects failures more slowly"
    };
    match status.health {
        0 => Finding::ok("timers", found),
        1..STARVED => Finding::warn("timers", found, advice),
        _ => Finding::fail("timers", found, advice),
    }
}

/// Reports messages that were dropped because of their cluster name, version, format or key.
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
    let foreign_seeds: Vec<&str> = seeds
        // A cluster with the same name has a finding of its own.
        .filter(|_| status.conflict.is_none())
        .filter(|seed| !seed.joined && seed.last_error.as_ref() == Some(&other))
        .map(|seed| seed.seed.as_str())
        .collect();
    let name = format!("cluster {:?}", status.cluster);
    let names = "give all members the same --cluster, or move the other cluster to another port \
        and out of the seed lists";
    let names = match (&foreign_seeds[..], cluster) {
        ([], 0) => Finding::ok("name", format!("{name}: no traffic under another name")),
        ([], count) => {
            let found = format!("{name}: rejected {count} messages from another cluster");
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
    let undecryptable = counted(
        "key",
        key + unsealed + forged,
        "messages that could not be decrypted",
        "check that all members have a --key-file, and compare their keys with `muster keys list \
         FILE`; if the keys match, the messages were corrupted, forged, or meant for another \
         member or cluster",
    );
    vec![
        names,
        counted(
            "version",
            version,
            "messages with an unsupported protocol version",
            "upgrade the members until they are at most one release apart; `muster status` shows \
             each member's version",
        ),
        counted(
            "strangers",
            malformed,
            "malformed or non-Muster messages",
            "another program is sending to this port; move that program or the agent (--bind) to \
             another port",
        ),
        undecryptable,
    ]
}

#[cfg(test)]
mod tests;
