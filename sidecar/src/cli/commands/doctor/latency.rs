//! Compares the measured round trips with what the settings allow (design: Slow links).

use std::time::Duration;

use muster_client::shapes::{Incident, MemberRtt, Rtt};
use muster_client::{AsyncClient, Error};

use super::finding::Finding;
use crate::cli::support::round_trips::{rounded, setting_for};
use crate::settings::human;
use crate::shapes::Status;

/// Up to this round trip among the voters, leases grow by the time that a failover takes.
const COVERED: Duration = Duration::from_millis(200);

/// Beyond it, the outage tolerance must cover this many round trips.
const FAILOVER: u32 = 10;

/// The round trips that the agent knows.
pub(super) struct Latency {
    /// From this host to each member that is present, or may have been removed for being slow.
    members: Vec<(Duration, String)>,
    /// Among the voters, if any of them is distant.
    voters: Rtt,
}

impl Latency {
    pub(super) async fn measure(client: &AsyncClient, status: &Status) -> Result<Latency, Error> {
        let tolerance = Duration::from_millis(status.outage_tolerance_ms);
        let states = [("state", "alive,suspect,degraded,unreachable,dead")];
        let mut members = Vec::new();
        for member in client.members(&states).await?.members {
            let time = member.rtt_us.map(Duration::from_micros);
            let time = time.filter(|time| member.state != "dead" || *time > tolerance.max(COVERED));
            members.extend(time.map(|time| (time, member.name)));
        }
        members.retain(|(_, name)| !status.removed.contains(name));
        let names: Vec<&str> = status.voters.iter().map(String::as_str).collect();
        let is_distant = |(time, name): &(Duration, String)| {
            *time > COVERED / 2 && names.contains(&name.as_str())
        };
        let voters = match members.iter().any(is_distant) {
            true => client.rtt(&[], &names).await.unwrap_or_default(),
            false => Rtt::default(),
        };
        Ok(Latency { members, voters })
    }

    /// The longest round trip from this host.
    pub(super) fn longest(&self) -> Duration {
        self.members
            .iter()
            .map(|(time, _)| *time)
            .max()
            .unwrap_or_default()
    }

    /// Whether an outage was no longer than the timeouts need to adapt to its members' round trips.
    pub(super) fn explains(&self, incident: &Incident) -> bool {
        let lasted = Duration::from_millis(incident.outage_ms.unwrap_or_default());
        incident.members.iter().all(|name| {
            // A member without a round trip may be this one.
            let named = self.members.iter().find(|(_, of)| of == name);
            named
                .or(self.members.iter().min())
                .is_some_and(|(time, _)| *time * 3 > lasted)
        })
    }

    pub(super) fn check(&self, status: &Status) -> Option<Finding> {
        let tolerance = Duration::from_millis(status.outage_tolerance_ms);
        let lease = Duration::from_millis(status.lease_ms);
        let (slowest, name) = self.members.iter().max()?;
        let (voters, coordinator) = (status.voters.len(), status.coordinator.as_deref());
        let majority = to_majority(&self.voters, voters, coordinator).unwrap_or_default();
        Some(judge((*slowest, name), majority, tolerance, lease))
    }
}

/// The shortest round trip in which any voter has a majority of `voters` without the coordinator.
fn to_majority(rtt: &Rtt, voters: usize, coordinator: Option<&str>) -> Option<Duration> {
    let stays = |member: &MemberRtt| Some(member.name.as_str()) != coordinator;
    let times = rtt
        .members
        .iter()
        .filter(|from| stays(from))
        .filter_map(|from| {
            let others = rtt
                .members
                .iter()
                .zip(&from.rtt_us)
                .filter(|(to, _)| stays(to));
            let mut times: Vec<u64> = others.filter_map(|(_, us)| *us).collect();
            times.sort_unstable();
            times.get((voters / 2).checked_sub(1)?).copied()
        });
    times.min().map(Duration::from_micros)
}

fn judge(
    (slowest, name): (Duration, &str),
    majority: Duration,
    tolerance: Duration,
    lease: Duration,
) -> Finding {
    let mut found = format!(
        "round trips from this host take up to {} (to {name})",
        rounded(slowest)
    );
    if majority > COVERED {
        found = format!(
            "{found}, and a majority of the voters without the coordinator needs {}",
            rounded(majority)
        );
    }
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
    fn slow_voters_count_if_a_failover_needs_them() {
        let majority = |links: &[u64]| {
            let mut rtt = Rtt::default();
            for (from, own) in links.iter().enumerate() {
                let mut member = MemberRtt::default();
                member.name = format!("n{from}");
                let others = links.iter().enumerate();
                member.rtt_us = others
                    .map(|(to, link)| (to != from).then_some(own + link))
                    .collect();
                rtt.members.push(member);
            }
            to_majority(&rtt, links.len(), Some("n0")).map(|time| time.as_micros())
        };
        assert_eq!(majority(&[1, 1, 1, 1, 900]), Some(2));
        assert_eq!(majority(&[1, 1, 1, 500, 900]), Some(501));
        assert_eq!(majority(&[1]), None);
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
