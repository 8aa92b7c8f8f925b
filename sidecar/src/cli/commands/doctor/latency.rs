//! Compares the measured round trips with what the settings allow (design: Slow links).

use std::time::Duration;

use super::finding::Finding;
use crate::cli::support::round_trips::{rounded, setting_for};
use crate::settings::human;
use crate::shapes::{Member, StatusReport};

/// Up to this round trip among the voters, leases grow by the time that a failover takes.
const COVERED: Duration = Duration::from_millis(200);

/// Beyond it, the outage tolerance must cover this many round trips.
const FAILOVER: u32 = 10;

/// `members` are those that are alive, and those that may have been removed for being slow.
pub(super) fn check<'a>(
    report: &StatusReport,
    members: impl Iterator<Item = &'a Member>,
) -> Option<Finding> {
    let tolerance = Duration::from_millis(report.outage_tolerance_ms?);
    let lease = Duration::from_millis(report.lease_ms?);
    let (mut slowest, mut voters) = (None, Vec::new());
    for member in members {
        let time = member
            .rtt_us
            .or(member.is_self.then_some(0))
            .map(Duration::from_micros);
        voters.extend(time.filter(|_| member.voter && member.state == "alive"));
        let counts =
            |time: &Duration| !member.is_self && (member.state == "alive" || *time > tolerance);
        slowest = slowest.max(time.filter(counts).map(|time| (time, member.name.as_str())));
    }
    voters.sort_unstable();
    let majority = voters.get(voters.len() / 2).copied().unwrap_or_default();
    Some(judge(slowest?, majority, tolerance, lease))
}

fn judge(
    (slowest, name): (Duration, &str),
    majority: Duration,
    tolerance: Duration,
    lease: Duration,
) -> Finding {
    let found = format!(
        "round trips from this host take up to {} (to {name}), and {} to a majority of the voters",
        rounded(slowest),
        rounded(majority)
    );
    let (mut risks, mut settings) = (Vec::new(), Vec::new());
    let failover = if majority > COVERED {
        majority * FAILOVER
    } else {
        Duration::ZERO
    };
    // A tolerance of zero asks for no allowance at all.
    let holder = if tolerance.is_zero() {
        Duration::ZERO
    } else {
        slowest * 2
    };
    if holder.max(failover) > tolerance {
        let risk = match () {
            () if slowest > tolerance / 4 * 3 => "a slow host may be declared dead",
            () if holder > tolerance => "a slow host may lose its locks",
            () => "a failure of the coordinator may terminate jobs",
        };
        risks.push(format!(
            "with an outage tolerance of {}, {risk}",
            human(tolerance)
        ));
        settings.push(setting_for("outage_tolerance", holder.max(failover)));
    }
    if majority * 2 >= lease {
        risks.push(format!(
            "with a lease of {}, the quorum may be lost",
            human(lease)
        ));
        settings.push(setting_for("lease", majority * 2));
    }
    if risks.is_empty() {
        return Finding::ok("latency", found);
    }
    let advice = format!(
        "find the slow link with `muster rtt`; if it must stay, set {} on all members",
        settings.join(" and ")
    );
    Finding::warn("latency", format!("{found}; {}", risks.join("; ")), advice)
}

#[cfg(test)]
mod tests {
    use super::super::finding::Grade;
    use super::*;

    fn judged(millis: [u64; 4]) -> Finding {
        let [slowest, majority, tolerance, lease] = millis.map(Duration::from_millis);
        judge((slowest, "n3"), majority, tolerance, lease)
    }

    #[test]
    fn a_network_that_is_too_slow_gets_settings_that_suffice() {
        assert_eq!(judged([1_000, 200, 2_000, 2_400]).grade, Grade::Ok);
        for (slowest, majority, risk, tolerance, lease) in [
            (1_100, 1, "lose its locks", 3, None),
            (1_700, 1, "declared dead", 5, None),
            (300, 300, "terminate jobs", 4, None),
            (1_300, 1_300, "quorum may be lost", 17, Some(4)),
        ] {
            let text = format!("{:?}", judged([slowest, majority, 2_000, 2_400])).replace('\\', "");
            let more = lease.map_or(String::new(), |of| format!(" and lease = \"{of}s\""));
            let advice = format!("set outage_tolerance = \"{tolerance}s\"{more} on all");
            assert!(text.contains(risk) && text.contains(&advice), "{text}");
            let lease = lease.map_or(2_400, |of| of * 1_000);
            assert_eq!(
                judged([slowest, majority, tolerance * 1_000, lease]).grade,
                Grade::Ok
            );
        }
    }
}
