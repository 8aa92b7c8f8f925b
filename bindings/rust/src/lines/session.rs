//! A worker's state across the connections of its request: the shards that it owns, and the release
//! and leave requests that the agent has not confirmed.
//!
//! There is no background thread. A [`ShardHandle`] records a request and wakes the reader of the
//! stream, which sends it. A resume therefore never lists a shard whose release may have been sent.

use std::collections::BTreeMap;
use std::io;
use std::mem::take;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::event::epoll::{self, EventData, EventFlags};

use crate::error::Error;
use crate::http::Request;
use crate::http::uri::query;
use crate::lines::deadline::Deadline;
use crate::lines::progress::Progress;
use crate::operations::JSON;
use crate::shapes::{FailedShard, FailedShards, Failure, ShardLine, ShardToken, ShardTokens};
use crate::transport::clock;
use crate::transport::pending::Pending;
use crate::transport::waiting::Wakeup;
use crate::transport::waiting::system;

/// The delay before a failed release or leave request is repeated, in seconds.
const RETRY_SECONDS: f64 = 0.05;

/// The most failures in one request.
const FAILURES: usize = 256;

/// Releases a worker's shards or leaves its group, from any thread or task. No method blocks: the
/// requests are sent while the worker's lines are read, and repeated if the agent restarts. In a
/// forked child, it does nothing. See [`ShardLines`](crate::ShardLines) for an example.
#[derive(Clone, Debug)]
pub struct ShardHandle {
    state: Arc<Mutex<State>>,
    deadline: Arc<Deadline>,
    wakeup: Wakeup,
}

#[derive(Debug, Default)]
struct State {
    session: Option<String>,
    owned: BTreeMap<u32, Owned>,
    /// Shards that are no longer in `owned`, and whose release is still to be sent.
    released: Vec<ShardToken>,
    /// The same for shards whose work has failed.
    failed: Vec<FailedShard>,
    is_leaving: bool,
}

#[derive(Debug, Default)]
struct Owned {
    token: u64,
    is_revoked: bool,
    progress: Option<Progress>,
    /// Set once it has missed that deadline, with the time at which it is released in any case.
    stall: Option<(Failure, f64)>,
}

impl ShardHandle {
    /// Reports that the work on these shards has stopped. Shards that the worker does not own with
    /// that token are ignored. A shard that was not revoked is granted again, with a new token.
    pub fn release(&self, shards: &[ShardToken]) {
        self.update(|state| {
            for shard in shards {
                state.release(*shard, None);
            }
        });
    }

    /// Like [`release`](ShardHandle::release), for a shard whose work has failed. One that keeps
    /// failing goes to another worker.
    pub fn fail(&self, shard: ShardToken, failure: Failure) {
        self.update(|state| state.release(shard, Some(failure)));
    }

    /// Revokes the shard unless this is called again within `limit`. Its `revoke` line then has the
    /// reason `stalled`. The shard counts as failed, and is released after the termination grace
    /// even if its work still runs. A pause of the whole process counts as at most half a second.
    pub fn expect_progress(&self, shard: ShardToken, limit: Duration) {
        let progress = Some(Progress::within(limit));
        self.read(|state| state.find(&shard).map(|owned| owned.progress = progress));
    }

    /// Starts to leave the group. All shards are revoked, and a `left` line follows the last
    /// release.
    pub fn leave(&self) {
        self.update(|state| state.is_leaving = true);
    }

    /// The shards that were acquired and not yet released, as of the last line that was read. It is
    /// empty after the last line.
    pub fn owned(&self) -> Vec<ShardToken> {
        self.read(|state| state.tokens()).unwrap_or_default()
    }

    /// The session for [`Client::shard_inbox`](crate::Client::shard_inbox), once the `joined` line
    /// was read.
    pub fn session(&self) -> Option<String> {
        self.read(|state| state.session.clone())?
    }

    /// Whether work on this shard may continue: the worker owns it with this token, it is not
    /// revoked, and more than the grace period is left by the clock.
    pub fn is_active(&self, shard: ShardToken) -> bool {
        let is_active = |state: &mut State| state.find(&shard).is_some_and(|is| !is.is_revoked);
        self.has_lease() && self.read(is_active).unwrap_or_default()
    }

    /// The token with which the worker owns this shard, if it does.
    pub fn token(&self, shard: u32) -> Option<u64> {
        self.read(|state| Some(state.owned.get(&shard)?.token))?
    }

    pub(crate) fn has_lease(&self) -> bool {
        !self.is_inherited() && !self.deadline.left().is_zero()
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.wakeup.is_inherited()
    }

    fn read<T>(&self, get: impl FnOnce(&mut State) -> T) -> Option<T> {
        (!self.wakeup.is_inherited()).then(|| get(&mut self.state()))
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        if !self.wakeup.is_inherited() {
            change(&mut self.state());
            self.wakeup.set();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn find(&mut self, shard: &ShardToken) -> Option<&mut Owned> {
        let owned = self.owned.get_mut(&shard.shard);
        owned.filter(|owned| owned.token == shard.token)
    }

    fn release(&mut self, shard: ShardToken, failure: Option<Failure>) {
        let Some(stall) = self.find(&shard).map(|owned| owned.stall.take()) else {
            return;
        };
        self.owned.remove(&shard.shard);
        match stall.map(|(failure, _)| failure).or(failure) {
            Some(failure) => self.failed.push(FailedShard { shard, failure }),
            None => self.released.push(shard),
        }
    }

    fn tokens(&self) -> Vec<ShardToken> {
        let owned = self.owned.iter();
        owned
            .map(|(&shard, &Owned { token, .. })| ShardToken { shard, token })
            .collect()
    }
}

/// Whether no line follows this one.
pub(crate) fn is_final(line: &ShardLine) -> bool {
    ["lost", "refused", "left"].contains(&&*line.state)
}

/// The purpose of a request to the agent.
#[derive(Debug)]
enum Purpose {
    Leave,
    Release(Vec<ShardToken>),
    /// It is repeated as a plain release, as after a resume.
    Fail(Vec<ShardToken>),
    /// The release of the shards in `Session::omitted`.
    RepeatRelease,
}

/// The reader's side of a [`ShardHandle`].
#[derive(Debug)]
pub(crate) struct Session {
    handle: ShardHandle,
    /// The path of the group.
    path: String,
    in_flight: Option<(Purpose, Pending)>,
    pub(super) retry_at: Option<f64>,
    /// Unconfirmed releases that a resume has omitted. The agent may reject them as already done,
    /// and it rejects a request as a whole, so they are not batched with later ones.
    omitted: Vec<ShardToken>,
    is_leave_confirmed: bool,
    is_over: bool,
}

impl Session {
    /// Adds its descriptor to `epoll`.
    pub(crate) fn new(
        path: &str,
        epoll: BorrowedFd<'_>,
        deadline: &Arc<Deadline>,
    ) -> io::Result<Session> {
        let wakeup = Wakeup::new()?;
        epoll::add(epoll, &wakeup, EventData::new_u64(0), EventFlags::IN)?;
        Ok(Session {
            handle: ShardHandle {
                state: Arc::default(),
                deadline: Arc::clone(deadline),
                wakeup,
            },
            path: path.to_owned(),
            in_flight: None,
            retry_at: None,
            omitted: Vec::new(),
            is_leave_confirmed: false,
            is_over: false,
        })
    }

    pub(crate) fn handle(&self) -> ShardHandle {
        self.handle.clone()
    }

    pub(crate) fn owns_shards(&self) -> bool {
        !self.handle.state().owned.is_empty()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Records that the worker has lost its shards, or has left.
    pub(crate) fn end(&mut self) {
        self.is_over = true;
        self.handle.state().owned.clear();
    }

    /// Applies a line, and removes the shards from it that an earlier line has already reported.
    /// Returns `None` if nothing is left to report.
    pub(crate) fn filter(&mut self, bytes: Vec<u8>) -> Option<Vec<u8>> {
        let Ok(mut line) = serde_json::from_slice::<ShardLine>(&bytes) else {
            return Some(bytes);
        };
        let count = line.shards.len();
        self.apply(&mut line);
        if line.shards.len() == count {
            return Some(bytes);
        }
        if line.shards.is_empty() {
            if line.state == "revoke" {
                return None;
            }
            line.state = "renewed".into();
        }
        serde_json::to_vec(&line).ok()
    }

    fn apply(&mut self, line: &mut ShardLine) {
        if is_final(line) {
            return self.end();
        }
        let mut state = self.handle.state();
        match &*line.state {
            "joined" => state.session.clone_from(&line.session),
            "acquired" => line.shards.retain(|shard| {
                let is_known = state.find(shard).is_some()
                    || state.released.contains(shard)
                    || state.failed.iter().any(|failed| failed.shard == *shard)
                    || self.omitted.contains(shard);
                if !is_known {
                    let owned = Owned {
                        token: shard.token,
                        ..Owned::default()
                    };
                    state.owned.insert(shard.shard, owned);
                }
                !is_known
            }),
            "revoke" => line.shards.retain(|shard| {
                let owned = state.find(shard);
                owned.is_some_and(|owned| !std::mem::replace(&mut owned.is_revoked, true))
            }),
            _ => {}
        }
    }

    /// Returns a `revoke` line for a shard that has just missed its deadline for progress, and
    /// releases those that missed it `grace` seconds ago.
    pub(crate) fn check_progress(&mut self, now: f64, grace: f64) -> Option<Vec<u8>> {
        let mut state = self.handle.state();
        let (is_leaving, mut hung) = (state.is_leaving, Vec::new());
        for (&shard, owned) in &mut state.owned {
            let shard = ShardToken {
                shard,
                token: owned.token,
            };
            hung.extend(
                owned
                    .stall
                    .as_ref()
                    .filter(|(_, at)| *at <= now)
                    .map(|_| shard),
            );
            let progress = owned
                .progress
                .as_mut()
                .filter(|_| !owned.is_revoked && !is_leaving);
            if let Some(failure) = progress.and_then(|progress| progress.check(now)) {
                let line = ShardLine {
                    state: "revoke".into(),
                    shards: vec![shard],
                    deadline: Some(now + grace),
                    reason: Some(failure.reason.clone()),
                    detail: Some(failure.detail.clone()),
                    ..ShardLine::default()
                };
                (owned.is_revoked, owned.stall) = (true, Some((failure, now + grace)));
                return serde_json::to_vec(&line).ok();
            }
        }
        hung.into_iter()
            .for_each(|shard| state.release(shard, None));
        None
    }

    /// Adds the owned shards to a resume request. Unconfirmed requests are repeated after it.
    pub(crate) fn resume(
        &mut self,
        request: Request<'static>,
        epoll: BorrowedFd<'_>,
    ) -> Request<'static> {
        if let Some(purpose) = self.take_in_flight(epoll) {
            self.retry(purpose);
        }
        self.is_leave_confirmed = false;
        self.retry_at = None;
        let mut state = self.handle.state();
        self.omitted.append(&mut state.released);
        self.omitted
            .extend(state.failed.drain(..).map(|of| of.shard));
        with_shards(request, state.tokens())
    }

    /// Reads the response to the request in flight, and sends the next one if `may_send`.
    pub(crate) fn send_requests(
        &mut self,
        socket: &Path,
        epoll: BorrowedFd<'_>,
        may_send: bool,
    ) -> Result<(), Error> {
        self.handle.wakeup.take();
        loop {
            if let Some((_, pending)) = &mut self.in_flight {
                let Some(response) = pending.take().transpose() else {
                    let mut flags = EventFlags::IN;
                    flags.set(EventFlags::OUT, pending.is_sending());
                    let watched = epoll::modify(epoll, &*pending, EventData::new_u64(0), flags);
                    return watched.map_err(system);
                };
                if let Some(purpose) = self.take_in_flight(epoll) {
                    self.complete(purpose, response.map(drop))?;
                }
            }
            self.retry_at = self.retry_at.filter(|at| clock::now() < *at);
            if !may_send || self.retry_at.is_some() {
                return Ok(());
            }
            let Some((purpose, request)) = self.next_request() else {
                return Ok(());
            };
            match Pending::begin(socket, &request) {
                Ok(Some(pending)) => {
                    let added = epoll::add(epoll, &pending, EventData::new_u64(0), EventFlags::IN);
                    self.in_flight = Some((purpose, pending));
                    added.map_err(system)?;
                }
                Ok(None) | Err(_) => self.retry(purpose),
            }
        }
    }

    /// A leave goes first, so that released shards are not granted to this worker again.
    fn next_request(&self) -> Option<(Purpose, Request<'static>)> {
        let mut state = self.handle.state();
        let session = query(&[("session", state.session.as_deref()?)]);
        let post = |action| Request::new("POST", format!("{}/{action}?{session}", self.path));
        if state.is_leaving && !self.is_leave_confirmed {
            return Some((Purpose::Leave, post("leave")));
        }
        if !self.omitted.is_empty() {
            let request = with_shards(post("release"), self.omitted.clone());
            return Some((Purpose::RepeatRelease, request));
        }
        if !state.failed.is_empty() {
            let count = state.failed.len().min(FAILURES);
            let shards: Vec<FailedShard> = state.failed.drain(..count).collect();
            let purpose = Purpose::Fail(shards.iter().map(|of| of.shard).collect());
            let body = serde_json::to_vec(&FailedShards { shards }).expect("it has no map");
            return Some((purpose, post("fail").with_body(JSON, body)));
        }
        let shards = Some(take(&mut state.released)).filter(|shards| !shards.is_empty())?;
        let request = with_shards(post("release"), shards.clone());
        Some((Purpose::Release(shards), request))
    }

    fn take_in_flight(&mut self, epoll: BorrowedFd<'_>) -> Option<Purpose> {
        let (purpose, pending) = self.in_flight.take()?;
        // Closing does not deregister it while a child that is being spawned has a duplicate.
        let _ = epoll::delete(epoll, &pending);
        Some(purpose)
    }

    fn complete(&mut self, purpose: Purpose, response: Result<(), Error>) -> Result<(), Error> {
        let is_done = match response {
            Ok(()) => true,
            Err(Error::Refused(problem)) if problem.status == 400 => {
                return Err(Error::Refused(problem));
            }
            // With 409, the worker no longer owns the shards.
            Err(error) => matches!(error, Error::Refused(problem) if problem.status == 409),
        };
        match purpose {
            purpose if !is_done => self.retry(purpose),
            Purpose::Leave => self.is_leave_confirmed = true,
            Purpose::RepeatRelease => self.omitted.clear(),
            Purpose::Release(_) | Purpose::Fail(_) => {}
        }
        Ok(())
    }

    fn retry(&mut self, purpose: Purpose) {
        self.retry_at = Some(clock::now() + RETRY_SECONDS);
        if let Purpose::Release(shards) | Purpose::Fail(shards) = purpose {
            self.handle.state().released.extend(shards);
        }
    }
}

fn with_shards(request: Request<'static>, shards: Vec<ShardToken>) -> Request<'static> {
    let body = serde_json::to_vec(&ShardTokens { shards }).expect("it has no map");
    request.with_body(JSON, body)
}
