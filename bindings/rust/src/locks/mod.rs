//! Lock requests and their responses.

mod guard;
mod holder;

pub use guard::{LockGuard, PendingLock};

use std::borrow::Cow;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use crate::client::Client;
use crate::error::Error;
use crate::http::Request;
use crate::http::uri::{percent_encoded, query, target};
use crate::lines::Lines;
use crate::lines::lease::{LeaseLine, LeaseLines};
use crate::operations::written;
use crate::shapes::LockLine;

/// The reason to report if the response is not a stream of lines.
pub(crate) const UNSUPPORTED: &str = "it does not support locks";

/// The reason to report if the response ends without a final line.
const CLOSED: &str = "the lock request was closed";

impl Client {
    /// Requests a lock, and returns the lines of the protocol **without waiting for it**. Most
    /// programs need [`acquire`](Client::acquire) instead.
    pub fn lock_lines(&self, lock: &WantedLock<'_>) -> Result<LockLines, Error> {
        self.open_lines(&lock.request(), UNSUPPORTED)
            .map(LockLines::new)
    }
}

/// A request for a lock. Send it with [`Client::acquire`].
///
/// ```
/// use std::time::Duration;
/// use muster_client::WantedLock;
///
/// let broker = WantedLock::new("broker").with_value("10.0.0.1:5672");
/// let no_wait = WantedLock::new("broker").within(Duration::ZERO);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedLock<'a> {
    name: Cow<'a, str>,
    value: Cow<'a, str>,
    app: Option<Cow<'a, str>>,
    timeout: Option<Duration>,
    progress_timeout: Option<Duration>,
    priority: i32,
    ineligible: Option<String>,
    stop_timeout: Option<Duration>,
    answer_timeout: Option<Duration>,
    is_cron: bool,
}

impl<'a> WantedLock<'a> {
    /// Requests the lock with this name, without a timeout.
    pub fn new(name: impl Into<Cow<'a, str>>) -> WantedLock<'a> {
        WantedLock {
            name: name.into(),
            value: Cow::default(),
            app: None,
            timeout: None,
            progress_timeout: None,
            priority: 0,
            ineligible: None,
            stop_timeout: None,
            answer_timeout: None,
            is_cron: false,
        }
    }

    /// Sets a value of up to 256 bytes that the holder publishes, typically its address.
    #[must_use]
    pub fn with_value(self, value: impl Into<Cow<'a, str>>) -> WantedLock<'a> {
        let value = value.into();
        WantedLock { value, ..self }
    }

    /// Names the app that holds the lock. This is informational only.
    #[must_use]
    pub fn for_app(self, app: impl Into<Cow<'a, str>>) -> WantedLock<'a> {
        let app = Some(app.into());
        WantedLock { app, ..self }
    }

    /// Sets how long to wait for the lock. With zero, the request fails immediately if the lock is
    /// held, and the error names the holder.
    #[must_use]
    pub fn within(self, timeout: Duration) -> WantedLock<'a> {
        let timeout = Some(timeout);
        WantedLock { timeout, ..self }
    }

    /// Gives up the lock unless [`LockGuard::progress`] is called at least this often. Otherwise a
    /// program that hangs keeps it. A pause of the whole process counts as at most half a second,
    /// and the deadline is suspended while an operator has paused the lock's failover.
    #[must_use]
    pub fn with_progress_timeout(mut self, timeout: Duration) -> WantedLock<'a> {
        self.progress_timeout = Some(timeout);
        self
    }

    /// Sets the priority, from -1000 to 1000; the default is 0. The waiter with the highest one is
    /// next. It never displaces a holder.
    #[must_use]
    pub fn with_priority(self, priority: i32) -> WantedLock<'a> {
        WantedLock { priority, ..self }
    }

    /// Makes this a request that is never granted. It shows among the waiters with this reason.
    #[must_use]
    pub fn ineligible(self, reason: impl Into<String>) -> WantedLock<'a> {
        let ineligible = Some(reason.into());
        WantedLock { ineligible, ..self }
    }

    /// Gives the holder this long to stop in a drain, and by default in a move, instead of 30 s.
    #[must_use]
    pub fn with_stop_timeout(mut self, timeout: Duration) -> WantedLock<'a> {
        self.stop_timeout = Some(timeout);
        self
    }

    /// Lets a request of [`Client::lock_lines`] wait this long after its timeout for the
    /// coordinator's first answer, instead of a second. The client's own timeout must be longer.
    #[must_use]
    pub fn with_answer_timeout(mut self, timeout: Duration) -> WantedLock<'a> {
        self.answer_timeout = Some(timeout);
        self
    }

    /// Marks the request of a cron job, which will begin a run. Behind another such request, the
    /// answer waits until that has its run committed, or gives up the lock.
    #[must_use]
    pub fn for_cron_job(mut self) -> WantedLock<'a> {
        self.is_cron = true;
        self
    }

    fn to_static(&self) -> WantedLock<'static> {
        WantedLock {
            name: self.name.to_string().into(),
            value: self.value.to_string().into(),
            app: self.app.as_ref().map(|app| app.to_string().into()),
            timeout: self.timeout,
            progress_timeout: self.progress_timeout,
            priority: self.priority,
            ineligible: self.ineligible.clone(),
            stop_timeout: self.stop_timeout,
            answer_timeout: self.answer_timeout,
            is_cron: self.is_cron,
        }
    }

    pub(crate) fn request(&self) -> Request<'static> {
        self.request_within(self.timeout)
    }

    fn request_within(&self, timeout: Option<Duration>) -> Request<'static> {
        let timeout = timeout.map(written);
        let mut parameters = Vec::new();
        parameters.extend(timeout.as_deref().map(|time| ("timeout", time)));
        parameters.extend((!self.value.is_empty()).then_some(("value", &*self.value)));
        parameters.extend(self.app.as_deref().map(|app| ("app", app)));
        let (priority, stop) = (self.priority.to_string(), self.stop_timeout.map(written));
        parameters.extend((self.priority != 0).then_some(("priority", &*priority)));
        parameters.extend(self.ineligible.as_deref().map(|why| ("ineligible", why)));
        parameters.extend(stop.as_deref().map(|time| ("stop_timeout", time)));
        let answer = self.answer_timeout.map(written);
        parameters.extend(answer.as_deref().map(|time| ("answer_timeout", time)));
        parameters.extend(self.is_cron.then_some(("cron", "true")));
        let path = format!("/v1/locks/{}", percent_encoded(&self.name));
        Request::new("POST", target(&path, &query(&parameters)))
    }
}

/// The states of a lock request, line by line. The lock is renewed only while they are read, and
/// released when this is dropped.
///
/// If the agent restarts, the lock is resumed, and the lines continue. Without a renewal by
/// [`stop_at`](LockLines::stop_at), the next item is `lost`, or an error if the agent is gone.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::{Client, WantedLock};
///
/// for line in Client::find(None)?.lock_lines(&WantedLock::new("broker"))? {
///     let line = line?;
///     println!("{} {:?}", line.state, line.token);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct LockLines {
    pub(crate) lines: LeaseLines<LockLine>,
}

impl LockLines {
    pub(crate) fn new(lines: Lines<LockLine>) -> LockLines {
        let lines = LeaseLines::new(lines);
        LockLines { lines }
    }

    /// When the holder must begin to stop unless another `held` line arrives, in seconds of
    /// `CLOCK_BOOTTIME`. That is the agent's `termination_grace` before the last line's `until`,
    /// and zero before the first such line.
    pub fn stop_at(&self) -> f64 {
        self.lines.stream.lines.stop_at()
    }

    /// Whether the agent is restarting. A release would then take effect only when the lease ends.
    pub fn is_resuming(&self) -> bool {
        self.lines.stream.lines.is_resuming()
    }

    /// Releases the lock, even if other processes share its connection.
    pub fn release(&self) {
        self.lines.stream.lines.canceller().cancel();
    }

    /// The current connection to the agent. A process with a duplicate of it keeps the lock from
    /// being released early if this process dies.
    pub fn connection(&self) -> BorrowedFd<'_> {
        self.lines.stream.lines.connection()
    }

    /// Passes each later [connection](LockLines::connection) to `observer` before the lock is
    /// resumed on it. If `observer` fails, that connection is not used.
    pub fn on_reconnect<F>(&mut self, observer: F)
    where
        F: FnMut(BorrowedFd<'_>) -> io::Result<()>,
        F: Send + Sync + UnwindSafe + RefUnwindSafe + 'static,
    {
        self.lines.stream.lines.on_reconnect(Box::new(observer));
    }
}

impl AsFd for LockLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.lines.stream.as_fd()
    }
}

impl LeaseLine for LockLine {
    const CLOSED: &str = CLOSED;

    fn accept(&mut self) -> bool {
        ["lost", "refused"].contains(&&*self.state)
    }
}

impl Iterator for LockLines {
    type Item = Result<LockLine, Error>;

    /// Waits for the next line. The iterator ends after a `lost` or `refused` line, or after an
    /// error. The lock is not held then.
    fn next(&mut self) -> Option<Result<LockLine, Error>> {
        self.lines.wait()
    }
}
