//! The holder of a lock, for whom the guard speaks once the wrapper is gone.

use std::ffi::OsString;
use std::time::Duration;

use muster_client::Client;
use muster_client::shapes::Failure;
use serde::{Deserialize, Serialize};

/// How long reporting a failure may delay the release.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Holder {
    /// The agent's socket.
    pub(crate) socket: OsString,
    pub(crate) lock: String,
    pub(crate) token: u64,
}

impl Holder {
    /// Otherwise the end of the connection would count as an orderly release.
    pub(super) fn report_killed_wrapper(&self) {
        let client = Client::at(&self.socket).with_timeout(REPORT_TIMEOUT);
        let failure = Failure::error("`muster lock` was killed");
        // If the agent is gone too, the coordinator records the loss.
        let _ = client.fail_lock(&self.lock, self.token, &failure);
    }
}
