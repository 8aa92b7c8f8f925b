//! The thread that keeps a worker in its group.
//!
//! It never waits for work while it has a lease. When a membership ends, its request stays open
//! until all work has ended or counts as hung.

use std::collections::BTreeMap;
use std::mem::take;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use super::backoff::{Restarts, next_delay};
use super::owned::Grant;
use super::worker::{Item, LeaveHandle, State};
use super::{ShardHandle, ShardLines, UNSUPPORTED, WantedShards};
use crate::client::Client;
use crate::error::Error;
use crate::http::Request;
use crate::lines::LinesRequest;
use crate::lines::loss::{LossReason, refusal};
use crate::shapes::ShardLine;
use crate::transport::background::{Monitor, Stop};
use crate::transport::clock;
use crate::transport::waiting::{Pollable, Wakeup, finish_unless};

/// The agent's default for the release timeout.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest delay before the group is joined again.
const MAX_JOIN_DELAY: Duration = Duration::from_secs(2);

/// Updates are dropped while the program has this many items to read.
const UNREAD_ITEMS: usize = 16_384;

/// The time from a `joined` line until the last work has ended. Its grants share it.
#[derive(Debug)]
pub(super) struct Membership {
    pub(super) handle: ShardHandle,
    pub(super) restarts: Arc<Restarts>,
    pub(super) progress_timeout: Option<Duration>,
    /// The request once it is no longer read. Closing it releases all shards.
    unread: Mutex<Option<ShardLines>>,
    ended: Wakeup,
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.ended.set();
    }
}

pub(super) struct Joiner {
    client: Client,
    request: Request<'static>,
    release_timeout: Duration,
    progress_timeout: Option<Duration>,
    restarts: Arc<Restarts>,
    state: Arc<Monitor<State>>,
    leave: LeaveHandle,
    /// The grants that were not asked to stop.
    active: BTreeMap<u32, Weak<Grant>>,
    /// The grants whose work may start at that time.
    unstarted: Vec<(Instant, Arc<Grant>)>,
    /// When the lease expires.
    until: f64,
}

impl Joiner {
    pub(super) fn new(
        client: &Client,
        wanted: &WantedShards<'_>,
        state: &Arc<Monitor<State>>,
        leave: &LeaveHandle,
    ) -> Joiner {
        Joiner {
            client: client.clone(),
            request: wanted.request(),
            release_timeout: wanted.release_timeout.unwrap_or(RELEASE_TIMEOUT),
            progress_timeout: wanted.progress_timeout,
            restarts: Arc::default(),
            state: Arc::clone(state),
            leave: leave.clone(),
            active: BTreeMap::new(),
            unstarted: Vec::new(),
            until: 0.0,
        }
    }

    pub(super) fn run(mut self, stop: &Stop) {
        let failure = self.join_until_left(stop).err();
        let failure = failure.map(|error| error.of_own_request(self.client.socket()));
        (self.state).update(|state| (state.failure, state.is_over) = (failure, true));
    }

    fn join_until_left(&mut self, stop: &Stop) -> Result<(), Error> {
        let (mut delay, mut has_joined) = (Duration::ZERO, false);
        while !self.leave.is_requested() {
            let begun = Instant::now();
            let mut opening = LinesRequest::new(self.client.socket(), &self.request, UNSUPPORTED);
            let joined = finish_unless(&mut opening, self.client.timeout(), Some(stop.as_fd()));
            drop(opening);
            has_joined |= joined.is_ok();
            match joined.and_then(|lines| self.serve(ShardLines::new(lines), stop)) {
                Err(error) if error.is_retried(has_joined) => self.report(Err(error)),
                ended => ended?,
            }
            delay = next_delay(delay, begun.elapsed()).min(MAX_JOIN_DELAY);
            self.sleep_until(|| self.leave.is_requested(), delay, stop)?;
        }
        Ok(())
    }

    /// Serves one membership.
    fn serve(&mut self, mut lines: ShardLines, stop: &Stop) -> Result<(), Error> {
        let membership = Arc::new(Membership {
            handle: lines.handle(),
            restarts: Arc::clone(&self.restarts),
            progress_timeout: self.progress_timeout,
            unread: Mutex::default(),
            ended: self.leave.wakeup.clone(),
        });
        let request = &lines.lines.stream.lines;
        let (reading, canceller) = (request.deadline().start_reading(), request.canceller());
        let ended = self.read(&mut lines, &membership, stop);
        self.stop_all(&match ended {
            Err(_) if !stop.is_set() => LossReason::AgentGone,
            Ok(()) | Err(_) => LossReason::Leaving,
        });
        drop(reading);
        let inboxes = self.state.with(|state| {
            (state.session, state.grants) = Default::default();
            take(&mut state.inboxes)
        })?;
        *(membership.unread.lock()).unwrap_or_else(PoisonError::into_inner) = Some(lines);
        let work = Arc::downgrade(&membership);
        drop(membership);
        // Work that outlasts this hangs, and must not keep the worker from joining again.
        let lease = Duration::try_from_secs_f64(self.until - clock::now()).unwrap_or_default();
        let limit = lease.saturating_add(self.release_timeout);
        let waited = self.sleep_until(|| work.strong_count() == 0, limit, stop);
        inboxes.iter().for_each(|inbox| inbox.cancel());
        waited.map(|()| canceller.cancel()).and(ended)
    }

    fn read(
        &mut self,
        lines: &mut ShardLines,
        membership: &Arc<Membership>,
        stop: &Stop,
    ) -> Result<(), Error> {
        let (handle, mut is_leaving, mut idle_since) = (&membership.handle, false, None);
        loop {
            self.leave.wakeup.take();
            if self.leave.is_requested() && !std::mem::replace(&mut is_leaving, true) {
                handle.leave();
            }
            while let Some(line) = lines.lines.advance()? {
                match line {
                    Some(line) => self.apply(line, membership)?,
                    None => return Ok(()),
                }
            }
            if is_leaving {
                self.stop_all(&LossReason::Leaving);
            }
            let mut timeout = self.start_due();
            // Without shards there is no lease that would limit the wait for the `left` line.
            if is_leaving && handle.owned().is_empty() {
                let waited = idle_since.get_or_insert_with(Instant::now).elapsed();
                timeout = self.client.timeout().saturating_sub(waited);
                if timeout.is_zero() {
                    return Ok(());
                }
            }
            stop.sleep(&[lines.as_fd(), self.leave.wakeup.as_fd()], timeout)?;
        }
    }

    fn apply(&mut self, line: ShardLine, membership: &Arc<Membership>) -> Result<(), Error> {
        self.until = line.until.unwrap_or(self.until);
        let (code, mut refused) = (line.reason.as_deref().unwrap_or_default(), None);
        match &*line.state {
            "renewed" => return Ok(()),
            "joined" => self.state.update(|state| {
                (state.session, state.name) = (line.session.clone(), line.worker.clone());
            }),
            "acquired" => {
                for &shard in &line.shards {
                    self.acquire(Grant::new(shard, membership));
                }
            }
            "revoke" => {
                let reason = match code {
                    "" if self.leave.is_requested() => LossReason::Leaving,
                    "" => LossReason::Moved,
                    code => LossReason::of(code),
                };
                let revoked = line.shards.iter().map(|of| self.active.remove(&of.shard));
                let revoked: Vec<_> = revoked.flatten().collect();
                self.stop(revoked, &reason);
            }
            "lost" => self.stop_all(&LossReason::of(code)),
            "refused" => {
                self.stop_all(&LossReason::of(code));
                let detail = line.detail.as_deref().unwrap_or_default();
                refused = Some(refusal(code, detail, "shards-full"));
            }
            _ => {}
        }
        self.report(Ok(line));
        refused.filter(|of| !of.is_transient()).map_or(Ok(()), Err)
    }

    fn acquire(&mut self, grant: Arc<Grant>) {
        let (number, known) = (grant.shard.shard, Arc::downgrade(&grant));
        self.active.insert(number, known.clone());
        (self.state).update(|state| _ = state.grants.insert(number, known));
        let start = self.restarts.start_of(number).unwrap_or_else(Instant::now);
        self.unstarted.push((start, grant));
    }

    /// Passes on the shards whose work may start, and returns the time until the next one may.
    fn start_due(&mut self) -> Duration {
        let now = Instant::now();
        let due = self.unstarted.extract_if(.., |(at, _)| *at <= now);
        let due = due.map(|(_, grant)| Item::Start(grant));
        self.state.update(|state| state.items.extend(due));
        let delays = self.unstarted.iter().map(|(at, _)| *at - now);
        delays.min().unwrap_or(Duration::MAX)
    }

    fn stop_all(&mut self, reason: &LossReason) {
        let all = take(&mut self.active).into_values().collect();
        self.stop(all, reason);
    }

    /// Asks running work to stop, and releases the shards that the program has not seen.
    fn stop(&mut self, grants: Vec<Weak<Grant>>, reason: &LossReason) {
        for grant in grants.iter().filter_map(Weak::upgrade) {
            grant.stop(reason.clone());
        }
        self.unstarted.retain(|(_, grant)| !grant.is_stopped());
        self.state.update(|state| {
            state.items.extend(grants.into_iter().map(Item::Stop));
            state.items.retain(|item| match item {
                Item::Start(grant) => !grant.is_stopped(),
                Item::Stop(grant) => grant.strong_count() > 0,
                Item::Update(_) => true,
            });
        });
    }

    fn report(&self, update: Result<ShardLine, Error>) {
        self.state.update(|state| {
            if state.items.len() < UNREAD_ITEMS {
                state.items.push_back(Item::Update(Box::new(update)));
            }
        });
    }

    /// Waits up to `limit` for a condition whose change sets the wakeup.
    fn sleep_until(
        &self,
        is_met: impl Fn() -> bool,
        limit: Duration,
        stop: &Stop,
    ) -> Result<(), Error> {
        let begun = Instant::now();
        while let Some(left) = limit.checked_sub(begun.elapsed()).filter(|_| !is_met()) {
            stop.sleep(&[self.leave.wakeup.as_fd()], left)?;
            self.leave.wakeup.take();
        }
        Ok(())
    }
}
