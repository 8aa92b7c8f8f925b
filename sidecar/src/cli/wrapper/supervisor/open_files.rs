//! The limit on open files. A wrapper needs two descriptors for each command, and the commands
//! must still get the limit of the wrapper's caller.

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

static ORIGINAL: OnceLock<Option<u64>> = OnceLock::new();

/// Raises the soft limit of this process to its hard limit.
pub(crate) fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    ORIGINAL.get_or_init(|| limit.current);
    if let Some(maximum) = limit.maximum {
        set_soft_limit(maximum);
    }
}

/// The soft limit before it was raised; `None` if it was not.
pub(super) fn original_limit() -> Option<u64> {
    ORIGINAL.get().copied().flatten()
}

/// A failure leaves the limit as it is. Running out of descriptors is reported where it happens.
pub(super) fn set_soft_limit(limit: u64) {
    let limit = Rlimit {
        current: Some(limit),
        ..getrlimit(Resource::Nofile)
    };
    let _ = setrlimit(Resource::Nofile, limit);
}
