//! An embedded member on its own thread, and its builder.

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::Permissions;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::{io, panic};

use muster_client::Client;
use tempfile::TempDir;

use super::{DaemonError, Orders, run_embedded};
use crate::agent::{AgentError, system};
use crate::settings::literal::MARK;
use crate::settings::{Preset, Settings, SettingsError, temporary_root};

/// A member that runs inside this program. Dropping it without [`Member::leave`] stops it
/// immediately, which the other members treat as a crash.
///
/// `sidecar/examples/embedded.rs` is a complete program.
#[derive(Debug)]
#[must_use = "dropping the member stops it"]
pub struct Member {
    socket: PathBuf,
    orders: Orders,
    thread: Option<JoinHandle<Result<(), DaemonError>>>,
    _directory: Option<TempDir>,
}

/// The settings of a [`Member`]. No file or environment variable is read.
#[derive(Clone, Debug, Default)]
#[must_use = "call `start` to run the member"]
pub struct MemberBuilder {
    pairs: Vec<(String, OsString)>,
}

/// Why a [`Member`] did not start, or has failed. It is not running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// The settings are invalid.
    #[error(transparent)]
    Settings(Box<dyn Error + Send + Sync>),
    /// The directory of the private socket could not be created.
    #[error("cannot create a directory for the socket: {0}; set TMPDIR, or the setting `socket`")]
    Directory(io::Error),
    /// A live member already has this name.
    #[error(transparent)]
    NameTaken(Box<dyn Error + Send + Sync>),
    /// The agent failed for another reason, such as a port that is in use.
    #[error(transparent)]
    Agent(Box<dyn Error + Send + Sync>),
}

impl From<SettingsError> for MemberError {
    fn from(error: SettingsError) -> MemberError {
        MemberError::Settings(error.into())
    }
}

impl From<DaemonError> for MemberError {
    fn from(error: DaemonError) -> MemberError {
        match (&error, error.exit_code()) {
            (DaemonError::Agent(AgentError::NameTaken { .. }), _) => {
                MemberError::NameTaken(error.into())
            }
            // The core has rejected a setting or a seed.
            (_, 2) => MemberError::Settings(error.into()),
            _ => MemberError::Agent(error.into()),
        }
    }
}

impl Member {
    /// Returns a builder with the default settings.
    pub fn builder() -> MemberBuilder {
        MemberBuilder::default()
    }

    /// Returns a client of this member.
    pub fn client(&self) -> Client {
        Client::at(self.socket.clone())
    }

    /// The path of the local socket, for an async client or another program.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Leaves the cluster gracefully, and waits until the member has stopped. If it had failed
    /// before, this returns the cause.
    pub fn leave(mut self) -> Result<(), MemberError> {
        self.orders.leave();
        self.thread.take().map_or(Ok(()), result_of)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.orders.end();
        // Wait, so that the port and the data directory are free afterwards.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl MemberBuilder {
    /// Sets the member's name, which must be unique in the cluster. The default is the host name.
    pub fn name(self, name: &str) -> MemberBuilder {
        self.set("name", name)
    }

    /// Sets the cluster's name.
    pub fn cluster(self, name: &str) -> MemberBuilder {
        self.set("cluster", name)
    }

    /// Sets the address for other members. Unless it is a loopback address, set a key file too.
    pub fn bind(self, addr: impl Into<SocketAddr>) -> MemberBuilder {
        self.set("bind", addr.into().to_string())
    }

    /// Adds a seed: a host or an address, with an optional port.
    pub fn join(self, seed: impl Display) -> MemberBuilder {
        self.set("join", seed.to_string())
    }

    /// Adds a tag.
    pub fn tag(self, key: &str, value: &str) -> MemberBuilder {
        self.set("tags", format!("{key}={MARK}{value}"))
    }

    /// Sets the file with the cluster's keys.
    pub fn key_file(self, path: impl AsRef<Path>) -> MemberBuilder {
        self.set("key_file", path.as_ref())
    }

    /// Sets the directory for persistent state. By default there is none.
    pub fn data_dir(self, path: impl AsRef<Path>) -> MemberBuilder {
        self.set("data_dir", path.as_ref())
    }

    /// Sets the path of the local socket. By default it is in a private temporary directory.
    pub fn socket(self, path: impl AsRef<Path>) -> MemberBuilder {
        self.set("socket", path.as_ref())
    }

    /// Sets the preset of the protocol settings.
    pub fn preset(self, preset: Preset) -> MemberBuilder {
        self.set("preset", preset.as_str())
    }

    /// Sets any setting by its name in the settings file, with a value as its flag takes it:
    /// `set("outage_tolerance", "5s")`. Repeated calls add to a list, and replace any other value.
    pub fn set(mut self, name: &str, value: impl AsRef<OsStr>) -> MemberBuilder {
        self.pairs
            .push((name.to_owned(), value.as_ref().to_owned()));
        self
    }

    /// Starts the member, and returns once its socket accepts connections. It joins the cluster in
    /// the background.
    pub fn start(self) -> Result<Member, MemberError> {
        let mut settings = Settings::of_pairs(&self.pairs)?;
        let directory = settings.socket.is_none().then(private_directory);
        let directory = directory.transpose().map_err(MemberError::Directory)?;
        if let Some(directory) = &directory {
            settings.socket = Some(directory.path().join("muster.sock"));
        }
        let (orders, (serving, served)) = (Orders::default(), mpsc::channel());
        let thread = thread::Builder::new().name("muster-agent".into()).spawn({
            let orders = orders.clone();
            move || run_embedded(settings, &orders, |socket| drop(serving.send(socket)))
        });
        let thread = thread
            .map_err(system("start a thread"))
            .map_err(DaemonError::from)?;
        let Ok(socket) = served.recv() else {
            return Err(result_of(thread).expect_err("nobody has asked the member to leave"));
        };
        Ok(Member {
            socket,
            orders,
            thread: Some(thread),
            _directory: directory,
        })
    }
}

fn private_directory() -> io::Result<TempDir> {
    tempfile::Builder::new()
        .prefix("muster-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(temporary_root("/muster-123456/muster.sock"))
}

fn result_of(thread: JoinHandle<Result<(), DaemonError>>) -> Result<(), MemberError> {
    Ok(thread
        .join()
        .unwrap_or_else(|cause| panic::resume_unwind(cause))?)
}
