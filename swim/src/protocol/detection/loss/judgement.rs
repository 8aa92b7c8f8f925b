//! When a member publishes its loss, and when it withdraws it.

use std::time::Duration;

use super::window::Figures;
use crate::agreement::{readmission_wait, removals_after};
use crate::base::Time;

/// A member is degraded this many points above the baseline. Two tolerated outages in a window
/// come to 25, and a cut from two of four peers to 33.
const DEGRADED: u8 = 27;

/// It is well within this many points.
pub(super) const WELL: u8 = 10;

/// Above this percentage, a failover of its locks costs less than the loss does.
const SEVERE: u8 = 60;

/// All members process each change of a record, so a smaller change of the figure is not published.
const NOTABLE: u8 = 15;

/// What a judgement is based on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measurement {
    pub(super) figures: Figures,
    pub(super) baseline: Option<u8>,
    /// Without a quorum, the member may be on the smaller side of a partition.
    pub(super) has_quorum: bool,
    pub(super) window: Duration,
    /// The wait after a first removal.
    pub(super) readmission: Duration,
}

/// The part of a loss that is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) percent: u8,
    pub(super) is_severe: bool,
}

#[derive(Debug, Default)]
pub(super) struct Judgement {
    pub(super) mark: Option<Mark>,
    changed: Time,
    /// When it was last not well.
    troubled: Time,
    /// How often it has been degraded recently.
    episodes: u8,
}

impl Judgement {
    /// Returns whether the mark has changed.
    pub(super) fn update(&mut self, measurement: Measurement, now: Time) -> bool {
        let next = match self.mark {
            Some(mark) => self.review(mark, measurement, now),
            None => self.consider(measurement, now),
        };
        let is_changed = std::mem::replace(&mut self.mark, next) != next;
        if is_changed {
            self.changed = now;
        }
        is_changed
    }

    fn consider(&mut self, measurement: Measurement, now: Time) -> Option<Mark> {
        let figures = measurement.figures;
        let baseline = measurement.baseline?;
        let loses = figures.sustained.saturating_sub(baseline) >= DEGRADED;
        // The answers predate this outage, so a small excess does not show that the peers lack it.
        let flaps = figures.is_flapping && figures.sustained >= WELL && baseline < WELL / 2;
        // When a partition heals, the answers of the larger side lower the baseline of the smaller
        // side, whose failures are still in the window.
        if !(loses || flaps) || !figures.is_ongoing || !measurement.has_quorum {
            return None;
        }
        self.episodes = removals_after(self.episodes, now.since(self.changed));
        self.troubled = now;
        Some(Mark {
            percent: figures.overall,
            is_severe: figures.sustained > SEVERE,
        })
    }

    fn review(&mut self, mark: Mark, measurement: Measurement, now: Time) -> Option<Mark> {
        let figures = measurement.figures;
        let baseline = measurement.baseline.unwrap_or(0);
        let is_well = figures.general.saturating_sub(baseline) < WELL;
        if !is_well {
            self.troubled = now;
        }
        let wait = readmission_wait(measurement.readmission, self.episodes);
        if is_well && now.since(self.troubled) >= wait {
            return None;
        }
        let is_severe = mark.is_severe || figures.sustained > SEVERE;
        // An operator who has repaired the host must not keep reading the old figure.
        let is_outdated = figures.overall.abs_diff(mark.percent) >= NOTABLE
            && (is_well || now.since(self.changed) >= measurement.window);
        if is_severe == mark.is_severe && !is_outdated {
            return Some(mark);
        }
        Some(Mark {
            percent: figures.overall,
            is_severe,
        })
    }
}
