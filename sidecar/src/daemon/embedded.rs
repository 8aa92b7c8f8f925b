//! Runs a member inside another program. It installs no signal handlers and no logger, and does not
//! change the resource limits of the process.

use std::path::PathBuf;
use std::rc::Rc;

use smol::LocalExecutor;
use smol::channel::{Receiver, Sender, bounded};

use super::{DaemonError, run_member};
use crate::agent::{AgentError, Reactor, Signal, system};
use crate::api;
use crate::settings::Settings;

/// The capacity of each channel. Repeating a request has no further effect.
const ORDERS: usize = 1;

/// A handle for stopping an embedded member. It is cheap to clone and can be used from any thread.
#[derive(Clone, Debug)]
pub struct Orders {
    signals: Sender<Signal>,
    arriving: Receiver<Signal>,
    end: Sender<()>,
    ended: Receiver<()>,
}

impl Default for Orders {
    fn default() -> Orders {
        let (signals, arriving) = bounded(ORDERS);
        let (end, ended) = bounded(ORDERS);
        Orders {
            signals,
            arriving,
            end,
            ended,
        }
    }
}

impl Orders {
    /// Makes the member leave the cluster gracefully and stop. This has no effect if it is already
    /// leaving, including after a request through the local socket.
    pub fn leave(&self) {
        // A full channel already holds this request.
        let _ = self.signals.try_send(Signal::Leave);
    }

    /// Stops the member immediately, without a leave message, as if its process were killed.
    pub fn end(&self) {
        // A full channel already holds this request.
        let _ = self.end.try_send(());
    }
}

/// Runs a member on this thread until it has left or fails. `serving` is called with the path of
/// the local socket once it accepts connections.
pub(crate) fn run_embedded(
    settings: Settings,
    orders: &Orders,
    serving: impl FnOnce(PathBuf),
) -> Result<(), DaemonError> {
    let executor = Rc::new(LocalExecutor::new());
    let reactor = Reactor::new().map_err(system("wait for datagrams"))?;
    let signals = orders.arriving.clone();
    let member = run_member(
        settings,
        Rc::clone(&executor),
        &reactor,
        signals,
        None,
        serving,
    );
    let ended = async {
        // `orders` holds the sender, so the channel cannot close.
        let _ = orders.ended.recv().await;
        Err(DaemonError::from(AgentError::Interrupted {
            signal: "KILL",
            code: 137,
        }))
    };
    let result = reactor.block_on(api::in_turns(&executor, smol::future::or(ended, member)));
    result.map(drop)
}
