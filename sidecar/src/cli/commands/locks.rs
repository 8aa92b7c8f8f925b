//! `muster locks` and `muster explain --lock`.

use std::time::{Duration, SystemTime};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_client::AsyncClient;
use muster_client::shapes::{Failure as WorkFailure, LockAction, LockRun, LockWaiter};
use muster_swim::limits::LOCK_PAUSE;

use crate::cli::output::table::{Cell, Style, Table, Tone, printable};
use crate::cli::output::{ago, between, print_json, print_line, print_lines};
use crate::cli::support::switchover::{self, holder};
use crate::cli::support::values::duration_within;
use crate::cli::wrapper::stop::LONGEST_STOP;
use crate::cli::{Failure, Format, OutputArgs};
use crate::shapes::{Lock, PastLock};

const EXAMPLES: &str = "\
Examples:
  muster locks                         list the holders and the number of waiters
  muster locks --move jobs --to n2     stop its holder gracefully, and let the waiter on n2 go next
  muster locks --pause jobs --for 2h   let no failed check or watchdog stop its holder
  muster locks --resume jobs           end that pause
  muster locks --take broker           revoke it; the next waiter gets it once the holder stops
  muster explain --lock broker         show the order of the waiters, and earlier holders";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("action").args(["take", "moved", "pause", "resume"]))]
pub(crate) struct LocksArgs {
    /// Revoke a lock from its holder
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    take: Option<String>,

    /// Revoke it only if the holder has this fencing token
    #[arg(long, value_name = "TOKEN", requires = "take", conflicts_with_all = ["moved", "pause", "resume"])]
    token: Option<u64>,

    /// Move a lock to one of its waiters, and wait until that holds it
    #[arg(long = "move", value_name = "NAME")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    moved: Option<String>,

    /// The member of the next holder [default: that of the next waiter on another member]
    #[arg(long, value_name = "MEMBER", requires = "moved", conflicts_with_all = ["take", "pause", "resume"])]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    to: Option<String>,

    /// How long the holder may take to stop, before the lock is revoked [default: 30s, or as its
    /// --stop-timeout requires]
    #[arg(long, value_name = "DURATION", requires = "moved", conflicts_with_all = ["take", "pause", "resume"])]
    #[arg(value_parser = |text: &str| duration_within(text, (Duration::ZERO, LONGEST_STOP)))]
    timeout: Option<Duration>,

    /// Pause a lock's failover: failed checks and watchdogs do not stop its holder
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pause: Option<String>,

    /// When that pause expires, from 1s to 7d
    #[arg(
        long = "for",
        value_name = "DURATION",
        default_value = "1h",
        requires = "pause"
    )]
    #[arg(conflicts_with_all = ["take", "moved", "resume"])]
    #[arg(value_parser = |text: &str| duration_within(text, (Duration::from_secs(1), LOCK_PAUSE)))]
    pause_time: Duration,

    /// End the pause of a lock's failover
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    resume: Option<String>,

    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &AsyncClient, args: &LocksArgs) -> Result<(), Failure> {
    if let Some(name) = args.pause.as_ref().or(args.resume.as_ref()) {
        return pause(client, name, args).await;
    }
    if let Some(name) = &args.moved {
        let (to, timeout) = (args.to.as_deref(), args.timeout);
        let (before, after) = switchover::move_lock(client, name, to, timeout).await?;
        if args.output.output == Format::Json {
            return print_json(&after);
        }
        let next = holder(&after).or(after.past.first().map(|past| &*past.member));
        let (from, to) = (
            holder(&before).unwrap_or_default(),
            next.unwrap_or_default(),
        );
        return print_line(printable(&format!("Moved {name} from {from} to {to}.")));
    }
    if let Some(name) = &args.take {
        client.revoke_lock(name, args.token).await?;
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
    let mut lines = table.lines(Style::of_stdout());
    lines.extend(locks.locks.iter().filter_map(pause_line));
    print_lines(&lines)
}

async fn pause(client: &AsyncClient, name: &str, args: &LocksArgs) -> Result<(), Failure> {
    let lock = match args.pause {
        Some(_) => client.pause_lock(name, args.pause_time).await?,
        None => client.unpause_lock(name).await?,
    };
    match args.output.output {
        Format::Json => print_json(&lock),
        Format::Table => print_line(
            pause_line(&lock)
                .unwrap_or_else(|| format!("The failover of {} is not paused.", printable(name))),
        ),
    }
}

fn pause_line(lock: &Lock) -> Option<String> {
    let (name, until) = (printable(&lock.name), lock.paused_until.as_ref()?);
    Some(format!("The failover of {name} is paused until {until}."))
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

#[derive(serde::Serialize)]
struct Explained {
    #[serde(flatten)]
    lock: Lock,
    waiters: Vec<LockWaiter>,
}

/// Prints the holder of a lock, its waiters, its earlier holders, and why they lost it.
pub(crate) async fn explain(
    client: &AsyncClient,
    name: &str,
    format: Format,
) -> Result<(), Failure> {
    let lock = client.held_lock(name).await?;
    let waiters = client.lock_waiters(name).await?.waiters;
    match format {
        Format::Json => print_json(&Explained { lock, waiters }),
        Format::Table => {
            let mut lines = history_lines(&lock, &waiters, SystemTime::now());
            let incidents = super::history::latest(client, ("lock", name)).await;
            lines.extend(super::history::section(incidents.as_ref()));
            print_lines(&lines)
        }
    }
}

fn history_lines(lock: &Lock, waiters: &[LockWaiter], now: SystemTime) -> Vec<String> {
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
    lines.extend(pause_line(lock));
    lines.extend(lock.last_run.as_ref().map(run_line));
    lines.extend(lock.actions.iter().map(action_line));
    if !waiters.is_empty() {
        lines.push("The waiters, in the order in which they would get it:".to_owned());
        lines.extend(
            waiters
                .iter()
                .zip(1..)
                .map(|(waiter, turn)| waiter_line(waiter, turn)),
        );
        lines.extend((!lock.past.is_empty()).then(|| "Earlier holders:".to_owned()));
    }
    let mut next = lock.since.as_deref();
    for past in &lock.past {
        let failure = lock.failures.iter().find(|of| of.token == past.token);
        lines.push(past_holder_line(past, failure.map(|of| &of.failure), next));
        next = Some(&past.since);
    }
    lines.push(format!(
        "The coordinator's record of holders begins at {}; earlier holders are unknown.",
        lock.known_since
    ));
    lines
}

fn run_line(run: &LockRun) -> String {
    let outcome = match (&*run.state, run.status) {
        (_, Some(status)) => format!("exited with status {status}"),
        ("running", _) => "still running".to_owned(),
        (state, _) => state.replace('-', " "),
    };
    printable(&format!(
        "Last run: {} on {}, {outcome}.",
        run.time, run.member
    ))
}

fn action_line(action: &LockAction) -> String {
    let detail = match (&action.to, action.pause_ms.map(Duration::from_millis)) {
        (Some(to), _) => format!(" to {to}"),
        (_, Some(time)) => format!(" for {}", humantime::format_duration(time)),
        (None, None) => String::new(),
    };
    let requester = match (&action.member, &action.user) {
        (Some(member), Some(user)) => format!(" by {user} on {member}"),
        (Some(member), None) => format!(" at the request of {member}"),
        (None, _) => String::new(),
    };
    let (kind, time) = (&action.kind, &action.time);
    printable(&format!("Last {kind}: {time}{detail}{requester}."))
}

fn waiter_line(waiter: &LockWaiter, turn: usize) -> String {
    let turn = if waiter.can_take_over() {
        format!("{turn}.")
    } else {
        "- ".to_owned()
    };
    let app = waiter
        .app
        .as_ref()
        .map_or(String::new(), |app| format!(" ({app})"));
    let detail = waiter
        .detail
        .as_ref()
        .map_or(String::new(), |why| format!(": {why}"));
    printable(&format!(
        "  {turn} {}{app}, priority {}{detail}",
        waiter.member, waiter.priority
    ))
}

/// Formats an earlier holder. `next` is the time at which the next holder acquired the lock.
fn past_holder_line(past: &PastLock, failure: Option<&WorkFailure>, next: Option<&str>) -> String {
    let failed = failure.map(|failure| format!("it failed: {}", printable(&failure.detail)));
    let why = match &*past.reason {
        "moved" => "it was moved",
        "freed" => "the holder exited or released it",
        "taken-away" => "it was revoked",
        "not-renewed" => {
            "its lease expired: the agent or host was down or cut off, or the program stopped \
             reading"
        }
        other => failed.as_deref().unwrap_or(other),
    };
    let origin = match &*past.reason {
        "not-renewed" => "after the last renewal",
        _ => "later",
    };
    let free = next.and_then(|next| between(&past.until, next));
    let free = free.map_or(String::new(), |free| {
        format!(". The next holder acquired it {free} {origin}")
    });
    let (since, until) = (&past.since, &past.until);
    let member = printable(&past.member);
    format!("  {since} to {until}: held on {member}, until {why}{free}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_after_an_expired_lease_counts_from_the_last_renewal() {
        for (reason, end) in [
            ("freed", " s later."),
            ("not-renewed", " s after the last renewal."),
        ] {
            let mut past = PastLock::default();
            (past.reason, past.until) = (reason.into(), "2026-01-02T03:00:00.000Z".into());
            let line = past_holder_line(&past, None, Some("2026-01-02T03:00:03.600Z"));
            assert!(line.ends_with(end), "{line}");
        }
    }
}
