//! Converts measured round-trip times, and summarizes them by zone.

use std::collections::BTreeMap;

use muster_client::shapes::{MemberRtt, Rtt, ZoneRtt};
use muster_swim::{LatencyRow, Name};

/// Builds the document for these members, each with its zone.
pub(crate) fn rtt(members: Vec<(Name, Option<String>)>, rows: Vec<LatencyRow>) -> Rtt {
    let mut rtt = Rtt::default();
    for ((name, zone), row) in members.into_iter().zip(rows) {
        let mut member = MemberRtt::default();
        (member.name, member.zone) = (name.to_string(), zone);
        let (state, times) = match row {
            LatencyRow::Measured(times) => ("measured", times),
            LatencyRow::Silent => ("silent", Vec::new()),
            LatencyRow::Busy => ("busy", Vec::new()),
            LatencyRow::TooOld => ("earlier-release", Vec::new()),
        };
        let times = times.into_iter();
        member.rtt_us = times
            .map(|time| time?.as_micros().try_into().ok())
            .collect();
        member.state = state.into();
        rtt.members.push(member);
    }
    rtt.zones = zones(&rtt.members);
    rtt
}

fn zones(members: &[MemberRtt]) -> Vec<ZoneRtt> {
    let mut pairs: BTreeMap<_, Vec<Option<u64>>> = BTreeMap::new();
    for from in members {
        let times = members.iter().zip(&from.rtt_us);
        for (to, time) in times.filter(|(to, _)| to.name != from.name) {
            pairs.entry((&from.zone, &to.zone)).or_default().push(*time);
        }
    }
    let summaries = pairs.into_iter().map(|((from, to), all)| {
        let mut times: Vec<u64> = all.iter().copied().flatten().collect();
        times.sort_unstable();
        let mut zones = ZoneRtt::default();
        (zones.from, zones.to) = (from.clone(), to.clone());
        zones.median_us = times.get(times.len().saturating_sub(1) / 2).copied();
        zones.max_us = times.last().copied();
        (zones.pairs, zones.lost) = (all.len() as u64, (all.len() - times.len()) as u64);
        zones
    });
    summaries.collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_zone_pair_has_the_median_the_slowest_and_the_lost_pairs() {
        let member = |name, zone: &str| (Name::new(name).unwrap(), Some(zone.to_owned()));
        let members = ["b1", "b2", "b3", "b4"].map(|name| member(name, "b"));
        let times = [None, Some(900), Some(100), None, Some(200)];
        let mut rows = vec![LatencyRow::Silent; 5];
        rows[0] = LatencyRow::Measured(times.map(|of| of.map(Duration::from_micros)).into());
        let found = rtt(
            [member("a1", "a")].into_iter().chain(members).collect(),
            rows,
        );
        let expected = serde_json::json!([
            {"from": "a", "to": "b", "median_us": 200, "max_us": 900, "pairs": 4, "lost": 1}
        ]);
        assert_eq!(serde_json::to_value(found.zones).unwrap(), expected);
        assert_eq!(found.members[1].state, "silent");
    }
}
