//! Shard groups: the request to join one, and the updates that a worker receives.

mod backoff;
mod inbox;
mod membership;
mod owned;
pub(crate) mod worker;

use std::borrow::Cow;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

pub use inbox::{ShardCall, ShardInbox};
pub use owned::OwnedShard;
pub use worker::{LeaveHandle, Worker, WorkerEvent};

use crate::calls::subscription::Subscription;
use crate::client::Client;
use crate::error::Error;
use crate::http::Request;
use crate::http::uri::{percent_encoded, query, target};
use crate::lines::Lines;
use crate::lines::lease::{LeaseLine, LeaseLines};
use crate::lines::session;
pub use crate::lines::session::ShardHandle;
use crate::operations::{self, written};
use crate::shapes::ShardLine;
use crate::transport::selector::Polled;

/// The reason to report if the response is not a stream of lines.
pub(crate) const UNSUPPORTED: &str = "it does not support shards";

impl Client {
    /// Joins a shard group as a worker. Keep reading the returned lines: they report the worker's
    /// shards, and its lease is renewed only while they are read. Most programs need
    /// [`run_shards`](Client::run_shards) or [`worker`](Client::worker) instead.
    pub fn join_shards(&self, shards: &WantedShards<'_>) -> Result<ShardLines, Error> {
        self.open_lines(&shards.request(), UNSUPPORTED)
            .map(ShardLines::new)
    }

    /// Receives the calls of a topic to the shards of the worker with this
    /// [session](crate::ShardHandle::session), or to one of its shards.
    pub fn shard_inbox(
        &self,
        topic: &str,
        session: &str,
        shard: Option<u32>,
    ) -> Result<ShardInbox, Error> {
        let operation = operations::shard_inbox(topic, session, shard);
        let inbox = Polled::new(self.subscribe(Subscription::new(self, &operation))?.into())?;
        inbox.arm().map(|()| ShardInbox(inbox))
    }
}

/// Returns the shard of a key: `crc32(key) % count`, with zlib's CRC-32.
///
/// ```
/// assert_eq!(muster_client::shard_of("123456789", 1000), 0xCBF4_3926 % 1000);
/// ```
///
/// # Panics
///
/// Panics if `count` is 0.
pub fn shard_of(key: impl AsRef<[u8]>, count: u32) -> u32 {
    assert!(count > 0, "a shard group has at least one shard");
    crc32fast::hash(key.as_ref()) % count
}

/// A request to join a shard group as a worker. Send it with
/// [`Client::run_shards`](crate::Client::run_shards) or
/// [`Client::worker`].
///
/// ```
/// use std::time::Duration;
/// use muster_client::WantedShards;
///
/// let orders = WantedShards::new("orders", 256);
/// let named = orders.as_worker("consumer-1").with_grace(Duration::from_secs(30));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedShards<'a> {
    group: Cow<'a, str>,
    count: u32,
    worker: Option<Cow<'a, str>>,
    grace: Option<Duration>,
    release_timeout: Option<Duration>,
    progress_timeout: Option<Duration>,
}

impl<'a> WantedShards<'a> {
    /// Joins `group`, which has `count` shards (1 to 4,096). All workers must use the same count.
    pub fn new(group: impl Into<Cow<'a, str>>, count: u32) -> WantedShards<'a> {
        WantedShards {
            group: group.into(),
            count,
            worker: None,
            grace: None,
            release_timeout: None,
            progress_timeout: None,
        }
    }

    /// Sets a name for the worker that is stable across its restarts.
    #[must_use]
    pub fn as_worker(self, worker: impl Into<Cow<'a, str>>) -> WantedShards<'a> {
        let worker = Some(worker.into());
        WantedShards { worker, ..self }
    }

    /// Reserves the worker's shards for this long after it has stopped, for the next worker of the
    /// same name. Requires [`as_worker`](WantedShards::as_worker).
    #[must_use]
    pub fn with_grace(self, grace: Duration) -> WantedShards<'a> {
        let grace = Some(grace);
        WantedShards { grace, ..self }
    }

    /// Sets how long the worker may take to release a revoked shard, 30 seconds by default. After
    /// that, it loses all its shards.
    #[must_use]
    pub fn with_release_timeout(self, timeout: Duration) -> WantedShards<'a> {
        WantedShards {
            release_timeout: Some(timeout),
            ..self
        }
    }

    /// Gives up a shard as failed unless [`OwnedShard::progress`] is called at least this often.
    #[must_use]
    pub fn with_progress_timeout(mut self, timeout: Duration) -> WantedShards<'a> {
        self.progress_timeout = Some(timeout);
        self
    }

    pub(crate) fn request(&self) -> Request<'static> {
        let count = self.count.to_string();
        let (grace, timeout) = (self.grace.map(written), self.release_timeout.map(written));
        let mut parameters = vec![("count", count.as_str())];
        parameters.extend(self.worker.as_deref().map(|worker| ("worker", worker)));
        parameters.extend(grace.as_deref().map(|grace| ("grace", grace)));
        parameters.extend(timeout.as_deref().map(|time| ("release_timeout", time)));
        let path = format!("/v1/shards/{}", percent_encoded(&self.group));
        Request::new("POST", target(&path, &query(&parameters)))
    }
}

/// The updates for a worker, line by line. Its lease is renewed, and the requests of its
/// [`ShardHandle`] are sent, only while they are read. Dropping this releases all shards, so stop
/// the work first.
///
/// If the agent restarts, the worker is resumed, and the lines continue with another `joined`. If
/// only the grace period is left without a renewal, the next item is a `lost` line, or an error if
/// the agent is gone. A shard appears in one `acquired` line, and in at most one `revoke` line.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::{Client, WantedShards};
///
/// let lines = Client::find(None)?.join_shards(&WantedShards::new("orders", 16))?;
/// let handle = lines.handle();
/// for line in lines {
///     let line = line?;
///     println!("{} {:?}", line.state, line.shards);
///     if line.state == "revoke" {
///         handle.release(&line.shards); // after the work on them has stopped
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ShardLines {
    pub(crate) lines: LeaseLines<ShardLine>,
    handle: ShardHandle,
}

impl ShardLines {
    pub(crate) fn new(lines: Lines<ShardLine>) -> ShardLines {
        let handle = lines.lines.shard_handle();
        ShardLines {
            handle: handle.expect("every request of `WantedShards` is resumable"),
            lines: LeaseLines::new(lines),
        }
    }

    /// Returns a handle with which any thread or task can release shards or leave the group.
    pub fn handle(&self) -> ShardHandle {
        self.handle.clone()
    }

    /// Like [`LockLines::stop_at`](crate::LockLines::stop_at), for the lease on all shards.
    pub fn stop_at(&self) -> f64 {
        self.lines.stream.lines.stop_at()
    }

    /// Releases all shards immediately, even if other processes share the connection.
    pub fn close(&self) {
        self.lines.stream.lines.canceller().cancel();
    }

    /// The current connection to the agent. A process with a duplicate of it keeps the shards from
    /// being released early if this process dies.
    pub fn connection(&self) -> BorrowedFd<'_> {
        self.lines.stream.lines.connection()
    }

    /// Passes each later [connection](ShardLines::connection) to `observer` before the worker is
    /// resumed on it. If `observer` fails, that connection is not used.
    pub fn on_reconnect<F>(&mut self, observer: F)
    where
        F: FnMut(BorrowedFd<'_>) -> io::Result<()>,
        F: Send + Sync + UnwindSafe + RefUnwindSafe + 'static,
    {
        self.lines.stream.lines.on_reconnect(Box::new(observer));
    }
}

impl AsFd for ShardLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.lines.stream.as_fd()
    }
}

impl LeaseLine for ShardLine {
    const CLOSED: &str = "the shard request was closed";

    fn accept(&mut self) -> bool {
        // Only this library needs it, and programs log their lines.
        self.secret = None;
        session::is_final(self)
    }
}

impl Iterator for ShardLines {
    type Item = Result<ShardLine, Error>;

    /// Waits for the next line. The iterator ends after a `lost`, `refused` or `left` line, or
    /// after an error. The work on all shards must stop then.
    fn next(&mut self) -> Option<Result<ShardLine, Error>> {
        self.lines.wait()
    }
}
