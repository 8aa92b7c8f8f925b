//! Public names of release 0.1 that have moved. `agent` and `api` re-export them at their old
//! paths; nothing in this crate uses them.

use std::io;
use std::path::PathBuf;

use crate::agent::{AgentError, Outcome};
pub use crate::daemon::Orders;
use crate::daemon::{self, DaemonError};
use crate::settings::Settings;

// Some variants hold a channel receiver, which is not `Unpin`. No variant is pinned structurally.
impl Unpin for Outcome {}

/// Runs an agent until it has left or fails. Listener errors become [`AgentError::System`].
#[deprecated(since = "0.2.0", note = "use `daemon::run`")]
pub fn run(settings: Settings) -> Result<(), AgentError> {
    daemon::run(settings).map_err(agent_error)
}

/// Runs an agent inside this program. Listener errors become [`AgentError::System`].
#[deprecated(since = "0.2.0", note = "use `daemon::run_embedded`")]
pub fn run_embedded(
    settings: Settings,
    orders: &Orders,
    serving: impl FnOnce(PathBuf),
) -> Result<(), AgentError> {
    daemon::run_embedded(settings, orders, serving).map_err(agent_error)
}

fn agent_error(error: DaemonError) -> AgentError {
    match error {
        DaemonError::Agent(error) => error,
        DaemonError::LocalSocket(_) | DaemonError::Http(_) | DaemonError::Folder(_) => {
            AgentError::System {
                what: "serve the API",
                error: io::Error::other(error),
            }
        }
    }
}

impl From<crate::api::SocketError> for AgentError {
    fn from(error: crate::api::SocketError) -> AgentError {
        agent_error(error.into())
    }
}

impl From<crate::api::HttpError> for AgentError {
    fn from(error: crate::api::HttpError) -> AgentError {
        agent_error(error.into())
    }
}

/// The buffer of recent events.
#[deprecated(since = "0.2.0", note = "use `agent::EventLog`")]
pub mod events {
    pub use crate::agent::EventLog;

    /// The limit on the size of the buffered events.
    pub const LOG_BYTES: usize = crate::agent::events::LOG_BYTES;
}

/// The JSON documents of the HTTP API.
#[deprecated(since = "0.2.0", note = "use `shapes`")]
pub mod model {
    pub use crate::shapes::*;
}
