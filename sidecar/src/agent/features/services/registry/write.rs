//! The changes that clients of Consul's API ask for.

use std::io;
use std::path::PathBuf;

use super::super::ServiceFailure;
use crate::probe::Finding;
use crate::service::{Check, FieldError, ServiceSpec};

pub(crate) enum Write {
    Register {
        spec: Box<ServiceSpec>,
        /// Otherwise the service keeps its checks with other IDs.
        replaces_checks: bool,
    },
    Deregister {
        app: String,
    },
    RegisterCheck {
        app: String,
        check: Box<Check>,
    },
    DeregisterCheck {
        id: String,
    },
    Heartbeat {
        id: String,
        finding: Finding,
    },
    /// Of one app or of the member. Without a reason, it ends.
    Maintenance {
        app: Option<String>,
        reason: Option<String>,
    },
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error(transparent)]
    Service(#[from] ServiceFailure),
    #[error(transparent)]
    Field(#[from] FieldError),
    #[error("ServiceID {0:?} does not exist; register the service first")]
    UnknownService(String),
    // Clients recognize it by exactly these words.
    #[error("CheckID {0:?} does not have associated TTL")]
    NoTtl(String),
    #[error("the check ID {0:?} belongs to the service {1:?}; choose another")]
    CheckTaken(String, String),
    #[error(
        "{0:?} belongs to a service file or to a client of the socket, so Consul's API cannot \
         change it; use the agent's socket, or register with another ID"
    )]
    NotOwned(String),
    #[error(
        "Consul's API lacks the right {0}; to grant it, add \"consul-http {0}\" to the setting \
         app_rights, and run `muster reload`"
    )]
    NoRight(String),
    #[error("too many changes are waiting for the disk; retry, and run `muster doctor`")]
    Busy,
    #[error(
        "the change is in effect, but a restart would undo it: cannot write {}: {}; fix that, and \
         repeat the request", .0.display(), .1
    )]
    Storage(PathBuf, io::Error),
}
