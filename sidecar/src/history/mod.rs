//! The history that survives restarts (design: History).
//!
//! `record` says what is kept of an event, `store` keeps the records in memory within their limits,
//! and `file` mirrors them on disk. `troubles` follows what has not ended, and `held` the leases
//! that may be lost with this agent. `incidents` is the only definition of an incident.

mod coverage;
mod file;
mod fixed_hash;
mod held;
mod incidents;
mod kinds;
mod line;
mod record;
mod sentence;
mod store;
mod time;
mod troubles;

pub(crate) use coverage::Coverage;
pub(crate) use file::HistoryFile;
pub(crate) use held::{HeldLeases, Lease};
pub(crate) use incidents::{Query, find_incidents};
pub(crate) use kinds::{Action, Cause, Condition, Health, Kind, Operation, Run, Silence};
pub(crate) use line::Line;
pub(crate) use record::{
    Record, START, from_event, is_crash, is_failure_of_work, is_standby_note, prevailing_silence,
    subject_of_condition,
};
pub(crate) use sentence::{Sentence, duration};
pub(crate) use store::{Limits, Page, Store};
pub(crate) use time::{Millis, format_time, millis_of, parse_time, parse_timestamp};
pub(crate) use troubles::{Dormant, REPEAT, Streak};

#[cfg(test)]
mod tests;
