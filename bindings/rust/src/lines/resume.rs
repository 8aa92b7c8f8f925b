//! Keeps a lock or a worker's shards while the agent restarts (design: Locks).
//!
//! The connection is replaced when that happens. So the descriptor that a program waits for is an
//! epoll instance, which watches the current connection, and a timer while there is none.

use std::fmt;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use muster_peer::fork::ProcessLocal;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use serde::Deserialize;

use crate::error::{Error, is_restart};
use crate::http::Request;
use crate::http::uri::query;
use crate::lines::reader::{Line, LineReader};
use crate::lines::session::{Session, ShardHandle};
use crate::transport::cancel::Canceller;
use crate::transport::clock;
use crate::transport::connection::Connection;
use crate::transport::waiting::system;

/// Announces that a request will be resumed.
pub(crate) const HEADER: &str = "muster-resume: new\r\n";

/// The path of the shard groups.
const SHARDS: &str = "/v1/shards/";

/// The interval between attempts to reconnect.
const RETRY: Duration = Duration::from_millis(10);

/// The line that ends a worker's stream if the agent is connected but does not renew the lease.
const NOT_RENEWED: &str = r#"{"state":"lost","reason":"not-renewed","detail":"the lease was not renewed in time, because the agent or this process was paused or a majority of the voters is unreachable"}"#;

/// Receives each new connection before it is used.
pub(crate) type Observer =
    Box<dyn FnMut(BorrowedFd<'_>) -> io::Result<()> + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// The state that outlasts the connections of one lock or shard request.
pub(crate) struct Resumer {
    target: String,
    epoll: ProcessLocal<OwnedFd>,
    /// What the epoll instance watches the current connection for; `None` once that has ended.
    watched: Option<EventFlags>,
    secret: Option<String>,
    /// The token of a lock that is held, and is not being moved.
    token: Option<u64>,
    until: f64,
    /// When the termination grace begins. The holder must then begin to stop its work.
    pub(crate) give_up_at: f64,
    /// Ticks from the end of a connection until the first line of the next one.
    outage: Option<ProcessLocal<OwnedFd>>,
    failure: Option<String>,
    pub(crate) observer: Option<Observer>,
    /// `None` for a lock.
    shards: Option<Session>,
}

/// The fields of a line that matter here.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Renewal {
    state: String,
    until: f64,
    lease_ms: f64,
    grace_ms: Option<f64>,
    token: Option<u64>,
    reason: Option<String>,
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

    pub(crate) fn new(request: &Request<'_>, reader: &LineReader) -> Result<Resumer, Error> {
        let epoll = ProcessLocal::open(|| epoll::create(epoll::CreateFlags::CLOEXEC));
        let epoll = epoll.map_err(system)?;
        let path = request.target().split('?').next();
        let group = path.filter(|path| path.starts_with(SHARDS));
        let shards = group.map(|path| Session::new(path, epoll.as_fd()));
        let mut resumer = Resumer {
            target: request.target().to_owned(),
            epoll,
            watched: None,
            secret: None,
            token: None,
            until: 0.0,
            give_up_at: 0.0,
            outage: None,
            failure: None,
            observer: None,
            shards: shards.transpose().map_err(system)?,
        };
        resumer.watch(reader)?;
        Ok(resumer)
    }

    pub(crate) fn is_resuming(&self) -> bool {
        self.outage.is_some()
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
        if self.epoll.is_inherited() {
            return Err(Error::inherited());
        }
        if let Some(failure) = &self.failure {
            return Err(Error::broken(reader.socket(), failure));
        }
        let next = match self.shards {
            Some(_) => self.next_for_worker(reader, canceller),
            None => self.read(reader, canceller),
        };
        if let (Some(shards), Err(_) | Ok(Some(Line::End))) = (&mut self.shards, &next) {
            shards.end();
        }
        next
    }

    /// Like [`Resumer::read`], but also tracks the worker's shards and sends its requests.
    fn next_for_worker(
        &mut self,
        reader: &mut LineReader,
        canceller: &Canceller,
    ) -> Result<Option<Line<Vec<u8>>>, Error> {
        while self.shards.as_ref().is_some_and(|shards| !shards.is_over()) {
            // Taken before the read, so that a pause of this thread cannot hide a renewal.
            let now = clock::now();
            let next = self.read(reader, canceller)?;
            let is_connected = !self.is_resuming();
            let Some(shards) = &mut self.shards else {
                break;
            };
            match next {
                Some(Line::Is(line)) => match shards.filter(line) {
                    Some(line) => return Ok(Some(Line::Is(line))),
                    None => continue,
                },
                Some(Line::End) => break,
                None => {}
            }
            let give_up_at = (is_connected && shards.owns_shards()).then_some(self.give_up_at);
            if give_up_at.is_some_and(|at| now >= at) {
                shards.end();
                return Ok(Some(Line::Is(NOT_RENEWED.into())));
            }
            if let Some(line) = shards.check_progress(now, self.until - self.give_up_at) {
                return Ok(Some(Line::Is(line)));
            }
            shards.send_requests(reader.socket(), self.epoll.as_fd(), is_connected)?;
            return shards.set_timer(give_up_at).map(|()| None);
        }
        Ok(Some(Line::End))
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
        let mut is_due = self.outage.as_ref().is_some_and(has_ticked);
        if self.watched.is_some() {
            match reader.try_next() {
                Ok(Some(Line::Is(line))) => {
                    self.note(&line);
                    return Ok(Some(Line::Is(line)));
                }
                Ok(None) => self.watch(reader)?,
                ended if self.secret.is_none() || canceller.is_cancelled() => return ended,
                Err(error) if !is_restart(&error) && self.is_resuming() => {
                    return self.fail(reader, format!("cannot resume the {held}: {error}"));
                }
                Err(error) if !is_restart(&error) => return Err(error),
                Ok(Some(Line::End)) | Err(_) => {
                    is_due |= !self.is_resuming();
                    self.begin_outage(reader)?;
                }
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
        if is_due && self.watched.is_none() {
            self.reconnect(reader, canceller)?;
        }
        Ok(None)
    }

    fn note(&mut self, line: &[u8]) {
        let line = Renewal::of(line);
        self.outage = None;
        if ["held", "acquired", "renewed"].contains(&&*line.state) {
            self.token = line.token.filter(|_| line.reason.is_none());
            self.until = line.until;
            self.give_up_at = line.until - line.grace_ms.unwrap_or(line.lease_ms / 3.0) / 1000.0;
            self.secret = line.secret.or(self.secret.take());
            if let Some(shards) = &self.shards {
                shards.stop_at(self.give_up_at);
            }
        } else if self.shards.is_none() && ["waiting", "lost", "refused"].contains(&&*line.state) {
            (self.token, self.secret) = (None, None);
        }
    }

    fn fail<T>(&mut self, reader: &LineReader, why: String) -> Result<T, Error> {
        Err(Error::broken(reader.socket(), self.failure.insert(why)))
    }

    fn watch(&mut self, reader: &LineReader) -> Result<(), Error> {
        let mut flags = EventFlags::IN;
        flags.set(EventFlags::OUT, reader.is_sending());
        let data = EventData::new_u64(0);
        match self.watched.replace(flags) {
            None => epoll::add(&self.epoll, reader, data, flags).map_err(system),
            Some(before) if before == flags => Ok(()),
            Some(_) => epoll::modify(&self.epoll, reader, data, flags).map_err(system),
        }
    }

    fn begin_outage(&mut self, ended: &LineReader) -> Result<(), Error> {
        if self.outage.is_none() {
            self.outage = Some(self.start_timer().map_err(system)?);
        }
        self.watched = None;
        epoll::delete(&self.epoll, ended).map_err(system)
    }

    fn start_timer(&self) -> io::Result<ProcessLocal<OwnedFd>> {
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = ProcessLocal::open(|| timerfd_create(TimerfdClockId::Monotonic, flags))?;
        let period = Timespec::try_from(RETRY).map_err(io::Error::other)?;
        let ticks = Itimerspec {
            it_interval: period,
            it_value: period,
        };
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &ticks)?;
        epoll::add(&self.epoll, &timer, EventData::new_u64(0), EventFlags::IN)?;
        Ok(timer)
    }

    /// One attempt. If it fails, the next one follows at the next tick.
    fn reconnect(&mut self, reader: &mut LineReader, canceller: &Canceller) -> Result<(), Error> {
        let secret = self.secret.as_deref().unwrap_or_default();
        let resume = query(&[("resume", secret), ("until", &self.until.to_string())]);
        let separator = if self.target.contains('?') { '&' } else { '?' };
        let mut request = Request::new("POST", format!("{}{separator}{resume}", self.target));
        if let Some(shards) = &mut self.shards {
            request = shards.resume(request, self.epoll.as_fd());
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

impl AsFd for Resumer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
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

fn has_ticked(timer: &ProcessLocal<OwnedFd>) -> bool {
    rustix::io::read(timer, &mut [0; 8]).is_ok()
}
