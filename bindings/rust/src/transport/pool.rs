//! The idle connections of a client.
//!
//! A connection is kept only if its last response is complete and the agent has invited that. A
//! request is never sent twice: a stale connection is detected by the write that fails, before the
//! agent can have received anything.

use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::{io, mem};

use rustix::process::{Gid, Uid, getegid, geteuid};

use crate::http::Head;
use crate::transport::clock::now;
use crate::transport::connection::Connection;

/// The header line that asks the agent whether the connection may be kept.
pub(crate) const HEADER: &str = "muster-reuse: true\r\n";

/// The maximum number of idle connections.
const IDLE: usize = 64;

/// The idle connections, with the most recently used one last.
///
/// Nothing waits for the mutex, because a forked child or a signal handler would wait forever.
/// Whoever finds it locked does without the pool.
#[derive(Debug, Default)]
pub(crate) struct Pool(Mutex<Vec<Idle>>);

#[derive(Debug)]
struct Idle {
    connection: Connection,
    user: (Uid, Gid),
    /// In seconds of `CLOCK_BOOTTIME`.
    expires: f64,
}

/// What is needed to return a connection to its pool.
#[derive(Debug)]
pub(crate) struct Loan {
    pool: Weak<Pool>,
    /// The agent checks the credentials that the process had when it connected.
    user: (Uid, Gid),
    sent: f64,
}

impl Pool {
    /// Sends a request on an idle connection, or else on a new one. `None` means that the agent's
    /// listen queue is full. The inner error is that of sending.
    pub(crate) fn send(
        self: &Arc<Pool>,
        socket: &Path,
        (head, body): (&[u8], &[u8]),
    ) -> io::Result<Option<io::Result<(Connection, Loan)>>> {
        let loan = Loan {
            pool: Arc::downgrade(self),
            user: (geteuid(), getegid()),
            sent: now(),
        };
        while let Some(mut idle) = self.pop() {
            let is_usable = !idle.connection.is_inherited()
                && idle.user == loan.user
                && loan.sent < idle.expires;
            if is_usable && idle.connection.try_send(head, body) {
                return Ok(Some(Ok((idle.connection, loan))));
            }
        }
        let opened = Connection::open(socket)?;
        Ok(opened.map(|mut new| new.send(head, body).map(|()| (new, loan))))
    }

    fn pop(&self) -> Option<Idle> {
        self.0.try_lock().ok()?.pop()
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // Another thread held the mutex during a fork, so the list may be half modified.
        if self.0.try_lock().is_err() {
            mem::forget(mem::take(&mut self.0));
        }
    }
}

impl Loan {
    /// Keeps the connection on which a complete response with this head has arrived.
    pub(crate) fn give_back(self, connection: &Connection, head: &Head) {
        let timeout = head.header("muster-reuse").and_then(|it| it.parse().ok());
        let (Some(timeout), Some(pool)) = (timeout, self.pool.upgrade()) else {
            return;
        };
        // Half of the agent's idle timeout, counted from before it started: the agent must not
        // close the connection just as a request is written to it.
        let expires = self.sent + f64::from(u32::min(timeout, 3600)) / 2.0;
        if connection.is_sending() || connection.is_inherited() {
            return;
        }
        let Ok(mut idle) = pool.0.try_lock() else {
            return;
        };
        if idle.len() >= IDLE || idle.first().is_some_and(|old| old.expires < self.sent) {
            idle.remove(0);
        }
        idle.push(Idle {
            connection: connection.share(),
            user: self.user,
            expires,
        });
    }
}
