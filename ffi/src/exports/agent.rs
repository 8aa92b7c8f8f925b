use std::ffi::c_char;

use crate::agent::Agent;
use crate::guard::{Out, export};

export! {
    /// Starts an embedded agent, which runs on its own threads, handles no signals and writes no
    /// log. `settings` is the TOML text of a settings file (see `muster agent --help` for the
    /// names), or NULL. Environment variables and settings files are ignored.
    ///
    /// Returns when the agent's local socket accepts connections. If that takes longer than
    /// `timeout_ms` (negative: no limit), it stops the agent and returns
    /// `MUSTER_STATUS_AGENT_FAILED`. Use the socket as you would that of a separate agent, with a
    /// `muster_client` or with commands such as `muster members`.
    ///
    /// The handle is thread-safe. All agents of a process share one thread and three descriptors,
    /// which remain after the last agent is freed.
    ///
    /// After `fork`, the agent runs only in the parent, and the child does not keep its sockets or
    /// data directory in use. In a process that was forked from one that has ever started an agent,
    /// this function returns `MUSTER_STATUS_WRONG_PROCESS`. Call exec first, as `posix_spawn` does.
    fn muster_agent_start(
        settings: *const c_char,
        timeout_ms: i64,
        agent: Out<'_, Agent>,
    ) -> Status {
        agent.put(Agent::start(settings.optional()?.unwrap_or_default(), timeout_ms)?);
        Ok(())
    }

    /// Returns the path of the agent's local socket, borrowed from the agent.
    fn muster_agent_socket(agent: Option<&Agent>) -> *const c_char {
        agent.socket.as_ptr()
    }

    /// Returns `MUSTER_STATUS_OK` while the agent is running. Otherwise it returns the reason why
    /// it stopped, such as `MUSTER_STATUS_AGENT_ENDED` after a leave, or
    /// `MUSTER_STATUS_NAME_TAKEN`.
    fn muster_agent_check(agent: Option<&Agent>) -> Status {
        agent.check()
    }

    /// Leaves the cluster gracefully, and waits up to `timeout_ms` (negative: no limit) for the
    /// agent to stop. After `MUSTER_STATUS_TIMEOUT` the agent is still leaving: call this again to
    /// keep waiting, or call `muster_agent_free` to terminate it.
    fn muster_agent_stop(agent: Option<&Agent>, timeout_ms: i64) -> Status {
        agent.stop(timeout_ms)
    }

    /// Frees an agent. If it is still running, it is terminated without a leave message, and the
    /// other members declare it dead. Accepts NULL.
    fn muster_agent_free(agent: Option<Box<Agent>>) -> () {
        drop(agent);
    }
}
