//! Runs a work function for each owned shard.
//!
//! The calling thread reads the worker's lines, and never waits for work while it has a lease.
//! When a membership in the group ends, its request stays open until all work has ended or counts
//! as hung.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::os::fd::AsFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use rustix::event::PollFlags;

use super::consumer::{Consumer, Handler};
use super::owned::{OwnedShard, WorkingShards};
use super::{ShardLines, WantedShards};
use crate::client::Client;
use crate::error::Error;
use crate::error::is_restart;
use crate::shapes::{Offered, Problem, ShardLine};
use crate::transport::clock;
use crate::transport::waiting::{Pollable, Wakeup, wait};

/// The first and the longest delay before work is restarted, or the group is joined again.
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// The agent's default for the release timeout.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// The default number of calls of a topic that are served concurrently.
const CALL_THREADS: usize = 4;

/// How many threads are started between two reads, so that a large grant does not cost the lease.
const STARTS_PER_READ: usize = 16;

type Work<'a> = dyn Fn(&OwnedShard) + Sync + 'a;
type Observer<'a> = Box<dyn Fn(Result<&ShardLine, &Error>) + Send + Sync + 'a>;

/// [`Client::run_shards`] with options: it can also answer calls, report the worker's state, and
/// leave the group.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// # fn wait_for_shutdown() {}
/// use std::time::Duration;
/// use muster_client::{Client, ShardRunner, WantedShards};
///
/// let runner = ShardRunner::new(&Client::find(None)?, WantedShards::new("orders", 256))?
///     .on_call("refresh", |shard, _call| (0, format!("refreshed {}", shard.number()).into()));
/// let group = runner.leave_handle();
/// std::thread::spawn(move || {
///     wait_for_shutdown();
///     group.leave();
/// });
/// runner.run(|shard| {
///     while !shard.wait_for_stop(Duration::from_secs(1)) {
///         println!("shard {} with token {}", shard.number(), shard.token());
///     }
/// })
/// # }
/// ```
pub struct ShardRunner<'a> {
    client: Client,
    wanted: WantedShards<'a>,
    handlers: HashMap<String, Handler<'a>>,
    call_threads: usize,
    observer: Observer<'a>,
    leave: LeaveHandle,
    backoffs: Mutex<HashMap<u32, Backoff>>,
    /// A consumer's permanent error, which made the worker leave.
    failure: Mutex<Option<Error>>,
}

/// Makes a [`ShardRunner`] leave its group, from any thread.
#[derive(Clone, Debug)]
pub struct LeaveHandle {
    is_requested: Arc<AtomicBool>,
    wakeup: Wakeup,
}

impl LeaveHandle {
    /// Stops the work on all shards, and releases each when its work has ended.
    /// [`ShardRunner::run`] then returns. Never blocks, and does nothing in a forked child.
    pub fn leave(&self) {
        self.is_requested.store(true, Ordering::Release);
        self.wakeup.set();
    }

    fn is_requested(&self) -> bool {
        self.is_requested.load(Ordering::Acquire)
    }

    /// Waits for `delay`, unless a leave is requested earlier.
    fn sleep(&self, delay: Duration) -> Result<(), Error> {
        let begun = Instant::now();
        while !self.is_requested() && begun.elapsed() < delay {
            let left = delay.saturating_sub(begun.elapsed());
            wait(&[(self.wakeup.as_fd(), PollFlags::IN)], left)?;
        }
        Ok(())
    }
}

impl<'a> ShardRunner<'a> {
    /// Prepares a worker. It joins the group in [`run`](ShardRunner::run).
    pub fn new(client: &Client, shards: WantedShards<'a>) -> Result<ShardRunner<'a>, Error> {
        Ok(ShardRunner {
            client: client.clone(),
            wanted: shards,
            handlers: HashMap::new(),
            call_threads: CALL_THREADS,
            observer: Box::new(|_| ()),
            leave: LeaveHandle {
                is_requested: Arc::default(),
                wakeup: Wakeup::new().map_err(system)?,
            },
            backoffs: Mutex::default(),
            failure: Mutex::default(),
        })
    }

    /// Answers the calls of a topic to this worker's shards. `handler` returns the status, 0 for
    /// success, and an answer of up to 64 KiB. It runs concurrently with the shard's work, and the
    /// shard is not released until it has returned. If it panics, the call's outcome is `unknown`.
    #[must_use]
    pub fn on_call<F>(mut self, topic: impl Into<String>, handler: F) -> ShardRunner<'a>
    where
        F: Fn(&OwnedShard, &Offered) -> (u8, Vec<u8>) + Send + Sync + 'a,
    {
        self.handlers.insert(topic.into(), Box::new(handler));
        self
    }

    /// Sets how many calls of each topic are served concurrently: at least 1, and 4 by default.
    #[must_use]
    pub fn with_call_threads(mut self, threads: usize) -> ShardRunner<'a> {
        self.call_threads = threads.max(1);
        self
    }

    /// Passes each line except `renewed`, and each error that is retried, to `observer`, typically
    /// for a log. It must not block, because it runs on the thread that renews the lease.
    #[must_use]
    pub fn on_update<F>(mut self, observer: F) -> ShardRunner<'a>
    where
        F: Fn(Result<&ShardLine, &Error>) + Send + Sync + 'a,
    {
        self.observer = Box::new(observer);
        self
    }

    /// Returns a handle with which another thread, or the work itself, can end
    /// [`run`](ShardRunner::run).
    pub fn leave_handle(&self) -> LeaveHandle {
        self.leave.clone()
    }

    /// Like [`Client::run_shards`], but returns `Ok` after [`LeaveHandle::leave`].
    pub fn run(self, work: impl Fn(&OwnedShard) + Sync) -> Result<(), Error> {
        thread::scope(|scope| self.join_until_left(&work, scope))?;
        let failure = self.failure.into_inner();
        failure
            .unwrap_or_else(PoisonError::into_inner)
            .map_or(Ok(()), Err)
    }

    fn join_until_left<'scope, 'env>(
        &'env self,
        work: &'env Work<'env>,
        scope: &'scope Scope<'scope, 'env>,
    ) -> Result<(), Error> {
        let mut backoff = Backoff::default();
        while !self.leave.is_requested() {
            let begun = Instant::now();
            let joined = self.client.join_shards(&self.wanted);
            match joined.and_then(|mut lines| self.serve(&mut lines, work, scope)) {
                Ok(()) => {}
                Err(error) if error.is_passing() || is_restart(&error) => {
                    (self.observer)(Err(&error));
                }
                Err(error) => return Err(error),
            }
            backoff.record(begun.elapsed());
            self.leave.sleep(backoff.delay)?;
        }
        Ok(())
    }

    /// Serves one membership in the group.
    fn serve<'scope, 'env>(
        &'env self,
        lines: &mut ShardLines,
        work: &'env Work<'env>,
        scope: &'scope Scope<'scope, 'env>,
    ) -> Result<(), Error> {
        let (running, ended) = mpsc::channel();
        let mut membership = Membership {
            runner: self,
            work,
            scope,
            shards: Arc::new(WorkingShards::new().map_err(system)?),
            to_start: VecDeque::new(),
            has_consumers: false,
            is_leaving: false,
            until: 0.0,
            running: Some(running),
            ended,
        };
        membership.read(lines)
    }

    /// The body of a shard's thread.
    fn work_on(&self, shard: &OwnedShard, shards: &WorkingShards, work: &Work<'_>) {
        let number = shard.number();
        let mut backoff = self.backoffs().get(&number).copied().unwrap_or_default();
        if !shard.wait_for_stop(backoff.delay) {
            let begun = Instant::now();
            let panic = catch_unwind(AssertUnwindSafe(|| work(shard))).err();
            if let Some(panic) = panic.filter(|_| !shard.should_stop()) {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text.or(panic.downcast_ref::<&str>().copied());
                shard.fail(format_args!("panic: {}", text.unwrap_or("no message")));
            }
            match shard.should_stop() {
                true => backoff = Backoff::default(),
                false => backoff.record(begun.elapsed()),
            }
            self.backoffs().insert(number, backoff);
        }
        shards.remove(shard);
    }

    /// Leaves the group, and makes `run` return this error.
    fn fail(&self, error: Error) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
        self.leave.leave();
    }

    fn backoffs(&self) -> MutexGuard<'_, HashMap<u32, Backoff>> {
        self.backoffs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for ShardRunner<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = formatter.debug_struct("ShardRunner");
        shown.field("wanted", &self.wanted);
        shown.field("topics", &self.handlers.keys());
        shown.finish_non_exhaustive()
    }
}

/// The time from a `joined` line to the last line. Dropping it stops all work, also if the
/// observer panics.
struct Membership<'scope, 'env> {
    runner: &'env ShardRunner<'env>,
    work: &'env Work<'env>,
    scope: &'scope Scope<'scope, 'env>,
    shards: Arc<WorkingShards>,
    to_start: VecDeque<Arc<OwnedShard>>,
    has_consumers: bool,
    is_leaving: bool,
    /// When the lease expires.
    until: f64,
    /// Each thread holds a clone, so `ended` is disconnected when all have ended.
    running: Option<Sender<()>>,
    ended: Receiver<()>,
}

impl Membership<'_, '_> {
    fn read(&mut self, lines: &mut ShardLines) -> Result<(), Error> {
        let (leave, handle) = (&self.runner.leave, lines.handle());
        let mut idle_since = None;
        loop {
            leave.wakeup.take();
            if leave.is_requested() && !self.is_leaving {
                self.is_leaving = true;
                handle.leave();
                self.shards.stop_all();
            }
            while let Some(line) = lines.lines.advance()? {
                match line {
                    Some(line) => self.apply(&line, lines)?,
                    None => return Ok(()),
                }
            }
            self.start_work()?;
            let mut timeout = match self.to_start.is_empty() {
                true => Duration::MAX,
                false => Duration::ZERO,
            };
            // Without shards there is no lease that would limit the wait for the `left` line.
            if self.is_leaving && handle.owned().is_empty() {
                let waited = idle_since.get_or_insert_with(Instant::now).elapsed();
                timeout = self.runner.client.timeout().saturating_sub(waited);
                if timeout.is_zero() {
                    return Ok(());
                }
            }
            let descriptors = [lines.as_fd(), leave.wakeup.as_fd()];
            wait(&descriptors.map(|each| (each, PollFlags::IN)), timeout)?;
        }
    }

    fn apply(&mut self, line: &ShardLine, lines: &ShardLines) -> Result<(), Error> {
        self.until = line.until.unwrap_or(self.until);
        match &*line.state {
            "renewed" => return Ok(()),
            "joined" if !self.has_consumers => self.start_consumers(line)?,
            "acquired" if self.is_leaving => lines.handle().release(&line.shards),
            "acquired" => {
                for &shard in &line.shards {
                    let shard = Arc::new(OwnedShard::new(shard, lines.handle()));
                    self.shards.insert(&shard);
                    self.to_start.push_back(shard);
                }
            }
            "revoke" => {
                let revoked = line.shards.iter().map(|shard| self.shards.get(shard.shard));
                revoked.flatten().for_each(|shard| shard.stop());
            }
            "lost" | "refused" => self.shards.stop_all(),
            _ => {}
        }
        (self.runner.observer)(Ok(line));
        permanent_refusal(line).map_or(Ok(()), Err)
    }

    fn start_work(&mut self) -> Result<(), Error> {
        let (runner, work) = (self.runner, self.work);
        let count = self.to_start.len().min(STARTS_PER_READ);
        for shard in self.to_start.drain(..count) {
            let thread = thread::Builder::new().name(format!("shard-{}", shard.number()));
            let (shards, running) = (Arc::clone(&self.shards), self.running.clone());
            let started = thread.spawn_scoped(self.scope, move || {
                runner.work_on(&shard, &shards, work);
                drop((shard, running));
            });
            started.map_err(system)?;
        }
        Ok(())
    }

    fn start_consumers(&mut self, joined: &ShardLine) -> Result<(), Error> {
        self.has_consumers = true;
        let runner = self.runner;
        for (topic, handler) in &self.runner.handlers {
            for _ in 0..self.runner.call_threads {
                let session = joined.session.clone().unwrap_or_default();
                let (shards, running) = (Arc::clone(&self.shards), self.running.clone());
                let thread = thread::Builder::new().name("shard-calls".to_owned());
                let started = thread.spawn_scoped(self.scope, move || {
                    let consumer = Consumer {
                        client: &runner.client,
                        topic,
                        session,
                        handler,
                        shards: &shards,
                    };
                    consumer.run().unwrap_or_else(|error| runner.fail(error));
                    drop(running);
                });
                started.map_err(system)?;
            }
        }
        Ok(())
    }
}

impl Drop for Membership<'_, '_> {
    fn drop(&mut self) {
        self.shards.close();
        self.to_start.clear();
        self.running = None;
        let lease = Duration::try_from_secs_f64(self.until - clock::now()).unwrap_or_default();
        let release = self
            .runner
            .wanted
            .release_timeout
            .unwrap_or(RELEASE_TIMEOUT);
        // Work that outlasts this hangs, and must not keep the worker from joining again.
        let _ = self.ended.recv_timeout(lease.saturating_add(release));
    }
}

/// The error for a `refused` line after which joining again cannot succeed. It is the one that the
/// agent returns if it knows the reason before the first line.
fn permanent_refusal(line: &ShardLine) -> Option<Error> {
    let (status, word) = match (&*line.state, line.reason.as_deref()?) {
        ("refused", "shard-count") => (409, "shard-count"),
        ("refused", "full") => (429, "shards-full"),
        ("refused", "earlier-release") => (501, "earlier-release"),
        _ => return None,
    };
    Some(Error::Refused(Box::new(Problem {
        kind: format!("urn:muster:problem:{word}").into(),
        title: "Cannot join the shard group".into(),
        status,
        detail: line.detail.clone().unwrap_or_default(),
        instance: None,
        paused: None,
    })))
}

/// An exponential delay before the next attempt.
#[derive(Clone, Copy, Debug, Default)]
struct Backoff {
    delay: Duration,
}

impl Backoff {
    /// Records an attempt that ended by itself. A long one resets the delay.
    fn record(&mut self, lasted: Duration) {
        self.delay = match lasted < MAX_BACKOFF {
            true => (self.delay * 2).clamp(FIRST_BACKOFF, MAX_BACKOFF),
            false => FIRST_BACKOFF,
        };
    }
}

fn system(error: std::io::Error) -> Error {
    Error::System {
        what: "start the threads of a shard worker",
        error,
    }
}
