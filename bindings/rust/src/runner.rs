//! Runs a work function for each owned shard.

use std::collections::HashMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::thread::{self, Scope};
use std::time::Duration;

use crate::client::Client;
use crate::error::Error;
use crate::serving::Calls;
use crate::shapes::{Offered, ShardLine};
use crate::shards::{LeaveHandle, OwnedShard, WantedShards, Worker, WorkerEvent};

/// The default number of calls of a topic that are served concurrently.
const CALL_THREADS: usize = 4;

type Work<'a> = dyn Fn(&OwnedShard) + Sync + 'a;
type Handler<'a> = Box<dyn Fn(&OwnedShard, &Offered) -> (u8, Vec<u8>) + Send + Sync + 'a>;
type Observer<'a> = Box<dyn Fn(Result<&ShardLine, &Error>) + Send + Sync + 'a>;

impl Client {
    /// Joins a shard group, and runs `work` in its own thread for each shard that this worker owns.
    /// Another thread renews the lease, so slow work does not lose it.
    ///
    /// `work` must return soon after [`OwnedShard::should_stop`] is true. The shard is released
    /// when `work` returns or panics. If it does that without being asked to stop, its next start
    /// for that shard is delayed, by 100 ms at first and up to 10 s. After the lease is lost, all
    /// work is stopped, and the group is joined again.
    ///
    /// This returns only with a permanent error, such as `shard-count`, after all work has ended.
    /// To leave the group gracefully, or to answer calls, use [`ShardRunner`].
    ///
    /// ```no_run
    /// # fn process(shard: u32, token: u64) {}
    /// use muster_client::{Client, WantedShards};
    ///
    /// Client::find(None)?.run_shards(&WantedShards::new("orders", 256), |shard| {
    ///     while !shard.should_stop() {
    ///         process(shard.number(), shard.token());
    ///     }
    /// })?;
    /// # Ok::<(), muster_client::Error>(())
    /// ```
    pub fn run_shards(
        &self,
        shards: &WantedShards<'_>,
        work: impl Fn(&OwnedShard) + Sync,
    ) -> Result<(), Error> {
        ShardRunner::new(self, shards.clone())?.run(work)
    }
}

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
    /// A consumer's permanent error, which made the worker leave.
    failure: OnceLock<Error>,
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
            leave: LeaveHandle::new()?,
            failure: OnceLock::new(),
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
    /// for a log. No work starts while it runs.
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
        thread::scope(|scope| self.start_threads(&work, scope))?;
        self.failure.into_inner().map_or(Ok(()), Err)
    }

    /// However this ends, dropping the worker stops the threads.
    fn start_threads<'scope, 'env>(
        &'env self,
        work: &'env Work<'env>,
        scope: &'scope Scope<'scope, 'env>,
    ) -> Result<(), Error> {
        let worker = Worker::start(&self.client, &self.wanted, self.leave.clone())?;
        for (topic, handler) in &self.handlers {
            for _ in 0..self.call_threads {
                let calls = worker.serve(topic)?;
                spawn(scope, "shard-calls".into(), || self.answer(calls, handler))?;
            }
        }
        loop {
            match worker.wait_observed(Duration::MAX, &self.observer)? {
                Some(WorkerEvent::Acquired(shard)) => {
                    let name = format!("shard-{}", shard.number());
                    spawn(scope, name, move || work_on(&shard, work))?;
                }
                Some(WorkerEvent::Stop(_)) | None => {}
                Some(WorkerEvent::Left) => return Ok(()),
            }
        }
    }

    /// If the topic is invalid or not permitted, the worker leaves, and `run` returns that error.
    fn answer(&self, calls: Calls, handler: &Handler<'_>) {
        for call in calls {
            let Ok(call) = call.map_err(|error| self.failure.set(error)) else {
                return self.leave.leave();
            };
            let handle = || call.shard().map(|shard| handler(shard, &call.offered));
            if let Ok(Some((status, body))) = catch_unwind(AssertUnwindSafe(handle)) {
                // The caller of an answer that is too long gets `unknown`.
                drop(call.answer(status, body));
            }
        }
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

fn work_on(shard: &OwnedShard, work: &Work<'_>) {
    let panic = catch_unwind(AssertUnwindSafe(|| work(shard))).err();
    if let Some(panic) = panic.filter(|_| !shard.should_stop()) {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied());
        shard.fail(format_args!("panic: {}", text.unwrap_or("no message")));
    }
}

fn spawn<'scope>(
    scope: &'scope Scope<'scope, '_>,
    name: String,
    run: impl FnOnce() + Send + 'scope,
) -> Result<(), Error> {
    let started = thread::Builder::new().name(name).spawn_scoped(scope, run);
    started.map(drop).map_err(|error| Error::System {
        what: "start the threads of a shard worker",
        error,
    })
}
