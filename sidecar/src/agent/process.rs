//! Process setup: signals, the descriptor limit, and exiting with the parent.

use std::io;

use async_signal::{Signal as OsSignal, Signals};
use rustix::process::{
    Resource, Signal as DeathSignal, getppid, getrlimit, set_parent_process_death_signal, setrlimit,
};
use smol::LocalExecutor;
use smol::channel::{Receiver, bounded};
use smol::stream::StreamExt;

use crate::settings::Parent;

/// The capacity of the signal queue.
const SIGNALS: usize = 8;

/// A signal that the agent handles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// TERM: leave the cluster. A second signal exits immediately.
    Terminate,
    /// INT: the same.
    Interrupt,
    /// HUP: reload the settings.
    Reload,
    /// Not an OS signal: the program that embeds the agent asks it to leave. Repeats are ignored.
    Leave,
}

impl Signal {
    const OS_SIGNALS: [(OsSignal, Signal); 3] = [
        (OsSignal::Term, Signal::Terminate),
        (OsSignal::Int, Signal::Interrupt),
        (OsSignal::Hup, Signal::Reload),
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Signal::Terminate => "TERM",
            Signal::Interrupt => "INT",
            Signal::Reload => "HUP",
            Signal::Leave => "LEAVE",
        }
    }

    /// The status that a shell reports for a process killed by this signal.
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Signal::Reload => 129,
            Signal::Interrupt => 130,
            Signal::Terminate | Signal::Leave => 143,
        }
    }
}

/// Installs the signal handlers.
pub(crate) fn signals(executor: &LocalExecutor<'static>) -> io::Result<Receiver<Signal>> {
    let mut arriving = Signals::new(Signal::OS_SIGNALS.map(|(signal, _)| signal))?;
    let (sender, receiver) = bounded(SIGNALS);
    let forward = async move {
        while let Some(Ok(signal)) = arriving.next().await {
            let mut known = Signal::OS_SIGNALS.into_iter();
            let Some((_, signal)) = known.find(|(known, _)| *known == signal) else {
                continue;
            };
            if sender.send(signal).await.is_err() {
                return;
            }
        }
    };
    executor.spawn(forward).detach();
    Ok(receiver)
}

/// Makes the kernel kill this process when its parent exits. Fails if the parent has already
/// exited.
pub(crate) fn exit_with_parent(parent: Parent) -> io::Result<()> {
    let id = || getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    let expected = parent.pid.or_else(id);
    set_parent_process_death_signal(Some(DeathSignal::KILL))?;
    // If the parent exited before that call, this process has been reparented.
    if expected.is_none() || id() != expected {
        return Err(io::Error::other("the parent process has already exited"));
    }
    Ok(())
}

/// Raises the descriptor limit to the hard limit, because each stream and client needs one.
pub(crate) fn raise_descriptor_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "descriptor-limit-kept");
    }
}
