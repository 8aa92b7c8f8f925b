//! `muster shards` and `muster explain --shard`.

use std::collections::BTreeMap;
use std::time::SystemTime;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;
use muster_client::shapes::{FailingShard, PastShard, Shard, ShardGroup, ShardTable, ShardWorker};

use crate::cli::output::table::{Cell, Style, Table, Tone, printable};
use crate::cli::output::{ago, between, print_json, print_lines, ranges};
use crate::cli::{Failure, Format, OutputArgs};
use crate::history::{Kind, Record, Sentence};

const EXAMPLES: &str = "\
A moving shard is revoked, and its owner has not released it yet. A reserved shard waits for a
worker to return within its grace period. A key belongs to shard crc32(key) % count.

Examples:
  muster shards                            list the groups
  muster shards orders                     list the shards of each worker, and those that move
  muster shards orders --key customer-7    show the shard of a key, and its owner
  muster explain --shard orders/3          show earlier owners, and why they lost it";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ShardsArgs {
    /// Show the workers and shards of this group
    #[arg(value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,

    /// Show only the shard of this key
    #[arg(long, value_name = "KEY", requires = "group")]
    key: Option<String>,

    #[command(flatten)]
    output: OutputArgs,

    /// Same as --output json
    #[arg(long, conflicts_with = "output")]
    json: bool,
}

/// A shard as it is named on the command line: `GROUP/N`.
#[derive(Clone, Debug)]
pub(crate) struct ShardName {
    group: String,
    number: u32,
}

impl ShardName {
    pub(crate) fn parse(text: &str) -> Result<ShardName, &'static str> {
        let parts = text.rsplit_once('/').filter(|(group, _)| !group.is_empty());
        let name = parts.and_then(|(group, number)| {
            let (group, number) = (group.to_owned(), number.parse().ok()?);
            Some(ShardName { group, number })
        });
        name.ok_or("expected a group and a shard number, such as orders/3")
    }
}

pub(crate) async fn run(client: &AsyncClient, args: &ShardsArgs) -> Result<(), Failure> {
    let is_json = args.json || args.output.output == Format::Json;
    let Some(group) = &args.group else {
        let all = client.shard_groups().await?;
        return match is_json {
            true => print_json(&all),
            false => print_lines(&group_lines(&all.groups, Style::of_stdout())),
        };
    };
    let table = match &args.key {
        Some(key) => client.shard_for_key(group, key).await?,
        None => client.shard_table(group).await?,
    };
    if is_json {
        return print_json(&table);
    }
    let state = |shard| state_line(&table, shard, SystemTime::now());
    print_lines(&match args.key {
        Some(_) => table.shards.iter().map(state).collect(),
        None => table_lines(&table, Style::of_stdout()),
    })
}

/// Prints the owner of a shard, its earlier owners, why they lost it, and the gaps between them.
pub(crate) async fn explain(
    client: &AsyncClient,
    name: &ShardName,
    format: Format,
) -> Result<(), Failure> {
    let mut table = client.shard(&name.group, name.number).await?;
    match format {
        Format::Json => print_json(&table),
        Format::Table => {
            let incidents = super::history::latest(client, ("group", &name.group)).await;
            name_failures(&mut table, &failures(client, &name.group).await);
            let mut lines = history_lines(&table, SystemTime::now());
            lines.extend(super::history::section(incidents.as_ref()));
            print_lines(&lines)
        }
    }
}

async fn failures(client: &AsyncClient, group: &str) -> Vec<Record> {
    let incidents = client
        .history(&[("group", group)])
        .await
        .unwrap_or_default()
        .incidents;
    let records = incidents.into_iter().flat_map(|incident| incident.records);
    records
        .filter_map(|record| serde_json::from_value(serde_json::json!(record)).ok())
        .filter(|record: &Record| record.kind == Kind::ShardFailed)
        .collect()
}

/// The coordinator lists a failure as a release. The worker's member has recorded what it was.
fn name_failures(table: &mut ShardTable, failures: &[Record]) {
    for shard in &mut table.shards {
        for past in &mut shard.past {
            let is_it = |record: &&Record| {
                record
                    .shards
                    .iter()
                    .zip(&record.tokens)
                    .any(|of| of == (&shard.shard, &past.token))
            };
            if let Some(failure) = failures.iter().find(is_it) {
                let mut line = Sentence::default();
                line.text("the work").failure(failure).note(failure);
                past.reason = line
                    .0
                    .into_iter()
                    .map(|part| part.text)
                    .collect::<String>()
                    .into();
            }
        }
    }
}

fn group_lines(groups: &[ShardGroup], style: Style) -> Vec<String> {
    if groups.is_empty() {
        return vec!["No shard groups exist.".to_owned()];
    }
    let mut table = Table::new(&[
        "~GROUP",
        ">SHARDS",
        ">WORKERS",
        ">OWNED",
        ">MOVING",
        ">RESERVED",
        ">UNOWNED",
        ">FAILING",
    ]);
    for group in groups {
        let number = |number: u32, tone| match number {
            0 => Cell::plain("0"),
            number => Cell::new(number.to_string(), tone),
        };
        table.row([
            Cell::new(&group.name, Tone::Strong),
            number(group.count, Tone::Plain),
            number(group.workers, Tone::Plain),
            number(group.owned, Tone::Plain),
            number(group.moving, Tone::Warning),
            number(group.reserved, Tone::Warning),
            number(group.unowned, Tone::Bad),
            number(group.failing, Tone::Bad),
        ]);
    }
    table.lines(style)
}

/// Formats a row for each worker, and then a line for each set of shards that is not at rest.
fn table_lines(group: &ShardTable, style: Style) -> Vec<String> {
    let mut table = Table::new(&["WORKER", "MEMBER", "STATE", ">COUNT", "~SHARDS"]);
    for worker in &group.workers {
        table.row(worker_row(worker, &group.shards));
    }
    let mut lines = match group.workers.is_empty() {
        true => vec![format!("{} has no workers.", printable(&group.name))],
        false => table.lines(style),
    };
    let mut unsettled: BTreeMap<String, Vec<u32>> = BTreeMap::new();
    for shard in &group.shards {
        let worker = printable(shard.worker.as_deref().unwrap_or_default());
        let label = match &*shard.state {
            "owned" => continue,
            "moving" => format!("Moving from {worker}"),
            "reserved" => format!("Reserved for {worker}"),
            "free" => "Unowned".to_owned(),
            "unknown" => "Not yet reported to the new coordinator".to_owned(),
            other => printable(other),
        };
        unsettled.entry(label).or_default().push(shard.shard);
    }
    let line = |(label, shards): (String, Vec<u32>)| {
        format!("{}: {}", style.paint(&label, Tone::Warning), ranges(shards))
    };
    lines.extend(unsettled.into_iter().map(line));
    lines.extend(failure_lines(&group.failing, SystemTime::now()));
    let held_back = group
        .workers
        .iter()
        .filter(|worker| &*worker.state == "crash-loop");
    lines.extend(held_back.map(|worker| {
        printable(&format!(
            "Held back: {} ({}), because it or its work kept failing; its log has the reason",
            worker.name, worker.member
        ))
    }));
    lines
}

/// Formats a line for each set of shards that last failed in the same place and the same way.
fn failure_lines(failing: &[FailingShard], now: SystemTime) -> Vec<String> {
    let mut alike: BTreeMap<_, Vec<&FailingShard>> = BTreeMap::new();
    for shard in failing {
        let key = (&shard.worker, &shard.member, &shard.failure.detail);
        alike.entry(key).or_default().push(shard);
    }
    let line = |((worker, member, detail), shards): (_, Vec<&FailingShard>)| {
        let last = shards.iter().map(|of| &*of.time).max().unwrap_or_default();
        let count = shards
            .iter()
            .map(|of| of.failures)
            .max()
            .unwrap_or_default();
        let times = if count > 1 {
            format!(", {count} times in a row")
        } else {
            String::new()
        };
        let (shards, ago) = (ranges(shards.iter().map(|of| of.shard)), ago(last, now));
        printable(&format!(
            "Failed: {shards}{times}, last {ago} ago on {worker} ({member}): {detail}"
        ))
    };
    alike.into_iter().map(line).collect()
}

fn worker_row(worker: &ShardWorker, shards: &[Shard]) -> [Cell; 5] {
    // A worker that waits for its name has the name, and perhaps the member, of the owner.
    let is_owner = |shard: &&Shard| {
        worker.shards > 0
            && shard.token.is_some()
            && shard.worker.as_ref() == Some(&worker.name)
            && shard.member.as_ref() == Some(&worker.member)
    };
    let tone = match &*worker.state {
        "active" => Tone::Good,
        _ => Tone::Warning,
    };
    [
        Cell::new(&worker.name, Tone::Strong),
        Cell::plain(&worker.member),
        Cell::new(&*worker.state, tone),
        Cell::plain(worker.shards.to_string()),
        Cell::plain(ranges(shards.iter().filter(is_owner).map(|one| one.shard))),
    ]
}

fn state_line(group: &ShardTable, shard: &Shard, now: SystemTime) -> String {
    let name = format!("{}/{}", printable(&group.name), shard.shard);
    let worker = printable(shard.worker.as_deref().unwrap_or_default());
    let member = printable(shard.member.as_deref().unwrap_or_default());
    let since = format!("since {}, {} ago", shard.since, ago(&shard.since, now));
    let token = shard.token.unwrap_or_default();
    let owned =
        format!("{name} has been owned by {worker} on {member} {since}, with token {token}");
    match &*shard.state {
        "owned" => format!("{owned}."),
        "moving" => format!("{owned}; it is revoked, and moves when that worker releases it."),
        "reserved" => format!("{name} has had no owner {since}; it is reserved for {worker}."),
        "free" => format!("{name} has had no owner {since}."),
        "unknown" => format!(
            "The owner of {name} is unknown: the coordinator is new, and waits for the workers to \
             report."
        ),
        other => format!("{name} has been {} {since}.", printable(other)),
    }
}

fn history_lines(group: &ShardTable, now: SystemTime) -> Vec<String> {
    let mut lines = Vec::new();
    for shard in &group.shards {
        lines.push(state_line(group, shard, now));
        let mut next = shard.token.map(|_| &*shard.since);
        for past in &shard.past {
            lines.push(past_owner_line(past, next));
            next = Some(&past.since);
        }
    }
    lines.extend(failure_lines(&group.failing, now));
    lines.push(format!(
        "The coordinator's record of owners begins at {}; earlier owners are unknown.",
        group.known_since
    ));
    lines
}

/// Formats an earlier owner. `next` is the time at which the next owner acquired the shard.
fn past_owner_line(past: &PastShard, next: Option<&str>) -> String {
    let why = match &*past.reason {
        "rebalanced" => "it was moved to balance the group",
        "released" => "the worker released it",
        "left" => "the worker left the group",
        "drained" => "the member was drained",
        "closed" => "the worker exited or closed its request",
        "not-renewed" => "its last renewal: the agent or host was then down or cut off",
        "not-read" => "the worker stopped reading its updates, as when it is suspended",
        "release-timeout" => "the worker failed to release a revoked shard in time",
        "not-known" => "the coordinator no longer recognized the worker's lease",
        "leaving" => "the worker's agent stopped",
        other => other,
    };
    let gap = next.and_then(|next| between(&past.until, next));
    let gap = gap.map_or(String::new(), |gap| {
        format!(". It then had no owner for {gap}")
    });
    let (since, until, token) = (&past.since, &past.until, past.token);
    let (worker, member) = (&past.worker, &past.member);
    printable(&format!(
        "  {since} to {until}: owned by {worker} on {member} with token {token}, until {why}{gap}."
    ))
}

#[cfg(test)]
mod tests;
