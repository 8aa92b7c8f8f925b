//! The running sidecar: the core on real sockets.
//!
//! The way of a datagram: `sockets`, then `running` (`select`, `apply`), `Node::handle_datagram`,
//! `drain`, which sends, logs and publishes what the node has to say. `streams`, `input` and
//! `process` wait for everything else and tell the loop; `handle` is what the local socket sees.

mod advertise;
mod apps;
mod calls;
mod chatter;
pub(crate) mod events;
mod handle;
pub(crate) mod hold;
mod input;
mod keys;
mod ledgers;
mod locks;
mod memory;
mod news;
pub(crate) mod notify;
pub(crate) mod process;
pub(crate) mod report;
mod rest;
mod running;
mod sockets;
mod streams;

use std::io;
use std::net::SocketAddr;
use std::path::{self, Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use muster_swim::{
    Identity, Instance, Keyring, Memory, NewError, Node, Seed, SeedError, Tags, Time, VoterKey,
};
use rustix::io::Errno;
use smol::Timer;
use zeroize::Zeroizing;

pub use advertise::AdvertiseError;
pub(crate) use apps::AppSnapshot;
pub use apps::{AppCommand, Attached};
pub use calls::{Attending, CallCommand, Calling};
pub use events::EventLog;
#[cfg(test)]
pub(crate) use handle::outcome;
pub use handle::{Command, CommandError, Handle, Outcome, Request};
pub(crate) use handle::{Places, ReloadError};
#[cfg(feature = "fuzz")]
pub(crate) use keys::render as render_keys;
pub use keys::{KeyCommand, KeyFileError};
pub(crate) use keys::{draw as draw_key, parse as parse_keys, read as read_keys};
pub use ledgers::LedgerCommand;
pub(crate) use locks::Resumption;
pub use locks::{LockCommand, Locking, Watching};
pub use memory::MemoryError;
pub(crate) use memory::StoreFigures;
pub(crate) use report::AcceptWatch;
pub use sockets::SocketsError;
pub(crate) use sockets::own_addresses;

use crate::clock::Clock;
use crate::log::LogError;
use crate::settings::Settings;
pub(crate) use hold::Held;
use keys::Keeper;
pub(crate) use memory::Store;
pub(crate) use process::Signal;
pub(crate) use rest::Rest;
pub(crate) use running::Running;
pub(crate) use sockets::Sockets;

/// How long the start waits for the names of seeds, which may show the address to tell. They are
/// looked up again to join.
const NAME_PATIENCE: Duration = Duration::from_secs(1);

/// Why the agent could not start, or had to end without having left.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The protocol's sockets cannot be opened. Nothing was started.
    #[error(transparent)]
    Sockets(#[from] SocketsError),
    /// No address that others could be told. Nothing was started.
    #[error(transparent)]
    Advertise(#[from] AdvertiseError),
    /// The key file cannot be used. Nothing was started.
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    /// The data directory cannot be used. Nothing was started.
    #[error(transparent)]
    Memory(#[from] MemoryError),
    /// The core refuses a setting, or what is stored. Nothing was started.
    #[error("{}{}", .0, advice(.0))]
    New(#[from] NewError),
    /// The core refuses a seed. Nothing was started.
    #[error("--join: {0}")]
    Seed(SeedError),
    /// There is no log. Nothing was started.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The system refuses what the agent needs. Nothing was started.
    #[error("cannot {what}: {error}")]
    System {
        /// For what.
        what: &'static str,
        /// What the system says.
        error: io::Error,
    },
    /// Another member answers for this name; this one gave way.
    #[error(
        "the name {name:?} is taken: another member with that name (instance {instance}) is \
         running at {addr}; stop it, or choose a different name with --name"
    )]
    NameTaken {
        /// The name.
        name: String,
        /// Where the other one listens.
        addr: SocketAddr,
        /// Its life.
        instance: Instance,
    },
    /// A second signal came while it was leaving.
    #[error(
        "terminated by a second signal ({signal}) before the other members had received the \
             leave message"
    )]
    Interrupted {
        /// Its name.
        signal: &'static str,
        /// The exit code that belongs to it.
        code: u8,
    },
}

impl AgentError {
    /// The exit code: 2 for settings, 3 for a name that is taken, 128 and the number for a signal,
    /// else 1.
    pub fn exit_code(&self) -> u8 {
        match self {
            AgentError::New(NewError::Config(_)) | AgentError::Seed(_) => 2,
            AgentError::NameTaken { .. } => 3,
            AgentError::Interrupted { code, .. } => *code,
            AgentError::Sockets(_)
            | AgentError::Advertise(_)
            | AgentError::Log(_)
            | AgentError::Memory(_)
            | AgentError::Keys(_)
            | AgentError::New(NewError::Stored { .. })
            | AgentError::System { .. } => 1,
        }
    }
}

/// How a life of a member ended.
pub(crate) enum End {
    /// It was to leave, and did.
    Left,
    /// It had lost its name, which is free again.
    NameFree {
        /// Where the voters listen: through them it finds its cluster also without a seed.
        voters: Vec<String>,
        /// What it published last.
        tags: Tags,
    },
}

impl End {
    fn name_free(node: &Node, now: Time) -> End {
        let voters = node.agreement(now).voters;
        let known = voters.iter().filter_map(|name| node.member(name.as_str()));
        let others = known.filter(|member| !member.is_self);
        End::NameFree {
            voters: others.map(|member| member.addr.to_string()).collect(),
            tags: node.me().tags,
        }
    }
}

/// The ring of the key file, and who goes on with the file. Its disk may not answer.
pub(crate) async fn read_keys_of(
    settings: &Settings,
    clock: &Clock,
) -> Result<(Keeper, Option<Keyring>), KeyFileError> {
    let (path, clock, mut keeper) = (settings.key_file.clone(), clock.clone(), Keeper::default());
    smol::unblock(move || {
        let taken = keeper.load(path.as_deref(), &clock)?;
        Ok((keeper, taken.ring))
    })
    .await
}

pub(crate) async fn identify(
    settings: &Settings,
    bound: SocketAddr,
) -> Result<Identity, AdvertiseError> {
    let resolve = async |seed: &str| {
        let late = async {
            Timer::after(NAME_PATIENCE).await;
            Err(io::Error::from(io::ErrorKind::TimedOut))
        };
        smol::future::or(smol::net::resolve(seed), late).await
    };
    let began = Instant::now();
    let own = |bound| advertise::best_of(bound, sockets::own_addresses().into_iter());
    let waited = || began.elapsed() >= NAME_PATIENCE;
    let (advertise, seeds) = (settings.advertise, &settings.seeds);
    let route = sockets::route_to;
    let choose = || advertise::choose(advertise, bound, seeds, resolve, route, own, waited);
    let rest = async |time| {
        Timer::after(time).await;
    };
    let addr = advertise::retry(choose, rest).await?;
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    Ok(Identity {
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        addr,
        instance: Instance(u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)),
        tags: settings.tags.clone(),
    })
}

/// Randomness of the operating system.
pub(crate) fn draw_seed() -> io::Result<Seed> {
    let mut seed = Seed([0; 32]);
    draw(&mut seed.0)?;
    Ok(seed)
}

/// What makes a new memory of a voter its own.
fn draw_voter_key() -> io::Result<VoterKey> {
    let mut seed = Zeroizing::new([0; 32]);
    draw(&mut *seed)?;
    Ok(VoterKey::from_seed(&seed))
}

fn draw(bytes: &mut [u8]) -> io::Result<()> {
    let (mut drawn, flags) = (0, rustix::rand::GetRandomFlags::empty());
    while drawn < bytes.len() {
        match rustix::rand::getrandom(&mut bytes[drawn..], flags) {
            Ok(count) => drawn += count,
            // Before Linux 3.17, or denied by seccomp. The crate then reads /dev/urandom. It is not
            // the first choice, because in a static binary it always needs /dev.
            Err(Errno::NOSYS | Errno::PERM) => return Ok(getrandom::fill(bytes)?),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// What this member remembers, and where it goes on remembering. `places`: where, if no directory
/// is given.
pub(crate) fn remember(
    settings: &Settings,
    places: Option<[PathBuf; 2]>,
) -> Result<(Memory, Option<Store>), MemoryError> {
    if settings.non_voting {
        return Ok((Memory::never_votes(), None));
    }
    let (cluster, name) = (&settings.cluster, &settings.name);
    let opened = match (&settings.data_dir, places) {
        (Some(dir), _) => Some(Store::open(dir, cluster, name)?),
        (None, Some(places)) => Store::open_usual(&places, cluster, name)?,
        (None, None) => None,
    };
    let Some((store, memory)) = opened else {
        let key = draw_voter_key().map_err(MemoryError::Random)?;
        return Ok((Memory::volatile(key), None));
    };
    let dir = store.dir().display();
    tracing::info!(%dir, voter = %format_args!("{:016x}", memory.id().0), "memory-opened");
    Ok((memory, Some(store)))
}

/// The files of these settings.
pub(crate) fn places(settings: &Settings, data_dir: Option<&Path>) -> Places {
    // What has no absolute form is told as it was given.
    let told = |path: &Path| path::absolute(path).unwrap_or_else(|_| path.into());
    Places {
        config: settings.config().map(told),
        data_dir: data_dir.map(told),
        key_file: settings.key_file.as_deref().map(told),
    }
}

pub(crate) fn announce(node: &Node, sockets: &Sockets, socket: &Path) {
    let identity = node.identity();
    tracing::info!(
        name = identity.name.as_str(),
        cluster = identity.cluster.as_str(),
        addr = %identity.addr,
        bind = %sockets.addr,
        instance = identity.instance.0,
        socket = %socket.display(),
        pid = std::process::id(),
        version = env!("CARGO_PKG_VERSION"),
        "agent-started"
    );
}

fn advice(error: &NewError) -> &'static str {
    match error {
        NewError::Config(_) => "",
        NewError::Stored { .. } => {
            "; the data directory was left unchanged: run the version that wrote it, or start as a \
             new voter by giving an empty directory with --data-dir"
        }
    }
}

pub(crate) fn system(what: &'static str) -> impl Fn(io::Error) -> AgentError {
    move |error| AgentError::System { what, error }
}
