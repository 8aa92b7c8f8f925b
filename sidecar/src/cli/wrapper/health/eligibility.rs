//! The check that a candidate must pass before it may hold a lock.

use std::ffi::OsStr;
use std::net::Ipv4Addr;

use smol::Timer;

use super::check::{describe, run_once};
use crate::service::Check;

pub(crate) struct Eligibility(pub(super) Check);

impl Eligibility {
    /// Runs the check once. The error says why it has failed.
    pub(crate) async fn check(&self, variables: &[(&str, &OsStr)]) -> Result<(), String> {
        let result = run_once(&self.0, Ipv4Addr::LOCALHOST.into(), variables).await;
        result.map_err(|note| format!("{} failed: {note}", describe(&self.0)))
    }

    /// Repeats the check until its result is not `before`. A reason that merely changes counts only
    /// after a while, because it may include a time or a counter.
    pub(crate) async fn next_change(
        &self,
        before: &Result<(), String>,
        variables: &[(&str, &OsStr)],
    ) -> Result<(), String> {
        let mut rounds = 0_u64;
        loop {
            rounds += 1;
            Timer::after(self.0.interval).await;
            let result = self.check(variables).await;
            if result.is_ok() != before.is_ok() || result != *before && rounds >= 10 {
                return result;
            }
        }
    }
}
