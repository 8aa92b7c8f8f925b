//! Turns the results of a health check into a state that changes rarely.

use std::sync::Arc;
use std::time::Duration;

use crate::base::Time;
use crate::members::AppHealth;

/// A check may get worse this many times in a row before its recovery is delayed.
const FREE_FLAPS: u32 = 3;

/// The longest delay of a recovery.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// After this long without getting worse, a check no longer counts as flapping.
const STABLE: Duration = Duration::from_secs(60);

/// The minimum interval between changes of the note alone.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

/// How many results in a row change the state of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// For an endpoint to fail.
    pub failures: u32,
    /// For a new or failing endpoint to pass.
    pub successes: u32,
}

/// The result of one run of a health check.
///
/// A note has the form `CAUSE` or `CAUSE: DETAILS`, and the limits of an app's note. Other details
/// alone are not published.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CheckResult {
    /// The endpoint works.
    Passed,
    /// It works, but needs attention.
    Warned(String),
    /// It did not work this time.
    Failed(String),
    /// Its process is not running, so it fails regardless of the thresholds.
    Exited(String),
}

#[derive(Clone, Debug)]
pub(super) struct CheckState {
    pub(super) thresholds: Thresholds,
    /// `None` until a threshold is first reached.
    pub(super) health: Option<AppHealth>,
    pub(super) note: Arc<str>,
    /// Whether the latest results were failures, and how many of them there were.
    streak: (bool, u32),
    /// When it last got worse, and how often it did so without a stable time in between.
    flaps: Option<(Time, u32)>,
    note_changed: Option<Time>,
}

impl CheckResult {
    pub(super) fn note(&self) -> &str {
        match self {
            CheckResult::Passed => "",
            CheckResult::Warned(note) | CheckResult::Failed(note) | CheckResult::Exited(note) => {
                note
            }
        }
    }
}

impl CheckState {
    pub(super) fn new(thresholds: Thresholds) -> CheckState {
        CheckState {
            thresholds,
            health: None,
            note: Arc::default(),
            streak: (false, 0),
            flaps: None,
            note_changed: None,
        }
    }

    /// Orders the checks of an endpoint. Only a failure is worse than no result.
    pub(super) fn severity(&self) -> (AppHealth, bool) {
        (
            self.health.unwrap_or(AppHealth::Failing),
            self.health.is_some(),
        )
    }

    /// Returns whether the health or the note changed.
    pub(super) fn record(&mut self, result: &CheckResult, now: Time) -> bool {
        let (health, needed) = match result {
            CheckResult::Passed => (AppHealth::Passing, self.thresholds.successes),
            CheckResult::Warned(_) => (AppHealth::Warning, self.thresholds.successes),
            CheckResult::Failed(_) => (AppHealth::Failing, self.thresholds.failures),
            CheckResult::Exited(_) => (AppHealth::Failing, 1),
        };
        let fails = health == AppHealth::Failing;
        let earlier = if self.streak.0 == fails {
            self.streak.1
        } else {
            0
        };
        self.streak = (fails, earlier.saturating_add(1));
        if self.streak.1 < needed {
            return false;
        }
        match self.health {
            None => {}
            Some(before) if health > before => {
                let recent = self.flaps.filter(|(at, _)| now.since(*at) < STABLE);
                self.flaps = Some((now, recent.map_or(1, |(_, count)| count.saturating_add(1))));
            }
            Some(before) if health < before && self.may_recover(now) => {}
            Some(before) if health == before && self.has_new_cause(result.note(), now) => {
                self.note_changed = Some(now);
            }
            Some(_) => return false,
        }
        (self.health, self.note) = (Some(health), result.note().into());
        true
    }

    /// Only recoveries are delayed, so a failure is always published immediately.
    fn may_recover(&self, now: Time) -> bool {
        self.flaps.is_none_or(|(at, count)| {
            let excess = count.saturating_sub(FREE_FLAPS);
            let delay = Duration::from_secs(1 << excess.min(8)).min(LONGEST_DELAY);
            excess == 0 || now.since(at) >= delay
        })
    }

    fn has_new_cause(&self, note: &str, now: Time) -> bool {
        let is_due = self
            .note_changed
            .is_none_or(|at| now.since(at) >= NOTE_INTERVAL);
        is_due && note.split(':').next() != self.note.split(':').next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one check a second. `+` passes, `w` warns, `-` and `=` fail for different causes, and
    /// `x` exits. Returns the published changes, with a dot for each result that changed nothing.
    fn published(failures: u32, successes: u32, results: &str) -> String {
        let mut check = CheckState::new(Thresholds {
            failures,
            successes,
        });
        let run = |(second, code): (usize, char)| {
            let result = match code {
                '+' => CheckResult::Passed,
                'w' => CheckResult::Warned("HTTP 429".to_owned()),
                '-' => CheckResult::Failed(format!("exit status 2: run {second}")),
                '=' => CheckResult::Failed("timeout".to_owned()),
                _ => CheckResult::Exited("exited".to_owned()),
            };
            let now = Time::ZERO + Duration::from_secs(second as u64);
            if check.record(&result, now) {
                code
            } else {
                '.'
            }
        };
        results.chars().enumerate().map(run).collect()
    }

    #[test]
    fn thresholds_count_results_in_a_row() {
        assert_eq!(published(1, 1, "++w+--+"), "+.w+-.+");
        assert_eq!(published(3, 2, "+-++--+---+-++"), "...+.....-...+");
        assert_eq!(published(3, 1, "+x+"), "+x+");
    }

    #[test]
    fn a_flapping_check_stays_failing_for_longer_and_longer() {
        assert_eq!(
            published(1, 1, &"+-".repeat(13)),
            "+-+-+-+-..+-....+-........"
        );
        let calm = format!("{}{}-+", "+-".repeat(5), "+".repeat(60));
        assert!(published(1, 1, &calm).ends_with(".-+"));
    }

    #[test]
    fn only_a_new_cause_changes_the_note_and_rarely() {
        assert_eq!(published(1, 1, "---=-=-=-=-=-=-="), "-..=..........-.");
    }
}
