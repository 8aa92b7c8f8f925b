//! The lease of a lock or of a shard worker, which the wrapper shares with its guards.

use std::io::{self, ErrorKind};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::channel::{self, Order};
use super::lease::Lease;

/// A lease, and the connection of the request that holds it. Every guard enforces the lease, and
/// keeps the connection open until the last of its processes has exited.
#[derive(Clone)]
pub(crate) struct SharedLease(Arc<Mutex<State>>);

struct State {
    lease: Lease,
    connection: Arc<OwnedFd>,
    guards: Vec<Weak<UnixStream>>,
}

impl SharedLease {
    pub(crate) fn new(lease: Lease, connection: BorrowedFd<'_>) -> io::Result<SharedLease> {
        Ok(SharedLease(Arc::new(Mutex::new(State {
            lease,
            connection: Arc::new(connection.try_clone_to_owned()?),
            guards: Vec::new(),
        }))))
    }

    /// Extends the lease. A guard that is stopped or dead misses that, and the wrapper notices
    /// either case by other means.
    pub(crate) fn renew(&self, lease: Lease) {
        self.state().lease = lease;
        for guard in self.guards() {
            let _ = channel::send(guard, &Order::Renew(lease), &[]);
        }
    }

    /// A function that hands a new connection of the request to all guards.
    pub(crate) fn connection_keeper(&self) -> impl Fn(BorrowedFd<'_>) -> io::Result<()> + use<> {
        let shared = self.clone();
        move |connection| {
            shared.state().connection = Arc::new(connection.try_clone_to_owned()?);
            for guard in shared.guards() {
                match channel::send(guard, &Order::Reconnected, &[connection]) {
                    // Its command has exited.
                    Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                    sent => sent?,
                }
            }
            Ok(())
        }
    }

    pub(crate) fn get(&self) -> Lease {
        self.state().lease
    }

    pub(super) fn connection(&self) -> Arc<OwnedFd> {
        Arc::clone(&self.state().connection)
    }

    /// Sends renewals and new connections to this guard too, until its socket is dropped.
    pub(super) fn add_guard(&self, socket: &Arc<UnixStream>) {
        self.state().guards.push(Arc::downgrade(socket));
    }

    fn guards(&self) -> Vec<Arc<UnixStream>> {
        let guards = &mut self.state().guards;
        guards.retain(|guard| guard.strong_count() > 0);
        guards.iter().filter_map(Weak::upgrade).collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
