//! Keeps a lock or a worker's shards while the agent restarts (design: Locks).
//!
//! The connection is replaced when that happens. So the descriptor that a program waits for is an
//! epoll instance, which watches the current connection, and a timer for retries and the lease.
//! The thread of a lock needs no stable descriptor, and saves those two.

use std::fmt;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::event::epoll::{self, EventData, EventFlags};
use serde::Deserialize;

use crate::error::Error;
use crate::http::Request;
use crate::http::uri::query;
use crate::lines::deadline::Deadline;
use crate::lines::reader::{Line, LineReader};
use crate::lines::session::{Session, ShardHandle};
use crate::transport::cancel::Canceller;
use crate::transport::clock;
use crate::transport::connection::Connection;
use crate::transport::selector::Selector;
use crate::transport::waiting::{Readiness, system};

/// Announces that a request will be resumed.
pub(crate) const HEADER: &str = "muster-resume: new\r\n";

/// The path of the shard groups.
const SHARDS: &str = "/v1/shards/";

/// The number of [`Resumer`]s in this process.
static RESUMERS: AtomicU32 = AtomicU32::new(0);

/// The longest wait without a timer, in seconds. The timeout of `poll` does not count the time in
/// which the host is suspended or the process is stopped, but a lease does.
const POLL_SECONDS: f64 = 0.25;

/// The line that ends the stream if the agent is connected but does not renew the lease.
const NOT_RENEWED: &str = r#"{"state":"lost","reason":"not-renewed","detail":"the lease was not renewed in time, because the agent or this process was paused or a majority of the voters is unreachable"}"#;

/// The interval between attempts to reconnect, in seconds. The locks of a process share 2,000
/// attempts per second, because hundreds of them would otherwise starve the agent as it starts.
fn retry_seconds() -> f64 {
    (f64::from(RESUMERS.load(Ordering::Relaxed)) / 2000.0).clamp(0.01, 0.25)
}

/// Receives each new connection before it is used.
pub(crate) type Observer =
    Box<dyn FnMut(BorrowedFd<'_>) -> io::Result<()> + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// The state that outlasts the connections of one lock or shard request.
pub(crate) struct Resumer {
    target: String,
    /// `None` if the reader waits only through [`Resumer::awaits`].
    epoll: Option<Selector>,
    /// When something is due even without a line.
    wake_at: Option<f64>,
    /// What the current connection is watched for; `None` once that has ended.
    watched: Option<EventFlags>,
    secret: Option<String>,
    /// The token of a lock that is held, and is not being moved.
    token: Option<u64>,
    until: f64,
    /// When the termination grace begins. The holder must then begin to stop its work.
    pub(crate) give_up_at: f64,
    /// The same for other threads.
    pub(crate) deadline: Arc<Deadline>,
    is_lock_held: bool,
    /// Whether the stream has ended with [`NOT_RENEWED`].
    has_expired: bool,
    /// The time of the next attempt, from the end of a connection until the first line of the next.
    reconnect_at: Option<f64>,
    failure: Option<String>,
    pub(crate) observer: Option<Observer>,
    /// `None` for a lock.
    shards: Option<Session>,
}

/// The fields of a line that matter here.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Renewal {
    pub(crate) state: String,
    pub(crate) until: f64,
    grace_ms: Option<f64>,
    pub(crate) token: Option<u64>,
    pub(crate) reason: Option<String>,
    pub(crate) detail: Option<String>,
    secret: Option<String>,
}

impl Renewal {
    pub(crate) fn of(line: &[u8]) -> Renewal {
        serde_json::from_slice(line).unwrap_or_default()
    }

    /// Whether a later line of the same kind says all that this one does.
    pub(crate) fn only_renews(&self) -> bool {
        ["held", "renewed"].contains(&&*self.state)
    }
}

impl Resumer {
    /// Whether `request` asks for a lock or shards, and leaves resuming it to this library.
    pub(crate) fn applies_to(request: &Request<'_>) -> bool {
        let target = request.target();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let name = path
            .strip_prefix("/v1/locks/")
            .or(path.strip_prefix(SHARDS));
        request.method() == "POST"
            && name.is_some_and(|name| !name.contains('/'))
            && !query.split('&').any(|pair| pair.starts_with("resume="))
    }

    /// A request for shards needs `epoll`.
    pub(crate) fn new(
        request: &Request<'_>,
        reader: &LineReader,
        epoll: Option<Selector>,
    ) -> Result<Resumer, Error> {
        let deadline = Arc::default();
        let path = request.target().split('?').next();
        let group = path.filter(|path| path.starts_with(SHARDS));
        let shards = (group.zip(epoll.as_ref()))
            .map(|(path, epoll)| Session::new(path, epoll.as_fd(), &deadline));
        let mut resumer = Resumer {
            target: request.target().to_owned(),
            epoll,
            wake_at: None,
            watched: None,
            secret: None,
            token: None,
            until: 0.0,
            give_up_at: 0.0,
            deadline,
            is_lock_held: false,
            has_expired: false,
            reconnect_at: None,
            failure: None,
            observer: None,
            shards: shards.transpose().map_err(system)?,
        };
        RESUMERS.fetch_add(1, Ordering::Relaxed);
        resumer.watch(reader)?;
        Ok(resumer)
    }

    pub(crate) fn is_resuming(&self) -> bool {
        self.reconnect_at.is_some()
    }

    /// The path and the token of a lock that is held, and is not being moved.
    pub(crate) fn held_lock(&self) -> Option<(&str, u64)> {
        self.target.split('?').next().zip(self.token)
    }

    pub(crate) fn shard_handle(&self) -> Option<ShardHandle> {
        self.shards.as_ref().map(Session::handle)
    }

    /// The next line of `reader`, which is replaced when the agent has restarted. After a failure
    /// it stays open: nothing must be released while the holder still stops its work.
    pub(crate) fn try_next(
        &mut self,
        reader: &mut LineReader,
        canceller: &Canceller,
    ) -> Result<Option<Line<Vec<u8>>>, Error> {
        if reader.pending.connection().is_inherited() {
            return Err(Error::inherited());
        }
        if let Some(failure) = &self.failure {
            return Err(Error::broken(reader.socket(), failure));
        }
        let next = self.next_line(reader, canceller);
        let has_ended = matches!(next, Err(_) | Ok(Some(Line::End))) || self.is_over();
        if let Some(shards) = self.shards.as_mut().filter(|_| has_ended) {
            shards.end();
        }
        let times = [
            has_ended.then_some(0.0),
            self.deadline.get(),
            self.reconnect_at.filter(|_| self.watched.is_none()),
            self.shards.as_ref().and_then(|shards| shards.retry_at),
        ];
        self.wake_at = times.into_iter().flatten().reduce(f64::min);
        if let Some(epoll) = &self.epoll {
            epoll.set_timer(self.wake_at)?;
        }
        next
    }

    /// The descriptor that stays the same when the agent restarts.
    pub(crate) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.epoll.as_ref().map(AsFd::as_fd)
    }

    /// What to wait for before the next [`Resumer::try_next`].
    pub(crate) fn awaits<'a>(&'a self, reader: &'a LineReader) -> Readiness<'a> {
        if let Some(epoll) = self.descriptor() {
            return Readiness::from(epoll);
        }
        let ahead = |at: f64| Duration::from_secs_f64((at - clock::now()).clamp(0.0, POLL_SECONDS));
        let at = self.wake_at.map(|at| Instant::now() + ahead(at));
        match (self.watched, at) {
            (None, Some(at)) => Readiness::until(at, None),
            _ => reader.pending.awaits().or_at(at),
        }
    }

    fn is_over(&self) -> bool {
        self.has_expired || self.shards.as_ref().is_some_and(Session::is_over)
    }

    /// Like [`Resumer::read`], but also watches the lease, and tracks a worker's shards.
    fn next_line(
        &mut self,
        reader: &mut LineReader,
        canceller: &Canceller,
    ) -> Result<Option<Line<Vec<u8>>>, Error> {
        while !self.is_over() {
            // Taken before the read, so that a pause of this thread cannot hide a renewal.
            let now = clock::now();
            match (self.read(reader, canceller)?, &mut self.shards) {
                (Some(Line::Is(line)), Some(shards)) => match shards.filter(line) {
                    Some(line) => return Ok(Some(Line::Is(line))),
                    None => continue,
                },
                (Some(line), _) => return Ok(Some(line)),
                (None, _) => return Ok(self.on_idle(now, reader)?.map(Line::Is)),
            }
        }
        Ok(Some(Line::End))
    }

    /// Does what is due once all lines are read. Returns a line that this library adds.
    fn on_idle(&mut self, now: f64, reader: &LineReader) -> Result<Option<Vec<u8>>, Error> {
        if now >= self.give_up_at {
            self.deadline.set(None);
            if self.is_lock_held || self.shards.as_ref().is_some_and(Session::owns_shards) {
                (self.has_expired, self.token) = (true, None);
                return Ok(Some(NOT_RENEWED.into()));
            }
        }
        let is_connected = !self.is_resuming();
        let (Some(shards), Some(epoll)) = (&mut self.shards, &self.epoll) else {
            return Ok(None);
        };
        let stalled = shards.check_progress(now, self.until - self.give_up_at);
        shards.send_requests(reader.socket(), epoll.as_fd(), is_connected)?;
        Ok(stalled)
    }

    fn read(
        &mut self,
        reader: &mut LineReader,
        canceller: &Canceller,
    ) -> Result<Option<Line<Vec<u8>>>, Error> {
        let held = match self.shards {
            Some(_) => "shard lease",
            None => "lock",
        };
        if self.watched.is_some() {
            match reader.try_next() {
                Ok(Some(Line::Is(line))) => {
                    self.note(&line, reader)?;
                    return Ok(Some(Line::Is(line)));
                }
                Ok(None) => self.watch(reader)?,
                ended if self.secret.is_none() || canceller.is_cancelled() => return ended,
                Err(error) if !error.is_transient() && self.is_resuming() => {
                    return self.fail(reader, format!("cannot resume the {held}: {error}"));
                }
                Err(error) if !error.is_transient() => return Err(error),
                Ok(Some(Line::End)) | Err(_) => self.begin_outage(reader)?,
            }
        }
        if !self.is_resuming() {
            return Ok(None);
        }
        if canceller.is_cancelled() {
            return self.fail(reader, "the request was cancelled".into());
        }
        if clock::now() >= self.give_up_at {
            return self.fail(
                reader,
                format!(
                    "the agent did not restart in time to renew the {held}; stop the work that \
                     depends on it"
                ),
            );
        }
        if self.watched.is_none() && self.reconnect_at <= Some(clock::now()) {
            self.reconnect(reader, canceller)?;
            self.reconnect_at = Some(clock::now() + retry_seconds());
        }
        Ok(None)
    }

    fn note(&mut self, line: &[u8], reader: &LineReader) -> Result<(), Error> {
        let line = Renewal::of(line);
        self.reconnect_at = None;
        if ["held", "acquired", "renewed"].contains(&&*line.state) {
            let no_grace = || Error::unreadable(reader.socket(), "its lease has no `grace_ms`");
            let grace_ms = line.grace_ms.ok_or_else(no_grace)?;
            self.token = line.token.filter(|_| line.reason.is_none());
            self.until = line.until;
            self.give_up_at = line.until - grace_ms / 1000.0;
            self.secret = line.secret.or(self.secret.take());
            self.is_lock_held = self.shards.is_none();
            self.deadline.set(Some(self.give_up_at));
        } else if self.shards.is_none() && ["waiting", "lost", "refused"].contains(&&*line.state) {
            (self.token, self.secret, self.is_lock_held) = (None, None, false);
        }
        Ok(())
    }

    fn fail<T>(&mut self, reader: &LineReader, why: String) -> Result<T, Error> {
        Err(Error::broken(reader.socket(), self.failure.insert(why)))
    }

    fn watch(&mut self, reader: &LineReader) -> Result<(), Error> {
        let mut flags = EventFlags::IN;
        flags.set(EventFlags::OUT, reader.is_sending());
        let data = EventData::new_u64(0);
        match (self.watched.replace(flags), &self.epoll) {
            (None, Some(epoll)) => epoll::add(epoll, reader, data, flags).map_err(system),
            (Some(before), Some(epoll)) if before != flags => {
                epoll::modify(epoll, reader, data, flags).map_err(system)
            }
            _ => Ok(()),
        }
    }

    fn begin_outage(&mut self, ended: &LineReader) -> Result<(), Error> {
        self.reconnect_at.get_or_insert(0.0);
        self.watched = None;
        (self.epoll.as_ref()).map_or(Ok(()), |epoll| epoll::delete(epoll, ended).map_err(system))
    }

    /// One attempt. If it fails, the next one follows shortly.
    fn reconnect(&mut self, reader: &mut LineReader, canceller: &Canceller) -> Result<(), Error> {
        let secret = self.secret.as_deref().unwrap_or_default();
        let resume = query(&[("resume", secret), ("until", &self.until.to_string())]);
        let separator = if self.target.contains('?') { '&' } else { '?' };
        let mut request = Request::new("POST", format!("{}{separator}{resume}", self.target));
        if let (Some(shards), Some(epoll)) = (&mut self.shards, &self.epoll) {
            request = shards.resume(request, epoll.as_fd());
        }
        let connected = |connection: &Connection| {
            canceller.follow(connection)?;
            let observer = self.observer.as_mut();
            observer.map_or(Ok(()), |observe| observe(connection.as_fd()))
        };
        if let Ok(Some(next)) = LineReader::begin(reader.socket(), &request, "", connected) {
            *reader = next;
            self.watch(reader)?;
        }
        Ok(())
    }
}

impl Drop for Resumer {
    fn drop(&mut self) {
        RESUMERS.fetch_sub(1, Ordering::Relaxed);
    }
}

impl fmt::Debug for Resumer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = formatter.debug_struct("Resumer");
        shown.field("until", &self.until);
        shown.field("is_resuming", &self.is_resuming());
        shown.finish_non_exhaustive()
    }
}
