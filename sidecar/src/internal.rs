//! Entry points for the `muster` binary, libmuster, and the tests and benchmarks of this workspace.
//! They may change in any release.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{future, io};

use muster_swim::{Event, Node, ProtocolSettings};
use smol::LocalExecutor;

use crate::access::Access;
use crate::agent::{EventLog, Features, Handle, JobQueue};
#[cfg(feature = "cli")]
pub use crate::cli::main;
use crate::clock::Clock;
pub use crate::daemon::Orders;
use crate::settings::{Settings, TABLE};
use crate::{MemberError, api, daemon, shapes};

/// The validated settings of an agent.
#[derive(Debug)]
pub struct AgentSettings(Settings);

impl AgentSettings {
    /// Parses the text of a settings file. Error messages call it `name`.
    pub fn from_toml(name: &str, text: &str) -> Result<AgentSettings, MemberError> {
        Ok(AgentSettings(Settings::of_text(Path::new(name), text)?))
    }

    /// The names of all settings.
    pub fn names() -> impl Iterator<Item = &'static str> {
        TABLE.iter().map(|setting| setting.name)
    }

    /// The settings of the core.
    pub fn protocol(&self) -> ProtocolSettings {
        self.0.protocol()
    }

    /// Runs a member on this thread until it has left or fails. `serving` is called with the path
    /// of the local socket once it accepts connections.
    pub fn run_embedded(
        self,
        orders: &Orders,
        serving: impl FnOnce(PathBuf),
    ) -> Result<(), MemberError> {
        Ok(daemon::run_embedded(self.0, orders, serving)?)
    }

    /// Runs an agent that owns the process, as `muster agent` does. Returns the exit status.
    pub fn run(self) -> Result<u8, MemberError> {
        Ok(daemon::run_to_status(self.0)?)
    }
}

/// The local API of a node whose protocol does not run.
pub struct ApiServer {
    handle: Handle,
    executor: Rc<LocalExecutor<'static>>,
    /// Dropping it would signal to the server that the agent has stopped.
    _jobs: JobQueue,
}

impl ApiServer {
    /// The server keeps the last `event_buffer` events.
    pub fn new(node: Node, event_buffer: usize) -> ApiServer {
        let (events, executor) = (EventLog::new(1, event_buffer), Rc::default());
        let (handle, _jobs) = Handle::new(node, events, Clock::start(), &executor);
        ApiServer {
            handle,
            executor,
            _jobs,
        }
    }

    /// Serves `socket` on this thread, as the agent does, until `work` completes.
    pub fn serve_during<T>(&self, socket: &Path, work: impl Future<Output = T>) -> io::Result<T> {
        let listener = api::bind(socket, &Access::default()).map_err(io::Error::other)?;
        let tcp = api::TcpListeners {
            http: None,
            monitoring: None,
        };
        let (features, info) = (Features::new(&self.handle), api::AgentInfo::default());
        let serving = api::serve(listener, tcp, features.into(), info, future::pending());
        let _server = self.executor.spawn(serving);
        Ok(smol::block_on(api::in_turns(&self.executor, work)))
    }

    /// Returns a function that publishes `event` each time that it is called.
    pub fn publisher(&self, event: &Event) -> impl Fn() + use<> {
        let handle = self.handle.clone();
        let event = shapes::event(event, handle.clock());
        move || {
            handle.log().borrow_mut().publish(event.clone());
        }
    }
}
