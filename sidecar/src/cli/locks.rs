//! `muster locks` and `muster explain --lock`.

use std::time::SystemTime;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;

use super::output::{ago, between, print_json, print_line, print_lines};
use super::table::{Cell, Style, Table, Tone, printable};
use super::{Failure, Format, OutputArgs};
use crate::shapes::{Lock, PastLock};

const EXAMPLES: &str = "\
Examples:
  muster locks                         list the holders and the number of waiters
  muster locks --take broker           revoke it; the next waiter gets it once the holder stops
  muster explain --lock broker         show earlier holders, and why they lost it";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct LocksArgs {
    /// Revoke a lock from its holder
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    take: Option<String>,

    /// Revoke it only if the holder has this fencing token
    #[arg(long, value_name = "TOKEN", requires = "take")]
    token: Option<u64>,

    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(client: &AsyncClient, args: &LocksArgs) -> Result<(), Failure> {
    if let Some(name) = &args.take {
        client.take_lock(name, args.token).await?;
        if args.output.output == Format::Json {
            return print_json(&client.held_lock(name).await?);
        }
        return print_line(format!(
            "Revoked {}; its holder is notified within a second.",
            printable(name)
        ));
    }
    let locks = client.locks().await?;
    if args.output.output == Format::Json {
        return print_json(&locks);
    }
    if locks.locks.is_empty() {
        return print_line("No locks are held or requested.");
    }
    let headings = ["LOCK", "HOLDER", "SINCE", "TOKEN", "WAITING", "VALUE"];
    let mut table = Table::new(&headings);
    for lock in &locks.locks {
        table.row(row(lock));
    }
    print_lines(&table.lines(Style::of_stdout()))
}

fn row(lock: &Lock) -> Vec<Cell> {
    let holder = lock.holder.as_ref();
    let holder = holder.map(|holder| match &holder.app {
        Some(app) => format!("{} ({app})", holder.member),
        None => holder.member.clone(),
    });
    let since = lock.since.as_ref();
    let since = since.map(|since| format!("{} ago", ago(since, SystemTime::now())));
    let or_none = |text: Option<String>| Cell::plain(text.unwrap_or_else(|| "-".to_owned()));
    vec![
        Cell::new(&lock.name, Tone::Strong),
        or_none(holder),
        or_none(since),
        or_none(lock.token.map(|token| token.to_string())),
        Cell::plain(lock.waiting.to_string()),
        or_none(Some(lock.value.clone()).filter(|value| !value.is_empty())),
    ]
}

/// Prints the holder of a lock, its earlier holders, why they lost it, and the gaps between them.
pub(super) async fn explain(
    client: &AsyncClient,
    name: &str,
    format: Format,
) -> Result<(), Failure> {
    let lock = client.held_lock(name).await?;
    match format {
        Format::Json => print_json(&lock),
        Format::Table => print_lines(&history_lines(&lock, SystemTime::now())),
    }
}

fn history_lines(lock: &Lock, now: SystemTime) -> Vec<String> {
    let name = printable(&lock.name);
    let mut lines = vec![match (&lock.holder, &lock.since) {
        (Some(holder), Some(since)) => format!(
            "{name} has been held on {} since {since}, {} ago, with token {}; {} waiting.",
            printable(&holder.member),
            ago(since, now),
            lock.token.unwrap_or_default(),
            lock.waiting
        ),
        _ => format!("{name} is free; {} waiting.", lock.waiting),
    }];
    let mut next = lock.since.as_deref();
    for past in &lock.past {
        lines.push(past_holder_line(past, next));
        next = Some(&past.since);
    }
    lines.push(format!(
        "The coordinator's record of holders begins at {}; earlier holders are unknown.",
        lock.known_since
    ));
    lines
}

/// Formats an earlier holder. `next` is the time at which the next holder acquired the lock.
fn past_holder_line(past: &PastLock, next: Option<&str>) -> String {
    let why = match &*past.reason {
        "freed" => "the holder exited or released it",
        "taken-away" => "it was revoked",
        "not-renewed" => {
            "its lease expired: the agent or host was down or cut off, or the program stopped \
             reading"
        }
        other => other,
    };
    let free = next.and_then(|next| between(&past.until, next));
    let free = free.map_or(String::new(), |free| {
        format!(". The next holder acquired it {free} later")
    });
    let (since, until) = (&past.since, &past.until);
    let member = printable(&past.member);
    format!("  {since} to {until}: held on {member}, until {why}{free}.")
}
