//! The history that survives restarts (design: History).
//!
//! `record` says what is kept of an event, `store` keeps the records in memory within their limits,
//! and `file` mirrors them on disk. `incidents` is the only definition of an incident.

mod coverage;
mod file;
mod incidents;
mod record;
mod store;

pub(crate) use coverage::Coverage;
pub(crate) use file::HistoryFile;
pub(crate) use incidents::{Query, find_incidents};
pub(crate) use record::{Millis, Record, format_time, from_event, millis_of, parse_timestamp};
pub(crate) use store::{Limits, Line, Store};

#[cfg(test)]
mod tests;
