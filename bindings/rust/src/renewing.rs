//! Reads the renewals of a lock or shard request on a thread of its own.

use std::collections::VecDeque;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use muster_peer::fork::without_signals;
use rustix::event::PollFlags;

use crate::client::Client;
use crate::error::Error;
use crate::lines::progress::Progress;
use crate::lines::resume::Renewal;
use crate::lines::{Line, PendingLines};
use crate::operations::fail_lock_at;
use crate::transport::clock;
use crate::transport::waiting::system;
use crate::transport::waiting::{Wakeup, wait};

/// How long reporting a stall to the agent may take.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// A request for a lock or shards that is renewed however slowly the program reads its lines. The
/// agent renews a lease only while its lines are read, so a thread reads them ahead, and keeps only
/// the last of consecutive renewals. Dropping it closes the request.
///
/// ```no_run
/// use muster_client::{Client, RenewingLines, Request};
///
/// let request = Request::new("POST", "/v1/locks/broker");
/// if let Some(lines) = Client::find(None)?.begin_lines(&request)? {
///     let lines = RenewingLines::start(lines)?;
///     // … once `try_next` has returned the line `held`:
///     while !lines.lease_left().is_zero() {
///         println!("one step of the work");
///     }
///     lines.stop_renewing();
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Debug)]
pub struct RenewingLines {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    /// Outlives the thread, so that nothing is released while the holder still stops its work.
    lines: Mutex<PendingLines>,
    state: Mutex<State>,
    /// Readable while `State::unread` is not empty.
    ready: Wakeup,
    stop: Wakeup,
}

#[derive(Debug, Default)]
struct State {
    unread: VecDeque<Result<Line<Vec<u8>>, Error>>,
    ends_with_renewal: bool,
    /// Whether the program has read the last line or an error.
    is_over: bool,
    stop_at: f64,
    is_agreed: bool,
    is_resuming: bool,
    progress: Option<Progress>,
}

impl RenewingLines {
    /// Starts the thread. Take the request's canceller and shard handle first.
    pub fn start(lines: PendingLines) -> Result<RenewingLines, Error> {
        let shared = Arc::new(Shared {
            lines: Mutex::new(lines),
            state: Mutex::default(),
            ready: Wakeup::new().map_err(system)?,
            stop: Wakeup::new().map_err(system)?,
        });
        let builder = thread::Builder::new().name("muster-renew".to_owned());
        let reader = Arc::clone(&shared);
        let thread = without_signals(|| builder.spawn(move || reader.read()));
        let thread = Some(thread.map_err(system)?);
        Ok(RenewingLines { shared, thread })
    }

    /// Like [`PendingLines::try_next`]. After an error, it returns [`Line::End`].
    pub fn try_next(&self) -> Result<Option<Line<Vec<u8>>>, Error> {
        let mut state = self.state().ok_or_else(Error::inherited)?;
        let Some(next) = state.unread.pop_front() else {
            return Ok(state.is_over.then_some(Line::End));
        };
        state.is_over = !matches!(next, Ok(Line::Is(_)));
        if state.unread.is_empty() && !state.is_over {
            state.ends_with_renewal = false;
            self.shared.ready.take();
        }
        next.map(Some)
    }

    /// The time until the holder must begin to stop its work, according to the latest renewal.
    pub fn lease_left(&self) -> Duration {
        let stop_at = self.state().map_or(0.0, |state| state.stop_at);
        Duration::try_from_secs_f64(stop_at - clock::now()).unwrap_or_default()
    }

    /// Gives up a lock unless this is called again within `limit`. The last line is then `lost`
    /// with the reason `stalled`, and the lease expires. A pause of the whole process counts as at
    /// most half a second. Shards have [their own deadlines](crate::ShardHandle::expect_progress).
    pub fn expect_progress(&self, limit: Duration) {
        if let Some(mut state) = self.state() {
            state.progress = Some(Progress::within(limit));
        }
    }

    /// Lets the lease expire, while the request stays open. Call it when the work is told to stop
    /// because of a loss, or work that hangs could keep the lease forever.
    pub fn stop_renewing(&self) {
        self.shared.stop.set();
    }

    /// See [`PendingLines::is_agreed`].
    pub fn is_agreed(&self) -> bool {
        self.state().is_some_and(|state| state.is_agreed)
    }

    /// See [`PendingLines::is_resuming`].
    pub fn is_resuming(&self) -> bool {
        self.state().is_some_and(|state| state.is_resuming)
    }

    /// `None` in a forked child, where the mutex may be locked forever.
    fn state(&self) -> Option<MutexGuard<'_, State>> {
        (!self.shared.stop.is_inherited()).then(|| self.shared.state())
    }
}

impl AsFd for RenewingLines {
    /// Readable when [`try_next`](RenewingLines::try_next) has something to return.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.shared.ready.as_fd()
    }
}

impl Drop for RenewingLines {
    fn drop(&mut self) {
        self.stop_renewing();
        match self.thread.take() {
            Some(thread) if !self.shared.stop.is_inherited() => drop(thread.join()),
            // The thread does not exist in this process.
            thread => std::mem::forget(thread),
        }
    }
}

impl Shared {
    fn read(&self) {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        while !self.stop.take() {
            let next = lines.try_next().transpose();
            let (is_idle, is_last) = (
                next.is_none(),
                !matches!(next, None | Some(Ok(Line::Is(_)))),
            );
            self.record(next, &lines);
            if is_last || self.give_up_if_stalled(&lines) {
                return;
            }
            let awaited = [lines.as_fd(), self.stop.as_fd()].map(|each| (each, PollFlags::IN));
            if is_idle && let Err(error) = wait(&awaited, Duration::MAX) {
                return self.record(Some(Err(error)), &lines);
            }
        }
    }

    fn give_up_if_stalled(&self, lines: &PendingLines) -> bool {
        let Some((socket, path, token)) = lines.held_lock() else {
            return false;
        };
        let overdue = self
            .state()
            .progress
            .as_mut()
            .and_then(|of| of.check(clock::now()));
        let Some(failure) = overdue else {
            return false;
        };
        // This only explains the loss, and must precede the release. An earlier agent refuses it.
        let client = Client::at(socket).with_timeout(REPORT_TIMEOUT);
        let _ = client.ask(&fail_lock_at(path, token, &failure));
        let lost = serde_json::json!({"state": "lost", "reason": failure.reason, "detail": failure.detail});
        self.record(Some(Ok(Line::Is(lost.to_string().into_bytes()))), lines);
        self.record(Some(Ok(Line::End)), lines);
        self.state().stop_at = 0.0;
        true
    }

    fn record(&self, next: Option<Result<Line<Vec<u8>>, Error>>, lines: &PendingLines) {
        let is_renewal =
            matches!(&next, Some(Ok(Line::Is(line))) if Renewal::of(line).only_renews());
        let mut state = self.state();
        state.stop_at = lines.stop_at();
        state.is_agreed = lines.is_agreed();
        state.is_resuming = lines.is_resuming();
        let Some(next) = next else {
            return;
        };
        if std::mem::replace(&mut state.ends_with_renewal, is_renewal) && is_renewal {
            state.unread.pop_back();
        }
        state.unread.push_back(next);
        self.ready.set();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
