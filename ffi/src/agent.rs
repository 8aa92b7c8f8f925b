//! A member inside of the calling program, on threads of its own.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use muster_sidecar::agent::AgentError;
use muster_sidecar::daemon::{DaemonError, Orders, run_embedded};
use muster_sidecar::settings::Settings;
use nix::sys::signal::SigSet;

use crate::deadline::Deadline;
use crate::failure::{Failure, Status};
use crate::origin::Origin;
use crate::text::Text;

#[cfg(test)]
mod tests;

/// What settings are called in messages: `settings:3:1`.
const SETTINGS: &str = "settings";

/// What to do where the agent is another process's.
const ASK_IT: &str = "it runs there; a client of its socket can ask it from here";

/// A member that runs until it is told to leave.
#[derive(Debug)]
pub struct Agent {
    origin: Origin,
    orders: Orders,
    life: Arc<Life>,
    thread: Mutex<Option<JoinHandle<()>>>,
    pub(crate) socket: Text,
}

/// How the member ended, once it has.
type End = Option<Result<(), Failure>>;

/// Its end, and the way to wait for it.
#[derive(Debug, Default)]
struct Life {
    end: Mutex<End>,
    ended: Condvar,
}

impl Agent {
    /// Starts a member with the settings of a TOML text; returns once its local socket can be
    /// connected to.
    pub(crate) fn start(settings: &str, timeout_ms: i64) -> Result<Agent, Failure> {
        let settings = Settings::of_text(Path::new(SETTINGS), settings);
        let settings = settings
            .map_err(|error| Failure::new(Status::Settings, by_names(&error.to_string())))?;
        let origin = Origin::of_agents()?;
        let (orders, life) = (Orders::default(), Arc::new(Life::default()));
        let (serving, socket) = channel();
        let (told, lived) = (orders.clone(), Arc::clone(&life));
        let run = move || lived.end_with(&live(settings, &told, serving));
        let thread = thread::Builder::new()
            .name("muster-agent".to_owned())
            .spawn(run);
        let thread = thread.map_err(|error| Failure::system("start a thread", error))?;
        let mut agent = Agent {
            origin,
            orders,
            life,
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
                    "the agent did not come up within {} ms, and was ended: give it longer; if it \
                     waits for an address that others can reach, give it `advertise`, or a `join` \
                     whose name resolves",
                    deadline.waited().as_millis()
                );
                Err(Failure::new(Status::AgentFailed, text))
            }
            // It ended, and says how in a moment.
            Err(RecvTimeoutError::Disconnected) => {
                let ended = || Failure::new(Status::AgentEnded, "the agent ended at its start");
                let end = agent.life.await_end(agent.life.lock(), Deadline::after(-1));
                end.and(Err(ended()))
            }
        }
    }

    /// Whether it runs; else how it ended.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.origin.check("agent", ASK_IT)?;
        match &*self.life.lock() {
            None => Ok(()),
            Some(Ok(())) => Err(Failure::new(
                Status::AgentEnded,
                "the agent has left and ended",
            )),
            Some(Err(failure)) => Err(failure.clone()),
        }
    }

    /// Says goodbye and ends; returns once it has. Said again, it waits on. What it ended with
    /// otherwise is an error.
    pub(crate) fn stop(&self, timeout_ms: i64) -> Result<(), Failure> {
        self.origin.check("agent", ASK_IT)?;
        // One lock from the order to the first look: what a wait of no time says must not depend
        // on which thread runs next.
        let end = self.life.lock();
        if end.is_none() {
            self.orders.leave();
        }
        self.life.await_end(end, Deadline::after(timeout_ms))
    }
}

impl Drop for Agent {
    /// Ends at once, without a goodbye, what was not stopped before.
    fn drop(&mut self) {
        if !self.origin.is_here() {
            // After a fork its threads are the other process's.
            return;
        }
        self.orders.end();
        let thread = self
            .thread
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(thread) = thread.take() {
            // What it ended with was for whoever asked.
            let _ = thread.join();
        }
    }
}

impl Life {
    fn lock(&self) -> MutexGuard<'_, End> {
        self.end.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn await_end(&self, mut end: MutexGuard<'_, End>, deadline: Deadline) -> Result<(), Failure> {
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

    fn end_with(&self, end: &Result<(), Failure>) {
        *self.lock() = Some(end.clone());
        self.ended.notify_all();
    }
}

/// The member's life. Signals are the program's: they are blocked here, and in all threads that are
/// started from here, as is the one that a peer's end causes.
fn live(settings: Settings, orders: &Orders, serving: Sender<Text>) -> Result<(), Failure> {
    let blocked = SigSet::all().thread_block();
    blocked.map_err(|error| Failure::system("block signals", error))?;
    let told = move |path: std::path::PathBuf| {
        // Nobody waits any more: then it is about to be told to leave.
        let _ = serving.send(Text::new(path.to_string_lossy().as_bytes()));
    };
    let run = AssertUnwindSafe(|| run_embedded(settings, orders, told));
    match catch_unwind(run) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(failed(&error)),
        Err(_) => Err(Failure::new(
            Status::Panic,
            "the agent ended by a mistake of its own: please report it",
        )),
    }
}

fn failed(error: &DaemonError) -> Failure {
    let status = match (error, error.exit_code()) {
        (DaemonError::Agent(AgentError::NameTaken { .. }), _) => Status::NameTaken,
        (_, 2) => Status::Settings,
        _ => Status::AgentFailed,
    };
    Failure::new(status, by_names(&error.to_string()))
}

/// A message that names settings as flags, with their names in TOML.
fn by_names(message: &str) -> String {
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
