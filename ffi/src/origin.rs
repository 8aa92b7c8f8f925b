//! Detects handles that were inherited across `fork`, whose resources are shared with the parent.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::failure::{Failure, Status};

/// The ID of the first process that started an agent, or 0. The async runtime has one reactor
/// thread that serves all agents and never exits. A forked child inherits its state, but not the
/// thread.
static AGENTS: AtomicU32 = AtomicU32::new(0);

/// The advice for an inherited handle that the child can replace.
pub(crate) const CREATE_NEW: &str = "create a new one in this process";

/// The process that created a handle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin(u32);

impl Origin {
    pub(crate) fn here() -> Origin {
        Origin(std::process::id())
    }

    pub(crate) fn is_here(self) -> bool {
        self.0 == std::process::id()
    }

    /// The origin of a new agent. Fails if this process inherited the runtime across a fork.
    pub(crate) fn of_agents() -> Result<Origin, Failure> {
        let here = Origin::here();
        match AGENTS.compare_exchange(0, here.0, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => Ok(here),
            Err(first) if first == here.0 => Ok(here),
            Err(first) => {
                let text = format!(
                    "cannot start an agent, because this process was forked from process {first}, \
                     which had started one: call exec first, as posix_spawn and the \"spawn\" \
                     method of Python's multiprocessing do"
                );
                Err(Failure::new(Status::WrongProcess, text))
            }
        }
    }

    /// Fails in any other process. `what` names the handle, and `next` is the advice in the error.
    pub(crate) fn check(self, what: &str, next: &str) -> Result<(), Failure> {
        if self.is_here() {
            return Ok(());
        }
        let (creator, here) = (self.0, std::process::id());
        let text = format!(
            "this {what} was created by process {creator} and cannot be used in process {here} after \
             a fork: {next}"
        );
        Err(Failure::new(Status::WrongProcess, text))
    }
}
