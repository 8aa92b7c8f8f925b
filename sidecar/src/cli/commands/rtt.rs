//! `muster rtt`.

use std::collections::BTreeSet;

use clap::Args;
use muster_client::AsyncClient;
use muster_client::shapes::{MemberRtt, Rtt};

use crate::cli::output::table::{Cell, Style, Table, Tone, printable};
use crate::cli::output::{print_json, print_lines};
use crate::cli::{Failure, Format, OutputArgs};

const EXAMPLES: &str = "\
The members ping each other now, and each time is the shortest of three round trips. At most 32
members are measured: a sample of each zone, including those that this agent has found slowest.
The agent caches a result for 10 seconds. The exit status is 1 if no time could be measured.

Examples:
  muster rtt                       between the zones, and the slowest pair of each member
  muster rtt --zone a --zone b     the same for the members of two zones
  muster rtt db1                   from db1 to the other members, nearest first
  muster rtt db1 db2               between these members";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RttArgs {
    /// Measure between these members, or from one to the others
    #[arg(value_name = "MEMBER")]
    members: Vec<String>,

    /// Measure only members of this zone; can be repeated
    #[arg(long, value_name = "ZONE")]
    zone: Vec<String>,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &RttArgs) -> Result<(), Failure> {
    let zones: Vec<&str> = args.zone.iter().map(String::as_str).collect();
    let members: Vec<&str> = args.members.iter().map(String::as_str).collect();
    let rtt = client.rtt(&zones, &members).await?;
    let is_missing = |wanted: &&&str| {
        rtt.members
            .iter()
            .all(|of| of.zone.as_deref().unwrap_or_default() != **wanted)
    };
    if let Some(zone) = zones.iter().find(is_missing).filter(|_| members.len() < 2) {
        let problem = format!("no running member is in zone {zone:?}; see `muster members`");
        return Err(Failure::Message(problem));
    }
    match args.output.output == Format::Json {
        true => print_json(&rtt)?,
        false => print_lines(&lines(&rtt, &members, Style::of_stdout()))?,
    }
    let is_wanted = |of: &&MemberRtt| members.is_empty() || members.contains(&of.name.as_str());
    let mut times = rtt
        .members
        .iter()
        .filter(is_wanted)
        .flat_map(|of| &of.rtt_us);
    Failure::unless_zero(u8::from(times.all(Option::is_none)))
}

fn lines(rtt: &Rtt, named: &[&str], style: Style) -> Vec<String> {
    if rtt.members.len() < 2 {
        return vec!["Fewer than two members match, so there is nothing to measure.".to_owned()];
    }
    let mut lines = Vec::new();
    if named.is_empty() && rtt.members.iter().any(|member| member.zone.is_some()) {
        lines = zone_matrix(rtt).lines(style);
        lines.push(String::new());
    }
    let table = if named.is_empty() {
        summary(rtt)
    } else {
        pairs(rtt, named)
    };
    lines.extend(table.lines(style));
    if rtt.total > rtt.members.len() as u64 {
        let (measured, total) = (rtt.members.len(), rtt.total);
        lines.push(format!(
            "Measured a sample of {measured} of {total} members."
        ));
    }
    lines
}

/// The median from the zone of each row to that of each column.
fn zone_matrix(rtt: &Rtt) -> Table {
    let zones: BTreeSet<&Option<String>> = rtt.members.iter().map(|of| &of.zone).collect();
    let headings = zones
        .iter()
        .map(|of| format!(">to {}", printable(zone(of))));
    let headings: Vec<String> = ["FROM ZONE".to_owned()]
        .into_iter()
        .chain(headings)
        .collect();
    let mut table = Table::new(&headings.iter().map(String::as_str).collect::<Vec<_>>());
    for from in &zones {
        let cell = |to: &&Option<String>| {
            let pair = rtt
                .zones
                .iter()
                .find(|of| (&of.from, &of.to) == (*from, *to));
            pair.map_or(Cell::plain("-"), |pair| time(pair.median_us))
        };
        let name = Cell::new(zone(from), Tone::Strong);
        table.row([name].into_iter().chain(zones.iter().map(cell)));
    }
    table
}

/// A slow host has a high median. A slow link shows only as the slowest pair of its two ends.
fn summary(rtt: &Rtt) -> Table {
    let mut table = Table::new(&["MEMBER", "ZONE", ">MEDIAN", ">SLOWEST", "~TO"]);
    for from in &rtt.members {
        let mut cells = vec![
            Cell::new(&from.name, Tone::Strong),
            Cell::plain(zone(&from.zone)),
        ];
        let times = nearest_first(rtt, from);
        match times.last() {
            Some((slowest, to)) => {
                let (median, _) = times[(times.len() - 1) / 2];
                cells.extend([time(median), time(*slowest), Cell::plain(&to.name)]);
            }
            None => cells.extend([Cell::plain("-"), Cell::plain("-"), problem(from)]),
        }
        table.row(cells);
    }
    table
}

fn pairs(rtt: &Rtt, named: &[&str]) -> Table {
    let mut table = Table::new(&["FROM", "TO", "ZONE", ">RTT"]);
    for from in rtt
        .members
        .iter()
        .filter(|of| named.contains(&of.name.as_str()))
    {
        let name = || Cell::new(&from.name, Tone::Strong);
        if from.rtt_us.is_empty() {
            table.row([name(), Cell::plain("-"), Cell::plain("-"), problem(from)]);
        }
        for (micros, to) in nearest_first(rtt, from) {
            table.row([
                name(),
                Cell::plain(&to.name),
                Cell::plain(zone(&to.zone)),
                time(micros),
            ]);
        }
    }
    table
}

/// A member's times to the others. Those without a reply come last.
fn nearest_first<'a>(rtt: &'a Rtt, from: &MemberRtt) -> Vec<(Option<u64>, &'a MemberRtt)> {
    let times = from.rtt_us.iter().copied().zip(&rtt.members);
    let mut times: Vec<_> = times.filter(|(_, to)| to.name != from.name).collect();
    times.sort_by_key(|(time, _)| time.unwrap_or(u64::MAX));
    times
}

fn zone(zone: &Option<String>) -> &str {
    zone.as_deref().unwrap_or("-")
}

fn time(micros: Option<u64>) -> Cell {
    match micros {
        Some(micros) => Cell::plain(format!("{:.2} ms", micros as f64 / 1000.0)),
        None => Cell::new("no reply", Tone::Bad),
    }
}

fn problem(member: &MemberRtt) -> Cell {
    let why = match &*member.state {
        "silent" => "no reply",
        "busy" => "it is busy; try again",
        "earlier-release" => "its release cannot measure",
        other => other,
    };
    Cell::new(format!("({why})"), Tone::Warning)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shown(named: &[&str]) -> Vec<String> {
        let zones = |from, to, median| json!({"from": from, "to": to, "median_us": median, "max_us": 0, "pairs": 1, "lost": 0});
        let rtt = json!({
            "measured": "", "total": 40,
            "members": [
                {"name": "n1", "zone": "a", "state": "measured", "rtt_us": [null, 40_000, 250]},
                {"name": "n2", "zone": "b\n", "state": "measured", "rtt_us": [41_000, null, null]},
                {"name": "n3", "zone": "a", "state": "earlier-release", "rtt_us": []},
            ],
            "zones": [zones("a", "a", 250), zones("a", "b\n", 40_000), zones("b\n", "a", 41_000)],
        });
        let lines = lines(&serde_json::from_value(rtt).unwrap(), named, Style::PLAIN);
        let words = |line: &String| line.split_whitespace().collect::<Vec<_>>().join(" ");
        lines.iter().map(words).collect()
    }

    #[test]
    fn the_overview_has_the_zones_and_each_members_slowest_pair() {
        let expected = [
            "FROM ZONE to a to b\u{fffd}",
            "a 0.25 ms 40.00 ms",
            "b\u{fffd} 41.00 ms -",
            "",
            "MEMBER ZONE MEDIAN SLOWEST TO",
            "n1 a 0.25 ms 40.00 ms n2",
            "n2 b\u{fffd} 41.00 ms no reply n3",
            "n3 a - - (its release cannot measure)",
            "Measured a sample of 3 of 40 members.",
        ];
        assert_eq!(shown(&[]), expected);
    }

    #[test]
    fn one_member_lists_the_nearest_first() {
        let expected = ["n1 n3 a 0.25 ms", "n1 n2 b\u{fffd} 40.00 ms"];
        assert_eq!(shown(&["n1"])[1..3], expected);
    }
}
