//! Checks the host: its addresses, its clock rate and the agent's open file limit.

use std::fs;
use std::net::IpAddr;
use std::time::Duration;

use muster_swim::limits;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::finding::Finding;
use crate::shapes::Status;

/// How long the clock rate is measured.
pub(super) const SPAN: Duration = Duration::from_secs(1);

/// The difference in clock rate that leases tolerate between two voters, in parts per million
/// (design: One decider).
const MAX_PPM: i64 = 10_000;

/// The rate from which the check warns: twice the maximum correction of NTP.
const WARN_PPM: i64 = 1_000;

/// The recommended file limit: the streams to members, and 128 local clients. The coordinator of a
/// large cluster needs one more for each member.
const RECOMMENDED_FILES: u64 = (limits::STREAMS - limits::CALLERS) as u64 + 128 + OTHER_FILES;

/// Other descriptors: sockets, timers, the store, the log and streams that are closing.
const OTHER_FILES: u64 = 64;

/// The minimum file limit in a large cluster: links to and from six buddies, an occasional sync,
/// and a few clients.
const MIN_FILES: u64 = 64 + limits::LINKS as u64 + OTHER_FILES;

/// Simultaneous readings of two clocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockReading {
    /// `CLOCK_MONOTONIC`, whose rate NTP adjusts, as it does for the agent's clock.
    adjusted: Duration,
    /// `CLOCK_MONOTONIC_RAW`, the unadjusted hardware clock.
    raw: Duration,
}

impl ClockReading {
    pub(super) fn now() -> ClockReading {
        ClockReading::of(|clock| {
            let time = clock_gettime(clock);
            let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
            let nanos = u32::try_from(time.tv_nsec).unwrap_or_default();
            Duration::new(seconds, nanos)
        })
    }

    /// Takes the fastest of three attempts, because a wait for the CPU between the two clocks would
    /// look like a difference of their rates.
    fn of(mut read: impl FnMut(ClockId) -> Duration) -> ClockReading {
        let mut attempt = || {
            let raw = read(ClockId::MonotonicRaw);
            let adjusted = read(ClockId::Monotonic);
            let took = read(ClockId::MonotonicRaw).saturating_sub(raw);
            (took, adjusted, raw)
        };
        let (_, adjusted, raw) = attempt().min(attempt()).min(attempt());
        ClockReading { adjusted, raw }
    }

    /// The time that remains of the measurement that started with this reading.
    pub(super) fn left(&self) -> Duration {
        SPAN.saturating_sub(ClockReading::now().raw.saturating_sub(self.raw))
    }
}

/// Fails if this member advertises a loopback address although it has members on other hosts.
pub(super) fn reach(
    advertised: IpAddr,
    mut others: impl Iterator<Item = IpAddr>,
) -> Option<Finding> {
    let is_hidden = advertised.is_loopback() && others.any(|other| !other.is_loopback());
    let found = format!("this member advertises {advertised}, which only this host can reach");
    is_hidden.then(|| Finding::fail("address", found, "restart the agent with --bind 0.0.0.0"))
}

/// Checks that the host still has the advertised address. Behind NAT or in a container it may not,
/// and still be reachable. So this fails only if `unheard` is set: buddies do not respond, or this
/// member is not ready.
pub(super) fn address(advertised: IpAddr, own: &[IpAddr], unheard: bool) -> Option<Finding> {
    if !unheard || own.contains(&advertised) {
        return None;
    }
    let own: Vec<String> = own
        .iter()
        .filter(|ip| !ip.is_loopback())
        .map(ToString::to_string)
        .collect();
    Some(Finding::fail(
        "address",
        format!(
            "this member advertises {advertised}, but this host does not have that address (it has {})",
            own.join(", ")
        ),
        "restart the agent with --bind or --advertise set to an address that other members can \
         reach",
    ))
}

/// Checks the clock rate between two readings.
pub(super) fn clock(since: ClockReading, now: ClockReading) -> Finding {
    let adjusted = now.adjusted.saturating_sub(since.adjusted);
    let raw = now.raw.saturating_sub(since.raw);
    judge_clock(parts_per_million(adjusted, raw))
}

/// How much faster `steered` ran than `raw`.
fn parts_per_million(adjusted: Duration, raw: Duration) -> i64 {
    let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
    let (adjusted, raw) = (nanos(adjusted), nanos(raw).max(1));
    (adjusted - raw).saturating_mul(1_000_000) / raw
}

fn judge_clock(rate: i64) -> Finding {
    let found = format!("the clock rate is adjusted by {rate} ppm");
    let advice = "check the time service (chronyc tracking, timedatectl): if the clock rates of \
        two voters differ by more than 1%, both may act as coordinator";
    match rate.abs() {
        0..=WARN_PPM => Finding::ok("clock", found),
        rate if rate <= MAX_PPM => Finding::warn("clock", found, advice),
        _ => Finding::fail("clock", found, advice),
    }
}

/// Checks the open file limit of the agent, or of an agent that this user would start.
pub(super) fn descriptors(agent: Option<&Status>) -> Finding {
    let of_agent = agent.and_then(|agent| limit_of(agent.pid));
    let Some(limit) = of_agent else {
        // The agent raises its soft limit to the hard limit.
        let own = getrlimit(Resource::Nofile).maximum;
        return judge_limit(own, None, 0, "this user may open");
    };
    let open = agent.and_then(|agent| fs::read_dir(format!("/proc/{}/fd", agent.pid)).ok());
    let open = open.map(|files| files.count() as u64);
    let members = agent.and_then(|agent| agent.members.get("alive").copied());
    let callers = members.unwrap_or(0).min(limits::CALLERS as u64);
    judge_limit(limit, open, callers / 1000 * 1000, "the agent may open")
}

/// The agent's limit, if its process is visible from here. `Some(None)` means unlimited.
fn limit_of(pid: u32) -> Option<Option<u64>> {
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    if name.trim_end() != "muster" {
        return None;
    }
    limit_in(&fs::read_to_string(format!("/proc/{pid}/limits")).ok()?)
}

/// Parses the soft limit in proc_pid_limits(5): `Max open files  1024  4096  files`.
fn limit_in(text: &str) -> Option<Option<u64>> {
    let mut lines = text.lines();
    let values = lines.find_map(|line| line.strip_prefix("Max open files"))?;
    match values.split_whitespace().next()? {
        "unlimited" => Some(None),
        number => number.parse().ok().map(Some),
    }
}

fn judge_limit(limit: Option<u64>, open: Option<u64>, callers: u64, subject: &str) -> Finding {
    let recommended = RECOMMENDED_FILES + callers;
    let Some(limit) = limit else {
        return Finding::ok("files", format!("{subject} any number of files"));
    };
    let used = open.map_or(String::new(), |open| format!(", {open} are open"));
    let found = format!(
        "{subject} {limit} files{used}; {recommended} are recommended, for connections to \
         other members and 128 local clients"
    );
    let advice =
        format!("start the agent with a limit of {recommended} or more (ulimit -Hn, LimitNOFILE=)");
    let is_nearly_used =
        open.is_some_and(|open| open.saturating_mul(10) >= limit.saturating_mul(9));
    match limit {
        limit if limit < MIN_FILES || is_nearly_used => Finding::fail("files", found, advice),
        limit if limit < recommended => Finding::warn("files", found, advice),
        _ => Finding::ok("files", found),
    }
}

#[cfg(test)]
mod tests;
