//! `muster status`: shows the local agent's status, or runs a health check.

use std::fmt;
use std::time::Duration;

use clap::Args;
use muster_client::{AsyncClient, operations};

use crate::cli::output::table::{Style, Tone, printable};
use crate::cli::output::{Format, names, print_json, print_lines, short_duration, tone_of};
use crate::cli::{Failure, OutputArgs};
use crate::problems::{SLOW_DISK_ADVICE, describe_slow_disk};
use crate::shapes::{CONFLICT_ADVICE, Dropped, STATES, Seed, Status, describe_conflict};

const EXAMPLES: &str = "\
Examples:
  muster status --output json | jq .members.alive
  muster status --quiet && ./serve       start the server only if the member is ready

Exit status with --quiet: 0 if this member is in the agreed view and the cluster has quorum,
otherwise 1. With --alive: 0 if the agent is making progress, with or without quorum, otherwise 1;
restart the agent in that case. Both checks fail if no agent responds, and print the reason for a
failure to standard error.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    output: OutputArgs,
    /// Readiness check: exit with 0 and no output if this member is ready (GET /readyz)
    #[arg(long, conflicts_with = "output")]
    quiet: bool,
    /// Liveness check: exit with 0 and no output if the agent is working (GET /healthz)
    #[arg(long, conflicts_with_all = ["output", "quiet"])]
    alive: bool,
}

pub(crate) async fn run(client: &AsyncClient, args: &StatusArgs) -> Result<(), Failure> {
    if args.quiet {
        return Ok(client.ready().await?);
    }
    if args.alive {
        return Ok(client.healthy().await?);
    }
    let status: Status = client.ask(&operations::status()).await?;
    match args.output.output {
        Format::Json => print_json(&status),
        Format::Table => print_lines(&status_lines(&status, Style::of_stdout())),
    }
}

/// Formats the status as a title followed by one labelled row per fact.
fn status_lines(status: &Status, style: Style) -> Vec<String> {
    let name = style.paint(&printable(&status.name), Tone::Strong);
    let title = format!(
        "{name} at {} in cluster {}",
        status.addr,
        printable(&status.cluster)
    );
    let mut lines = vec![title];
    let mut fact = |label: &str, text: String| {
        lines.push(format!(
            "  {}{text}",
            style.paint(&format!("{label:<12}"), Tone::Faint)
        ));
    };
    fact("phase", format!("{}, {}", status.lifecycle, status.role));
    if status.draining_locks {
        let text = "drained: they move away, and its waiters are passed over";
        fact("locks", style.paint(text, Tone::Warning));
    }
    if status.draining {
        fact(
            "services",
            style.paint(
                "drained; undo this with `muster drain --off`",
                Tone::Warning,
            ),
        );
    }
    if let Some(app) = &status.waits_for {
        let text = format!("for the app {app:?}: the member joins once it is attached");
        fact("waits", style.paint(&text, Tone::Warning));
    }
    if let Some(awaited) = &status.awaits {
        fact("waits", style.paint(&printable(awaited), Tone::Warning));
    }
    fact("quorum", quorum(status, style));
    if let Some(tolerance) = FaultTolerance::of(status) {
        let text = tolerance.to_string();
        match tolerance.is_reduced() {
            true => fact("tolerance", style.paint(&text, Tone::Warning)),
            false => fact("tolerance", text),
        }
    }
    for difference in &status.timing_differences {
        fact("timing", printable(difference));
    }
    for warning in &status.tolerance_warnings {
        fact("timing", style.paint(&printable(warning), Tone::Warning));
    }
    fact("coordinator", coordinator(status));
    fact("view", view(status));
    if let Some(conflict) = describe_conflict(status) {
        let text = format!("{conflict}; {CONFLICT_ADVICE}");
        fact("conflict", style.paint(&text, Tone::Bad));
    }
    if status.memory_failed {
        let text = "a write to the data directory failed; this member does not vote until the disk \
            works again (see its log)";
        fact("storage", style.paint(text, Tone::Bad));
    } else if let Some(save) = status.slow_save_ms {
        let text = format!("{}; {SLOW_DISK_ADVICE}", describe_slow_disk(save));
        fact("storage", style.paint(&text, Tone::Warning));
    }
    fact("members", counts(status, style));
    fact("health", health(status.health, style));
    match status.cluster_version {
        Some(number) if status.downgrade_held => {
            let text = format!("version {number}, held until `muster downgrade --cancel`");
            fact("cluster", style.paint(&text, Tone::Warning));
        }
        Some(number) => fact("cluster", format!("version {number}")),
        None => {}
    }
    if !status.held_back_by.is_empty() {
        let text = format!(
            "by {}",
            names(status.held_back_by.iter().map(String::as_str))
        );
        fact("held back", style.paint(&text, Tone::Warning));
        let advice = "upgrade them, and unset `protocol`; start an absent one upgraded, or \
                      `muster remove` it";
        fact("", advice.to_owned());
    }
    let uptime = short_duration(Duration::from_millis(status.uptime_ms));
    fact(
        "agent",
        format!("muster {}, pid {}, up {uptime}", status.version, status.pid),
    );
    fact(
        "instance",
        format!("{}, incarnation {}", status.instance, status.incarnation),
    );
    fact("table", format!("digest {}", status.digest));
    for (position, seed) in status.seeds.iter().enumerate() {
        fact(
            if position == 0 { "seeds" } else { "" },
            seed_line(seed, style),
        );
    }
    let stats = &status.stats;
    fact(
        "received",
        traffic(stats.datagrams_received, stats.bytes_received),
    );
    fact("sent", traffic(stats.datagrams_sent, stats.bytes_sent));
    fact(
        "probes",
        format!(
            "{} answered, {} failed, {} void; {} suspicions of this member refuted",
            stats.probes_answered, stats.probes_failed, stats.probes_void, stats.refutations
        ),
    );
    fact("dropped", dropped(&stats.dropped));
    lines
}

/// How many more voters may fail, in a cluster that has quorum.
pub(crate) struct FaultTolerance {
    pub(crate) now: u64,
    /// The value when all voters are working.
    pub(crate) full: u64,
}

impl FaultTolerance {
    pub(crate) fn of(status: &Status) -> Option<FaultTolerance> {
        let now = status.fault_tolerance;
        let full = status.voters.len().saturating_sub(1) as u64 / 2;
        (status.quorum == "held").then_some(FaultTolerance { now, full })
    }

    pub(crate) fn is_reduced(&self) -> bool {
        self.now < self.full
    }
}

impl fmt::Display for FaultTolerance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more = if self.is_reduced() { "more " } else { "" };
        let voters = if self.now == 1 { "voter" } else { "voters" };
        write!(formatter, "{} {more}{voters} may fail", self.now)?;
        match self.is_reduced() {
            true => write!(formatter, " ({} when all voters work)", self.full),
            false => Ok(()),
        }
    }
}

fn quorum(status: &Status, style: Style) -> String {
    let tone = match &*status.quorum {
        "held" => Tone::Good,
        "lost" => Tone::Bad,
        _ => Tone::Warning,
    };
    let word = style.paint(&status.quorum, tone);
    match status.voters.len() {
        0 => format!("{word}, no voters known"),
        1 => format!("{word}, 1 voter: {}", printable(&status.voters[0])),
        count => format!(
            "{word}, {count} voters: {}",
            printable(&status.voters.join(", "))
        ),
    }
}

fn coordinator(status: &Status) -> String {
    match &status.coordinator {
        Some(name) => format!("{}, epoch {}", printable(name), status.epoch),
        None if status.epoch == 0 => "none yet".to_owned(),
        None => format!("none; the last epoch was {}", status.epoch),
    }
}

fn view(status: &Status) -> String {
    match &status.lineage {
        Some(lineage) => format!("{} of the cluster with ID {lineage}", status.view),
        None => "none yet".to_owned(),
    }
}

fn counts(status: &Status, style: Style) -> String {
    let total: u64 = status.members.values().sum();
    let count = |state: &str| status.members.get(state).copied().unwrap_or_default();
    let states = STATES.into_iter().filter(|state| count(state) > 0);
    let shown: Vec<String> = states
        .map(|state| style.paint(&format!("{} {state}", count(state)), tone_of(state)))
        .collect();
    format!("{total}: {}", shown.join(", "))
}

fn health(score: u8, style: Style) -> String {
    let (word, tone) = match score {
        0 => ("this agent is responsive", Tone::Good),
        1..=3 => (
            "this agent is sometimes slow, so it waits longer before it suspects others",
            Tone::Warning,
        ),
        _ => (
            "this agent is short of CPU or poorly connected, so it waits much longer before it \
             suspects others",
            Tone::Bad,
        ),
    };
    style.paint(word, tone)
}

fn seed_line(seed: &Seed, style: Style) -> String {
    let name = printable(&seed.seed);
    match (&seed.last_error, seed.joined) {
        (_, true) => format!("{name} {}", style.paint("joined", Tone::Good)),
        (Some(error), false) => {
            format!("{name} {}", style.paint(&printable(error), Tone::Warning))
        }
        (None, false) => format!("{name} not tried yet"),
    }
}

fn traffic(datagrams: u64, bytes: u64) -> String {
    format!("{datagrams} datagrams, {} kB", bytes / 1000)
}

fn dropped(dropped: &Dropped) -> String {
    let counted = dropped.in_words().filter(|(_, count)| *count > 0);
    let shown: Vec<String> = counted
        .map(|(reason, count)| format!("{count} {reason}"))
        .collect();
    if shown.is_empty() {
        "nothing".to_owned()
    } else {
        shown.join(", ")
    }
}

#[cfg(test)]
mod tests;
