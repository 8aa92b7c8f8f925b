//! Checks the seeds: whether and how fast each name resolves, and whether the agent could join it.

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use muster_swim::SeedError;

use super::finding::Finding;
use crate::cli::support::own_address::OwnAddress;
use crate::settings::ZONED;

/// The time allowed for name resolution. Resolvers themselves give up after ten seconds or more.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A resolver that takes longer delays every join.
const SLOW: Duration = Duration::from_secs(1);

/// The maximum number of addresses listed for a seed.
const MAX_LISTED: usize = 4;

/// A seed, and the agent's result with it.
#[derive(Clone, Debug)]
pub(super) struct Seed {
    pub(super) name: String,
    pub(super) joined: bool,
    pub(super) last_error: Option<String>,
}

/// The result of resolving a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resolved {
    /// The addresses, or the resolver's error.
    pub(super) outcome: Result<Vec<SocketAddr>, String>,
    pub(super) took: Duration,
}

/// Resolves all seeds in parallel, and checks each. `own` recognizes this member's addresses.
pub(super) fn check(seeds: &[Seed], own: &OwnAddress) -> Vec<Finding> {
    if seeds.is_empty() {
        let found = "none configured: this member waits for others to join it";
        return vec![Finding::ok("seeds", found)];
    }
    let (sender, receiver) = mpsc::channel();
    for (number, seed) in seeds.iter().enumerate() {
        let (sender, name) = (sender.clone(), seed.name.clone());
        thread::spawn(move || {
            let began = Instant::now();
            let found = name.to_socket_addrs().map(Iterator::collect);
            let resolved = Resolved {
                outcome: found.map_err(|error| error.to_string()),
                took: began.elapsed(),
            };
            // The receiver is gone if the lookup timed out.
            let _ = sender.send((number, resolved));
        });
    }
    let mut answers = vec![None; seeds.len()];
    let until = Instant::now() + RESOLVE_TIMEOUT;
    while answers.iter().any(Option::is_none) {
        let left = until.saturating_duration_since(Instant::now());
        let Ok((number, resolved)) = receiver.recv_timeout(left) else {
            break;
        };
        answers[number] = Some(resolved);
    }
    judge_all(seeds, &answers, |addr| own.matches(*addr))
}

/// Grades each seed. It is normal for one seed to be this member, because all members share the
/// list, but not for all of them.
fn judge_all(
    seeds: &[Seed],
    answers: &[Option<Resolved>],
    is_own: impl Fn(&SocketAddr) -> bool,
) -> Vec<Finding> {
    // A seed that the agent failed to join is not the agent itself.
    let is_self = |(seed, resolved): (&Seed, &Option<Resolved>)| {
        let addresses = resolved
            .as_ref()
            .and_then(|known| known.outcome.as_ref().ok());
        seed.last_error.is_none()
            && addresses.is_some_and(|known| !known.is_empty() && known.iter().all(&is_own))
    };
    let all = || seeds.iter().zip(answers);
    let judge = |(seed, resolved)| judge(seed, Option::as_ref(resolved), is_self((seed, resolved)));
    let mut findings: Vec<Finding> = all().map(judge).collect();
    if all().all(is_self) {
        findings.push(Finding::warn(
            "seeds",
            "every seed is this member itself",
            "add other members to --join, or use a DNS name that resolves to several",
        ));
    }
    findings
}

fn judge(seed: &Seed, resolved: Option<&Resolved>, is_self: bool) -> Finding {
    let name = &seed.name;
    let resolver =
        "check the seed for a typo (--join), then /etc/resolv.conf, /etc/hosts and the name server";
    if name.contains('%') {
        return Finding::fail("seeds", format!("{name} has an IPv6 zone"), ZONED);
    }
    let Some(Resolved { outcome, took }) = resolved else {
        let found = format!("{name}: no response from the resolver within {RESOLVE_TIMEOUT:?}");
        return Finding::fail("seeds", found, resolver);
    };
    let addresses = match outcome {
        Ok(addresses) if !addresses.is_empty() => addresses,
        Ok(_) => {
            let found = format!("{name} resolves to no address");
            return Finding::fail("seeds", found, resolver);
        }
        Err(error) => {
            let found = format!("{name} does not resolve: {error}");
            return Finding::fail("seeds", found, resolver);
        }
    };
    let shown: Vec<String> = addresses
        .iter()
        .take(MAX_LISTED)
        .map(ToString::to_string)
        .collect();
    let more = match addresses.len().saturating_sub(MAX_LISTED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let found = format!(
        "{name} is {}{more}, resolved in {} ms",
        shown.join(", "),
        took.as_millis()
    );
    if is_self {
        return Finding::ok("seeds", format!("{found}: this member itself"));
    }
    if let (false, Some(error)) = (seed.joined, &seed.last_error) {
        // The other errors include their own advice.
        let advice = match *error == SeedError::Unanswered.to_string() {
            true => {
                "check that an agent of this cluster is running there, and that UDP and TCP can \
                 reach it; the agent keeps retrying"
            }
            false => "the agent keeps retrying",
        };
        let found = format!("{found}; the last attempt failed: {error}");
        return Finding::warn("seeds", found, advice);
    }
    if *took > SLOW {
        let advice =
            "a slow resolver delays every join; check the name servers in /etc/resolv.conf";
        return Finding::warn("seeds", found, advice);
    }
    Finding::ok("seeds", found)
}

#[cfg(test)]
mod tests;
