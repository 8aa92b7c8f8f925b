//! Helpers that several commands share.

pub(super) mod handler;
pub(super) mod moments;
pub(super) mod own_address;
pub(super) mod retry;
pub(crate) mod round_trips;
pub(super) mod switchover;
pub(super) mod unit;
pub(super) mod values;
