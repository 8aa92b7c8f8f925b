//! Helpers that several commands share.

pub(super) mod descendants;
pub(super) mod own_address;
pub(super) mod retry;
pub(super) mod switchover;
pub(super) mod unit;
pub(super) mod values;
