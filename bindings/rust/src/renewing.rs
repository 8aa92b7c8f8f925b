//! Reads the renewals of a lock or shard request on a thread of its own.

use std::collections::VecDeque;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::error::Error;
use crate::lines::deadline::Deadline;
use crate::lines::progress::Progress;
use crate::lines::resume::Renewal;
use crate::lines::{Line, PendingLines};
use crate::transport::background::{Awaited, Background, Monitor, Stop};
use crate::transport::clock;

/// A request for a lock or shards that is renewed however slowly the program reads its lines. The
/// agent renews a lease only while its lines are read, so a thread reads them ahead, and keeps only
/// the last of consecutive renewals. Dropping it closes the request.
///
/// Most programs need [`Client::acquire`](crate::Client::acquire) or
/// [`Client::worker`](crate::Client::worker) instead.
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
    thread: Background,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// Outlives the thread, so that nothing is released while the holder still stops its work.
    lines: Mutex<PendingLines>,
    state: Monitor<State>,
    deadline: Arc<Deadline>,
}

#[derive(Debug, Default)]
struct State {
    unread: VecDeque<Result<Line<Vec<u8>>, Error>>,
    ends_with_renewal: bool,
    /// Whether the program has read the last line or an error.
    is_over: bool,
    is_agreed: bool,
    is_resuming: bool,
    progress: Option<Progress>,
}

impl Awaited for State {
    fn is_ready(&self) -> bool {
        self.is_over || !self.unread.is_empty()
    }
}

impl RenewingLines {
    /// Starts the thread. Take the request's canceller and shard handle first.
    pub fn start(lines: PendingLines) -> Result<RenewingLines, Error> {
        let shared = Arc::new(Shared {
            deadline: lines.deadline(),
            lines: Mutex::new(lines),
            state: Monitor::new(State::default())?,
        });
        let reader = Arc::clone(&shared);
        let thread = Background::spawn("muster-renew", move |stop| reader.read(stop))?;
        Ok(RenewingLines { shared, thread })
    }

    /// Like [`PendingLines::try_next`]. After an error, it returns [`Line::End`].
    pub fn try_next(&self) -> Result<Option<Line<Vec<u8>>>, Error> {
        self.shared.state.with(|state| {
            let Some(next) = state.unread.pop_front() else {
                return Ok(state.is_over.then_some(Line::End));
            };
            state.is_over = !matches!(next, Ok(Line::Is(_)));
            state.ends_with_renewal &= !state.unread.is_empty();
            next.map(Some)
        })?
    }

    /// The time until the holder must begin to stop its work, according to the latest renewal.
    pub fn lease_left(&self) -> Duration {
        let is_own = self.shared.state.with(|_| ());
        is_own.map_or(Duration::ZERO, |()| self.shared.deadline.left())
    }

    /// Gives up a lock unless this is called again within `limit`. The last line is then `lost`
    /// with the reason `stalled`, and the lease expires. A pause of the whole process counts as at
    /// most half a second. Shards have [their own deadlines](crate::ShardHandle::expect_progress).
    pub fn expect_progress(&self, limit: Duration) {
        let progress = Some(Progress::within(limit));
        self.shared.state.update(|state| state.progress = progress);
    }

    /// Lets the lease expire, while the request stays open. Call it when the work is told to stop
    /// because of a loss, or work that hangs could keep the lease forever.
    pub fn stop_renewing(&self) {
        self.thread.stop();
    }

    /// See [`PendingLines::is_agreed`].
    pub fn is_agreed(&self) -> bool {
        matches!(self.shared.state.with(|state| state.is_agreed), Ok(true))
    }

    /// See [`PendingLines::is_resuming`].
    pub fn is_resuming(&self) -> bool {
        matches!(self.shared.state.with(|state| state.is_resuming), Ok(true))
    }
}

impl AsFd for RenewingLines {
    /// Readable when [`try_next`](RenewingLines::try_next) has something to return.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.shared.state.as_fd()
    }
}

impl Drop for RenewingLines {
    fn drop(&mut self) {
        self.stop_renewing();
    }
}

impl Shared {
    fn read(&self, stop: &Stop) {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        let _reading = self.deadline.start_reading();
        loop {
            let next = lines.try_next().transpose();
            let is_idle = next.is_none();
            let is_last = !matches!(next, None | Some(Ok(Line::Is(_))));
            self.record(next, &lines);
            if is_last || self.give_up_if_stalled(&lines, stop) {
                return;
            }
            if is_idle && let Err(error) = stop.sleep(&[lines.as_fd()], Duration::MAX) {
                return self.record((!stop.is_set()).then_some(Err(error)), &lines);
            }
        }
    }

    fn give_up_if_stalled(&self, lines: &PendingLines, stop: &Stop) -> bool {
        let overdue = (self.state).with(|state| state.progress.as_mut()?.check(clock::now()));
        let Some(failure) = overdue
            .ok()
            .flatten()
            .filter(|of| lines.report_stall(of, stop))
        else {
            return false;
        };
        let lost = serde_json::json!({"state": "lost", "reason": failure.reason, "detail": failure.detail});
        self.record(Some(Ok(Line::Is(lost.to_string().into_bytes()))), lines);
        self.record(Some(Ok(Line::End)), lines);
        self.deadline.set(None);
        true
    }

    fn record(&self, next: Option<Result<Line<Vec<u8>>, Error>>, lines: &PendingLines) {
        let is_renewal =
            matches!(&next, Some(Ok(Line::Is(line))) if Renewal::of(line).only_renews());
        self.state.update(|state| {
            state.is_agreed = lines.is_agreed();
            state.is_resuming = lines.is_resuming();
            let Some(next) = next else {
                return;
            };
            if std::mem::replace(&mut state.ends_with_renewal, is_renewal) && is_renewal {
                state.unread.pop_back();
            }
            state.unread.push_back(next);
        });
    }
}
