//! The embedded agent, which runs on its own threads in the calling process.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use muster_sidecar::MemberError;
use muster_sidecar::internal::{AgentSettings, Orders};
use nix::sys::signal::SigSet;

use crate::deadline::Deadline;
use crate::failure::{Failure, Status};
use crate::origin::Origin;
use crate::text::Text;

#[cfg(test)]
mod tests;

/// The file name that error messages give for the settings text, as in `settings:3:1`.
const SETTINGS: &str = "settings";

/// The advice for using an agent's handle in a forked child.
const USE_A_CLIENT: &str =
    "the agent runs only in the parent, so use a client to connect to its socket";

/// An embedded agent. It runs until it leaves, fails or is dropped.
#[derive(Debug)]
pub struct Agent {
    origin: Origin,
    orders: Orders,
    completion: Arc<Completion>,
    thread: Mutex<Option<JoinHandle<()>>>,
    pub(crate) socket: Text,
}

/// The agent's result, or `None` while it is running.
type Outcome = Option<Result<(), Failure>>;

/// Lets other threads wait for the agent's result.
#[derive(Debug, Default)]
struct Completion {
    end: Mutex<Outcome>,
    ended: Condvar,
}

impl Agent {
    /// Starts an agent with settings in TOML. Returns when its local socket accepts connections.
    pub(crate) fn start(settings: &str, timeout_ms: i64) -> Result<Agent, Failure> {
        let settings = AgentSettings::from_toml(SETTINGS, settings);
        let settings = settings.map_err(|error| member_failure(&error))?;
        let origin = Origin::of_agents()?;
        let (orders, completion) = (Orders::default(), Arc::new(Completion::default()));
        let (serving, socket) = channel();
        let (told, shared) = (orders.clone(), Arc::clone(&completion));
        let run = move || shared.finish(&run_agent(settings, &told, serving));
        let thread = thread::Builder::new()
            .name("muster-agent".to_owned())
            .spawn(run);
        let thread = thread.map_err(|error| Failure::system("start a thread", error))?;
        let mut agent = Agent {
            origin,
            orders,
            completion,
            thread: Mutex::new(Some(thread)),
            socket: Text::default(),
        };
        let deadline = Deadline::after(timeout_ms);
        match socket.recv_timeout(deadline.left()) {
            Ok(path) => {
                agent.socket = path;
                Ok(agent)
            }
            Err(RecvTimeoutError::Timeout) => {
                let text = format!(
                    "the agent did not start within {} ms and was stopped: increase the timeout; \
                     if it cannot determine its own address, set `advertise`, or set `join` to a \
                     name that resolves",
                    deadline.waited().as_millis()
                );
                Err(Failure::new(Status::AgentFailed, text))
            }
            // The agent has stopped, and its thread is about to store the result.
            Err(RecvTimeoutError::Disconnected) => {
                let ended = || Failure::new(Status::AgentEnded, "the agent stopped during startup");
                let end = agent
                    .completion
                    .wait(agent.completion.lock(), Deadline::after(-1));
                end.and(Err(ended()))
            }
        }
    }

    /// Succeeds while the agent is running. Otherwise the error is the reason why it stopped.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.origin.check("agent", USE_A_CLIENT)?;
        match &*self.completion.lock() {
            None => Ok(()),
            Some(Ok(())) => Err(Failure::new(
                Status::AgentEnded,
                "the agent has left the cluster and stopped",
            )),
            Some(Err(failure)) => Err(failure.clone()),
        }
    }

    /// Leaves gracefully and waits for the agent to stop. A repeated call only continues to wait.
    /// If the agent failed instead, that failure is returned.
    pub(crate) fn stop(&self, timeout_ms: i64) -> Result<(), Failure> {
        self.origin.check("agent", USE_A_CLIENT)?;
        // Hold the mutex from the leave request until the first check, so that the result with a
        // timeout of zero does not depend on thread scheduling.
        let end = self.completion.lock();
        if end.is_none() {
            self.orders.leave();
        }
        self.completion.wait(end, Deadline::after(timeout_ms))
    }
}

impl Drop for Agent {
    /// Terminates an agent that is still running, without a leave message.
    fn drop(&mut self) {
        if !self.origin.is_here() {
            // A forked child does not have the agent's threads.
            return;
        }
        self.orders.end();
        let thread = self
            .thread
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(thread) = thread.take() {
            // Only `check` and `stop` report how the agent ended.
            let _ = thread.join();
        }
    }
}

impl Completion {
    fn lock(&self) -> MutexGuard<'_, Outcome> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait(&self, mut end: MutexGuard<'_, Outcome>, deadline: Deadline) -> Result<(), Failure> {
        loop {
            match (&*end, deadline.left()) {
                (Some(end), _) => return end.clone(),
                (None, Duration::ZERO) => return Err(Failure::timeout(deadline.waited())),
                (None, left) => {
                    let waited = self.ended.wait_timeout(end, left);
                    end = waited.unwrap_or_else(PoisonError::into_inner).0;
                }
            }
        }
    }

    fn finish(&self, end: &Result<(), Failure>) {
        *self.lock() = Some(end.clone());
        self.ended.notify_all();
    }
}

/// Runs the agent on this thread. Signals belong to the host program, so all of them are blocked
/// here and in the threads that inherit this mask. That includes `SIGPIPE` from a closed
/// connection.
fn run_agent(
    settings: AgentSettings,
    orders: &Orders,
    serving: Sender<Text>,
) -> Result<(), Failure> {
    let blocked = SigSet::all().thread_block();
    blocked.map_err(|error| Failure::system("block signals", error))?;
    let told = move |path: std::path::PathBuf| {
        // If the receiver is gone, `start` has timed out and is about to terminate the agent.
        let _ = serving.send(Text::new(path.to_string_lossy().as_bytes()));
    };
    let run = AssertUnwindSafe(|| settings.run_embedded(orders, told));
    match catch_unwind(run) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(member_failure(&error)),
        Err(_) => Err(Failure::new(
            Status::Panic,
            "the agent stopped because of an internal error: please report it",
        )),
    }
}

fn member_failure(error: &MemberError) -> Failure {
    let status = match error {
        MemberError::Settings(_) => Status::Settings,
        MemberError::NameTaken(_) => Status::NameTaken,
        MemberError::Directory(_) | MemberError::Agent(_) | _ => Status::AgentFailed,
    };
    Failure::new(status, flags_to_toml_keys(&error.to_string()))
}

/// Rewrites the flags in a message (`--data-dir`) as TOML keys (`data_dir`).
fn flags_to_toml_keys(message: &str) -> String {
    let mut words: Vec<String> = message.split(' ').map(str::to_owned).collect();
    for word in &mut words {
        let is_flag = |byte: &u8| byte.is_ascii_lowercase() || *byte == b'-';
        let end = word.bytes().take_while(is_flag).count();
        if let Some(name) = word[..end]
            .strip_prefix("--")
            .filter(|name| !name.is_empty())
        {
            *word = format!("`{}`{}", name.replace('-', "_"), &word[end..]);
        }
    }
    words.join(" ")
}
