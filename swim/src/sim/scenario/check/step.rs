//! Validation of one step: its members, its parameters and its timing.

use std::collections::BTreeSet;
use std::time::Duration;

use super::super::arrivals::Arrivals;
use super::super::{Fault, Scenario, Step, Whom};
use super::{Findings, written};
use crate::base::limits;
use crate::sim::clock::PPM_MAX;
use crate::sim::cluster::ClockJump;

/// The minimum time between two occurrences of a step.
const EVERY_MIN: Duration = Duration::from_millis(10);

/// The maximum delay of a starved process.
const LATE_MAX: Duration = Duration::from_secs(60);

/// The limits for the jump of a wall clock.
const JUMP_MIN: Duration = Duration::from_millis(1);
const JUMP_MAX: Duration = Duration::from_secs(366 * 24 * 3600);

pub(super) struct StepCheck<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) arrivals: &'a Arrivals,
    pub(super) step: &'a Step,
    pub(super) prefix: String,
    pub(super) found: &'a mut Findings,
}

impl StepCheck<'_> {
    pub(super) fn all(&mut self) {
        let step = self.step;
        let end = self.scenario.duration;
        if step.at >= end {
            let allowed = format!("but must be before the end at {}", written(end));
            self.push("at", written(step.at), allowed);
        }
        self.whom();
        self.what();
        self.lasts();
        self.every();
        self.spacing();
    }

    fn whom(&mut self) {
        let members = self.scenario.members;
        match (&self.step.whom, &self.step.what) {
            (_, Fault::Network(_)) => {}
            (Whom::Some(count), Fault::Join) => {
                let most = limits::MEMBERS.saturating_sub(members).max(1);
                self.number("whom", *count, 1, most);
            }
            (Whom::All | Whom::Named(_) | Whom::Share(_), Fault::Join) => {
                let given = self.step.whom.written();
                let allowed = "but must be the number of members that join";
                self.push("whom", given, allowed.to_owned());
            }
            (Whom::All, what) if *what == Fault::Partition || what.others().is_some() => {
                let allowed = "which leaves the other side empty; select only some members";
                self.push("whom", "all".to_owned(), allowed.to_owned());
            }
            (whom, what) => {
                self.selection("whom", whom, 0);
                if *what == Fault::Partition {
                    self.partition(whom);
                }
            }
        }
        if let Some(others) = self.step.what.others() {
            self.others(others);
        }
    }

    /// Checks a selection of members, when `taken` members are unavailable for a random choice.
    fn selection(&mut self, field: &str, whom: &Whom, taken: usize) {
        match whom {
            Whom::All => {}
            Whom::Named(names) => self.named(field, names),
            Whom::Some(count) => self.some(field, *count, taken),
            Whom::Share(part) => self.share(field, *part, taken),
        }
    }

    /// Checks the other side of a cut. It must not be empty or overlap with `whom`.
    fn others(&mut self, others: &Whom) {
        let whom = &self.step.whom;
        match (whom, others) {
            (Whom::Named(names), Whom::Named(others)) => {
                self.named("others", others);
                for (place, name) in others.iter().enumerate() {
                    if names.contains(name) {
                        let field = format!("others[{place}]");
                        let allowed = "which is also in whom; a member cannot be on both sides";
                        self.push(&field, format!("{name:?}"), allowed.to_owned());
                    }
                }
            }
            (Whom::Some(_) | Whom::Share(_), Whom::Named(names)) => {
                self.named("others", names);
                self.selection("whom", whom, names.len());
            }
            (whom, others) => self.selection("others", others, self.count(whom)),
        }
    }

    /// The number of members that exist when the step first runs.
    fn existing(&self) -> usize {
        self.arrivals.at(self.step.at)
    }

    /// The number of members that `whom` selects.
    fn count(&self, whom: &Whom) -> usize {
        let existing = self.existing();
        match whom {
            Whom::All => existing,
            Whom::Named(names) => names.len(),
            Whom::Some(count) => *count,
            Whom::Share(part) => (part * existing as f64).ceil() as usize,
        }
    }

    /// Text such as ` at 5s` if more members join after the step, and empty otherwise.
    fn time_suffix(&self) -> String {
        if self.existing() < self.arrivals.all() {
            format!(" at {}", written(self.step.at))
        } else {
            String::new()
        }
    }

    fn named(&mut self, list: &str, names: &[String]) {
        let existing = self.existing();
        let (last, time_suffix) = (existing.saturating_sub(1), self.time_suffix());
        for (place, name) in names.iter().enumerate() {
            let number = number_of(name).filter(|number| *number < self.arrivals.all());
            let start = number.and_then(|number| self.arrivals.start_of(number));
            let wrong = if number.is_none() {
                format!("which does not exist; the members{time_suffix} are n0 to n{last}")
            } else if let Some(start) = start.filter(|start| *start >= self.step.at) {
                let start = written(start);
                format!("which joins at {start}; the members{time_suffix} are n0 to n{last}")
            } else if names[..place].contains(name) {
                "which is listed twice".to_owned()
            } else {
                continue;
            };
            self.push(&format!("{list}[{place}]"), format!("{name:?}"), wrong);
        }
        if names.is_empty() {
            let allowed = "but must list at least one member";
            self.push(list, format!("{names:?}"), allowed.to_owned());
        }
    }

    /// Checks that a partition by name leaves at least one existing member on the other side.
    fn partition(&mut self, whom: &Whom) {
        let Whom::Named(names) = whom else {
            return;
        };
        let listed: BTreeSet<usize> = names.iter().filter_map(|name| number_of(name)).collect();
        if !names.is_empty() && (0..self.existing()).all(|number| listed.contains(&number)) {
            let allowed = "which leaves the other side empty; leave out at least one member";
            self.push("whom", whom.written(), allowed.to_owned());
        }
    }

    fn some(&mut self, field: &str, count: usize, taken: usize) {
        let drawable = self.existing().saturating_sub(1 + taken);
        if drawable == 0 {
            self.nobody_to_draw(field, count.to_string());
        } else if count == 0 || count > drawable {
            let time_suffix = self.time_suffix();
            let allowed = format!("but{time_suffix} must be 1 to {drawable} (n0 is never chosen)");
            self.push(field, count.to_string(), allowed);
        }
    }

    fn share(&mut self, field: &str, part: f64, taken: usize) {
        let existing = self.existing();
        let drawable = existing.saturating_sub(1 + taken);
        let given = Whom::Share(part).written();
        if drawable == 0 {
            self.nobody_to_draw(field, given);
        } else if !(part > 0.0 && (part * existing as f64).ceil() <= drawable as f64) {
            let most = drawable as f64 / existing as f64;
            // Round down, so that the printed limit is itself allowed.
            let percent = (most * 1000.0).floor() / 10.0;
            let time_suffix = self.time_suffix();
            let allowed = format!(
                "but{time_suffix} must be more than 0% and at most {percent}%, or {drawable} members (n0 \
                 is never chosen)"
            );
            self.push(field, given, allowed);
        }
    }

    fn nobody_to_draw(&mut self, field: &str, given: String) {
        let time_suffix = self.time_suffix();
        let allowed = format!(
            "but no member can be chosen{time_suffix} (n0 is never chosen); increase members"
        );
        self.push(field, given, allowed);
    }

    fn what(&mut self) {
        match &self.step.what {
            Fault::Starve(late) => {
                let millisecond = Duration::from_millis(1);
                self.duration("late", *late, millisecond, LATE_MAX);
            }
            Fault::Loss { incoming, outgoing } => {
                for (field, part) in [("incoming", *incoming), ("outgoing", *outgoing)] {
                    if !(0.0..=1.0).contains(&part) {
                        self.push(field, part.to_string(), "but must be 0 to 1".to_owned());
                    }
                }
                if *incoming == 0.0 && *outgoing == 0.0 {
                    let allowed = "and so is outgoing; set at least one of them above 0";
                    self.push("incoming", "0".to_owned(), allowed.to_owned());
                }
            }
            Fault::Network(faults) => {
                for error in faults.check() {
                    let allowed = format!("but must be {}", error.allowed);
                    self.push(&format!("network.{}", error.field), error.given, allowed);
                }
            }
            Fault::ClockRate(ppm) => {
                if *ppm == 0 || ppm.unsigned_abs() > PPM_MAX.unsigned_abs() {
                    let given = format!("{}%", f64::from(*ppm) / 10_000.0);
                    let allowed = "but must be \"-1%\" to \"+1%\", and not 0";
                    self.push("rate", given, allowed.to_owned());
                }
            }
            Fault::ClockJump(jump) => {
                let (ClockJump::Ahead(by) | ClockJump::Back(by)) = jump;
                if *by < JUMP_MIN || *by > JUMP_MAX {
                    let (least, most) = (written(JUMP_MIN), written(JUMP_MAX));
                    let allowed = format!("but must be {least} to {most}");
                    self.push("by", written(*by), allowed);
                }
            }
            Fault::Crash
            | Fault::CrashHost
            | Fault::Pause
            | Fault::Block
            | Fault::BlockProber
            | Fault::Partition
            | Fault::Cut(_)
            | Fault::PartialPartition(_)
            | Fault::ResetStreams
            | Fault::Leave
            | Fault::Restart
            | Fault::Join => {}
        }
    }

    fn lasts(&mut self) {
        let Some(lasts) = self.step.lasts else {
            return;
        };
        if self.step.what.is_instantaneous() {
            let allowed = format!("but {} is instantaneous; remove lasts", self.fault_name());
            self.push("lasts", written(lasts), allowed);
        } else if lasts.is_zero() {
            let allowed = "but must be longer than 0s; omit it to last until the end";
            self.push("lasts", written(lasts), allowed.to_owned());
        }
    }

    fn every(&mut self) {
        let Some(every) = self.step.every else {
            if let Some(times) = self.step.times.filter(|times| *times != 1) {
                let allowed = "but has no effect without every; set every or remove times";
                self.push("times", times.to_string(), allowed.to_owned());
            }
            if self.step.redraw {
                let allowed = "but has no effect without every; set every or remove redraw";
                self.push("redraw", "true".to_owned(), allowed.to_owned());
            }
            return;
        };
        if self.step.times == Some(0) {
            self.push("times", "0".to_owned(), "but must be 1 or more".to_owned());
        }
        // A network-wide fault cannot end and begin again at the same time.
        let is_shared = matches!(self.step.what, Fault::Partition | Fault::Network(_));
        let lasts = self.step.lasts.unwrap_or(Duration::ZERO);
        let least = if is_shared && !lasts.is_zero() {
            lasts.saturating_add(EVERY_MIN)
        } else {
            lasts.max(EVERY_MIN)
        };
        if every < least {
            let why = if lasts.is_zero() {
                ""
            } else {
                ", so that repetitions do not overlap"
            };
            let allowed = format!("but must be {} or longer{why}", written(least));
            self.push("every", written(every), allowed);
        }
    }

    fn spacing(&mut self) {
        let (step, spacing) = (self.step, self.step.spacing);
        if spacing.is_zero() {
            return;
        }
        if step.what.affects_all_together() {
            let allowed = format!(
                "but {} affects all its members at once; remove spacing",
                self.fault_name()
            );
            self.push("spacing", written(spacing), allowed);
            return;
        }
        let count = self.count(&step.whom);
        let steps = u32::try_from(count.saturating_sub(1)).unwrap_or(u32::MAX);
        let room = self.scenario.duration.saturating_sub(step.at);
        if steps > 0 && !room.is_zero() && spacing.saturating_mul(steps) >= room {
            // Round down to milliseconds and subtract one, so that the last turn is before the end.
            let most = Duration::from_millis(((room / steps).as_millis() as u64).saturating_sub(1));
            let allowed = format!(
                "so the last of {count} members would have its turn after the end at {}; it must \
                 be at most {}",
                written(self.scenario.duration),
                written(most)
            );
            self.push("spacing", written(spacing), allowed);
        }
    }

    fn fault_name(&self) -> &'static str {
        self.step.what.as_str()
    }

    fn number(&mut self, field: &str, value: usize, low: usize, high: usize) {
        let field = format!("{}.{field}", self.prefix);
        self.found.number(&field, value, low, high);
    }

    fn duration(&mut self, field: &str, value: Duration, low: Duration, high: Duration) {
        let field = format!("{}.{field}", self.prefix);
        self.found.duration(&field, value, low, high);
    }

    fn push(&mut self, field: &str, given: String, allowed: String) {
        let field = format!("{}.{field}", self.prefix);
        self.found.push(&field, given, allowed);
    }
}

impl Whom {
    /// Formats the selection as in a scenario file.
    fn written(&self) -> String {
        match self {
            Whom::All => "all".to_owned(),
            Whom::Named(names) => format!("{names:?}"),
            Whom::Some(count) => count.to_string(),
            Whom::Share(part) => format!("{}%", part * 100.0),
        }
    }
}

/// The number in a member's name, such as 7 for `n7`.
fn number_of(name: &str) -> Option<usize> {
    let number: usize = name.strip_prefix('n')?.parse().ok()?;
    (name == format!("n{number}")).then_some(number)
}
