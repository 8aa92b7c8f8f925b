//! `--replay`: runs one seed and prints a timeline.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::sim::ClockJump;
use muster_swim::sim::scenario::{Fate, Fault, Outcome, Scenario, ScenarioError, Step, Whom};

use super::described;
use super::pool::Job;
use super::progress::Progress;
use super::results::plural;
use crate::cli::output::table::{Cell, Style, Tone};
use crate::settings::human;

/// How many lines of the trace are shown after a violation.
const TRACE_LINES: usize = 20;

/// The maximum number of names listed for a fault that affects many members.
const MAX_NAMES: usize = 4;

/// The maximum number of timeline lines, and of repetitions of one step.
const MAX_LINES: usize = 200;

/// The result of a replayed run.
pub(super) struct Replay {
    pub(super) outcome: Outcome,
    /// The last lines of its trace.
    trace: Vec<String>,
}

/// Runs one seed on this thread, with a progress bar if standard error is a terminal.
pub(super) fn run(mut job: Job<'_>) -> Result<Replay, ScenarioError> {
    job.options.trace_lines = TRACE_LINES;
    let progress = Progress::on_terminal(&job.scenario.name, 1);
    let mut run = job.start()?;
    let mut share = progress.share();
    while run.advance() {
        share.reached(run.progress());
    }
    share.finished();
    let trace = run.trace().map(str::to_owned).collect();
    Ok(Replay {
        outcome: run.finish(),
        trace,
    })
}

/// One line of the timeline.
struct Line {
    at: Duration,
    text: String,
    tone: Tone,
}

impl Replay {
    /// The timeline, any violations with the end of the trace, and the trace hash.
    pub(super) fn lines(&self, scenario: &Scenario, style: Style) -> Vec<String> {
        let mut timeline = Vec::new();
        for (number, step) in scenario.steps.iter().enumerate() {
            self.add_step(number, step, &mut timeline);
        }
        self.add_faults(&mut timeline);
        let end = match scenario.agree_within {
            Some(_) => "end of the measured phase; all faults are cleared",
            None => "end of the measured phase",
        };
        timeline.push(Line::new(self.outcome.measured, end, Tone::Faint));
        if let Some(after) = self.outcome.agreed_after {
            let text = format!("all members agree (+{})", seconds(after));
            timeline.push(Line::new(self.outcome.measured + after, text, Tone::Good));
        }
        timeline.sort_by_key(|line| line.at);
        let heading = "Timeline, in seconds since the start of the measured phase";
        let mut lines = vec![
            String::new(),
            style.paint(heading, Tone::Strong),
            String::new(),
        ];
        lines.extend(
            timeline
                .iter()
                .take(MAX_LINES)
                .map(|line| line.shown(style)),
        );
        if timeline.len() > MAX_LINES {
            lines.push(format!("and {} more lines", timeline.len() - MAX_LINES));
        }
        for violation in &self.outcome.violations {
            let text = format!("violated: {}", described(violation));
            lines.push(style.line(&[Cell::new(text, Tone::Bad)]));
        }
        if !self.outcome.violations.is_empty() {
            let heading = "The last lines of the trace, timed from the start of the first member";
            lines.extend([
                String::new(),
                style.paint(heading, Tone::Strong),
                String::new(),
            ]);
            let shown = self
                .trace
                .iter()
                .map(|line| style.line(&[Cell::plain(line)]));
            lines.extend(shown);
        }
        lines.push(String::new());
        let hash = self.outcome.trace_hash;
        lines.push(format!(
            "Trace hash {hash:016x} (identical runs have the same hash on every machine)"
        ));
        lines
    }

    fn add_step(&self, number: usize, step: &Step, timeline: &mut Vec<Line>) {
        let end = self.outcome.measured;
        let most = step
            .times
            .map_or(MAX_LINES, |times| MAX_LINES.min(times as usize));
        let most = if step.every.is_none() { 1 } else { most };
        let every = step.every.unwrap_or(Duration::ZERO);
        let starts = (0..most as u32).map(|time| step.at + every.saturating_mul(time));
        for at in starts.take_while(|at| *at <= end) {
            let text = format!("step {}: {}", number + 1, describe_step(step));
            timeline.push(Line::new(at, text, Tone::Strong));
            let over = step.lasts.map(|lasts| at.saturating_add(lasts));
            if let Some(over) = over.filter(|over| *over <= end && step.spacing.is_zero()) {
                let text = format!("step {}: {} ends", number + 1, step.what.as_str());
                timeline.push(Line::new(over, text, Tone::Faint));
            }
        }
    }

    /// Adds the faults and their detection. Members with the same fault at the same time share a
    /// line.
    fn add_faults(&self, timeline: &mut Vec<Line>) {
        let mut groups: BTreeMap<(Duration, &str), Vec<&Fate>> = BTreeMap::new();
        for fate in &self.outcome.fates {
            groups
                .entry((fate.onset, fate.fault))
                .or_default()
                .push(fate);
        }
        for ((onset, fault), fates) in groups {
            let who = names(&fates);
            let noticed = fates.iter().filter_map(|fate| fate.first).min();
            let never = if noticed.is_none() {
                ": not detected by any member"
            } else {
                ""
            };
            let text = format!("{fault} at {who}{never}");
            timeline.push(Line::new(onset, text, Tone::Warning));
            if let Some(first) = noticed {
                let text = match fates.len() {
                    1 => format!("first detection of {who} (+{})", seconds(first)),
                    count => format!(
                        "first detection of any of the {count} (+{})",
                        seconds(first)
                    ),
                };
                timeline.push(Line::new(onset + first, text, Tone::Plain));
            }
            let everywhere: Vec<Duration> =
                fates.iter().filter_map(|fate| fate.everywhere).collect();
            if let Some(last) = everywhere.iter().max() {
                let text = match (fates.len(), everywhere.len()) {
                    (1, _) => format!("all members have detected {who} (+{})", seconds(*last)),
                    (all, known) if all == known => {
                        format!("all members have detected all {all} (+{})", seconds(*last))
                    }
                    (all, known) => {
                        format!(
                            "all members have detected {known} of the {all} (+{})",
                            seconds(*last)
                        )
                    }
                };
                timeline.push(Line::new(onset + *last, text, Tone::Plain));
            }
        }
    }
}

impl Line {
    fn new(at: Duration, text: impl Into<String>, tone: Tone) -> Line {
        let text = text.into();
        Line { at, text, tone }
    }

    fn shown(&self, style: Style) -> String {
        let at = Cell::new(format!("{:>9.3}  ", self.at.as_secs_f64()), Tone::Faint);
        style.line(&[at, Cell::new(&self.text, self.tone)])
    }
}

fn names(fates: &[&Fate]) -> String {
    let named: Vec<&str> = fates
        .iter()
        .take(MAX_NAMES)
        .map(|fate| &*fate.name)
        .collect();
    match fates.len().saturating_sub(named.len()) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Describes a step, such as `crash of 3 members, one every 5s, for 10s`.
fn describe_step(step: &Step) -> String {
    let whom = describe_whom(&step.whom);
    let mut text = match &step.what {
        Fault::Network(_) if step.whom != Whom::All => format!("the link of {whom} is slow"),
        Fault::Network(_) => "the network changes".to_owned(),
        Fault::Starve(late) => format!("starve {whom} by up to {}", human(*late)),
        Fault::Loss { incoming, outgoing } => format!(
            "{whom} lose {}% of incoming and {}% of outgoing packets",
            incoming * 100.0,
            outgoing * 100.0
        ),
        Fault::Partition => format!("partition between {whom} and the rest"),
        Fault::Cut(Whom::All) => format!("no traffic from {whom} to any member"),
        Fault::Cut(others) => format!("no traffic from {whom} to {}", describe_whom(others)),
        Fault::PartialPartition(Whom::All) => format!("no traffic between {whom} and any member"),
        Fault::PartialPartition(others) => {
            format!("no traffic between {whom} and {}", describe_whom(others))
        }
        Fault::ResetStreams => format!("the streams of {whom} are reset"),
        Fault::ClockRate(ppm) => {
            let percent = f64::from(ppm.abs()) / 10_000.0;
            let direction = if *ppm < 0 { "slow" } else { "fast" };
            format!("the clocks of {whom} run {percent}% {direction}")
        }
        Fault::ClockJump(ClockJump::Ahead(by)) => {
            format!("the wall clocks of {whom} jump {} ahead", human(*by))
        }
        Fault::ClockJump(ClockJump::Back(by)) => {
            format!("the wall clocks of {whom} jump {} back", human(*by))
        }
        what @ (Fault::Crash
        | Fault::CrashHost
        | Fault::Pause
        | Fault::Block
        | Fault::BlockProber
        | Fault::Leave
        | Fault::Restart
        | Fault::Join) => format!("{} of {whom}", what.as_str()),
    };
    if !step.spacing.is_zero() {
        text.push_str(&format!(", one every {}", human(step.spacing)));
    }
    if let Some(lasts) = step.lasts {
        text.push_str(&format!(", for {}", human(lasts)));
    }
    text
}

fn describe_whom(whom: &Whom) -> String {
    match whom {
        Whom::All => "all members".to_owned(),
        Whom::Named(names) => names.join(", "),
        Whom::Some(count) => plural(*count, "member"),
        Whom::Share(part) => format!("{}% of the members", (part * 1000.0).round() / 10.0),
    }
}

fn seconds(duration: Duration) -> String {
    format!("{:.3}", duration.as_secs_f64())
}

#[cfg(test)]
mod tests;
