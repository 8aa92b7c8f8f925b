//! Converts locks and their updates.

use std::time::Duration;

use muster_client::shapes::{Failure, LockFailure, LockWaiter, LockWaiters};
use muster_swim::{
    LockChange, LockEnding, LockError, LockInfo, LockSuccession, LockUpdate, LostCause, Node,
    PastHolder, Time, WaiterStanding,
};

use super::events::event_about;
use super::{Details, Event, Lock, LockHolder, LockLine, PastLock, millis, rfc3339, time_ago};
use crate::clock::Clock;

/// Converts an update for a lock's holder or waiter. Returns `None` for an update to watchers.
pub(crate) fn lock_line(news: &LockUpdate, clock: &Clock) -> Option<LockLine> {
    let line = |state: &'static str| LockLine {
        state: state.into(),
        ..LockLine::default()
    };
    let line = match news {
        LockUpdate::Waits { ahead, holder, .. } => LockLine {
            ahead: ahead.map(|ahead| ahead as u64),
            holder: holder.as_ref().map(ToString::to_string),
            ..line("waiting")
        },
        LockUpdate::Held {
            token,
            until,
            lease,
            ..
        } => LockLine {
            token: Some(token.0),
            until: Some(clock.boot_time(*until).as_secs_f64()),
            lease_ms: u64::try_from(lease.as_millis()).ok(),
            ..line("held")
        },
        LockUpdate::Lost { cause, .. } => LockLine {
            reason: Some(cause.as_str().into()),
            detail: Some(lost_detail(*cause).to_owned()),
            ..line("lost")
        },
        LockUpdate::Refused { error, .. } => {
            let mut line = LockLine {
                reason: Some(reason(error).into()),
                detail: Some(error.to_string()),
                ..line("refused")
            };
            if let LockError::Held { holder, .. } = error {
                line.holder = Some(holder.to_string());
            }
            line
        }
        LockUpdate::Changed(_) => return None,
    };
    Some(line)
}

/// The `detail` for a lost lock.
fn lost_detail(cause: LostCause) -> &'static str {
    match cause {
        LostCause::Freed => "it was released",
        LostCause::Unread => {
            "the client stopped reading its renewals, because it was suspended or busy"
        }
        LostCause::NotRenewed => "no coordinator renewed it in time",
        LostCause::Taken => "it was revoked",
        LostCause::Unknown => "the coordinator no longer has a record of it",
        LostCause::Leaving => "the member is leaving",
    }
}

/// The `reason` for a refused lock.
fn reason(error: &LockError) -> &'static str {
    match error {
        LockError::Held { .. } => "held",
        LockError::Unsure(_) => "unsure",
        LockError::TooManyLocks | LockError::TooManyWait(_) | LockError::Busy => "full",
        LockError::NoCoordinator => "no-coordinator",
        LockError::TooOld(_) => "earlier-release",
        LockError::TooLong(_) => "too-long",
        LockError::Stale(_) => "stale-token",
        LockError::Free(_) => "free",
        LockError::Stopped => "leaving",
    }
}

/// Converts an entry of the lock table.
pub(crate) fn lock(info: &LockInfo, clock: &Clock) -> Lock {
    let ago = time_ago(clock);
    let past = |past: &PastHolder| PastLock {
        member: past.member.to_string(),
        token: past.token.0,
        since: ago(past.ended_ms.saturating_add(past.held_ms)),
        until: ago(past.ended_ms),
        reason: past.cause.as_str().into(),
    };
    let holder = info.holder.as_ref();
    Lock {
        name: info.name.to_string(),
        state: if holder.is_some() { "held" } else { "free" }.into(),
        holder: holder.map(|holder| LockHolder {
            member: holder.member.to_string(),
            instance: holder.instance.0,
            app: holder.app.as_ref().map(ToString::to_string),
        }),
        token: holder.map(|holder| holder.token.0),
        since: holder.map(|holder| ago(holder.held_ms)),
        value: info.value.clone(),
        waiting: info.waiting as u64,
        past: info.past.iter().map(past).collect(),
        known_since: ago(millis(info.known_for)),
        ..Lock::default()
    }
}

/// Converts locks, with their pauses and with what ended their earlier holders.
pub(crate) fn locks(all: &[LockInfo], node: &Node, clock: &Clock) -> Vec<Lock> {
    let now = clock.now();
    let paused = node.locks().paused(now);
    let convert = |info: &LockInfo| {
        let mut lock = lock_with_endings(info, node, clock);
        let found = paused.binary_search_by(|(name, _)| name.cmp(&info.name));
        lock.paused_until = found.ok().map(|at| rfc3339(clock.wall(now + paused[at].1)));
        lock
    };
    all.iter().map(convert).collect()
}

pub(crate) fn lock_waiters(succession: &LockSuccession) -> LockWaiters {
    let mut list = LockWaiters::default();
    list.stop_timeout_ms = succession.stop_timeout.map(millis);
    for found in &succession.waiters {
        let mut waiter = LockWaiter::default();
        waiter.member = found.member.to_string();
        waiter.app = found.app.as_ref().map(ToString::to_string);
        waiter.priority = found.priority.into();
        let explained = explain_standing(&found.standing);
        (waiter.reason, waiter.detail) = explained
            .map(|(reason, detail)| (reason.into(), detail))
            .unzip();
        list.waiters.push(waiter);
    }
    list
}

fn explain_standing(standing: &WaiterStanding) -> Option<(&'static str, String)> {
    Some(match standing {
        WaiterStanding::Chosen => ("chosen", "the lock is passing to it".into()),
        WaiterStanding::Failed(ms) => {
            let ago = humantime::format_duration(Duration::from_secs((ms / 1000).into()));
            (
                "failed",
                format!("yields to the others, because the holder on its member failed {ago} ago"),
            )
        }
        WaiterStanding::Ineligible(why) => (
            "ineligible",
            format!("passed over, because it is not eligible: {why}"),
        ),
        WaiterStanding::Drained => (
            "drained",
            "passed over, because its member is drained".into(),
        ),
        WaiterStanding::Unavailable => (
            "unavailable",
            "passed over, because its member is unreachable or dead".into(),
        ),
        WaiterStanding::Ready | _ => return None,
    })
}

fn lock_with_endings(info: &LockInfo, node: &Node, clock: &Clock) -> Lock {
    let mut lock = lock(info, clock);
    for (past, shown) in info.past.iter().zip(&mut lock.past) {
        let Some(ending) = node.locks().ending(past.token) else {
            continue;
        };
        shown.reason = ending.as_str().into();
        if let LockEnding::Failed(reported) = ending {
            let mut entry = LockFailure::default();
            (entry.token, entry.failure) = (past.token.0, failure(reported));
            lock.failures.push(entry);
        }
    }
    lock
}

pub(super) fn failure(failure: &muster_swim::Failure) -> Failure {
    Failure::new(failure.kind.as_str(), &failure.detail)
}

/// Why a request on a member whose locks are drained does not get its lock.
pub(crate) const DRAINED: &str =
    "this member is drained, so its waiters are passed over; undo that with `muster drain --off`";

pub(crate) const INELIGIBLE: &str = "this request is ineligible, so it is passed over";

/// Adds what only the node's present state says about a request.
pub(crate) fn annotate_lock_line(line: &mut LockLine, news: &LockUpdate, node: &Node, now: Time) {
    let (reason, detail) = match news {
        LockUpdate::Held { lock, .. } if node.locks().is_moving(*lock) => (
            "moving",
            "the lock is being moved; stop the work and release it",
        ),
        LockUpdate::Held { lock, .. } if node.locks().is_paused(*lock, now) => (
            "paused",
            "its failover is paused; keep it even if the work hangs",
        ),
        LockUpdate::Waits { lock, .. } if node.locks().is_ineligible(*lock) => {
            ("ineligible", INELIGIBLE)
        }
        LockUpdate::Waits { ahead: Some(_), .. }
        | LockUpdate::Refused {
            error: LockError::Unsure(_),
            ..
        } if node.locks().is_draining() => ("drained", DRAINED),
        LockUpdate::Waits { .. }
        | LockUpdate::Held { .. }
        | LockUpdate::Lost { .. }
        | LockUpdate::Refused { .. }
        | LockUpdate::Changed(_) => return,
    };
    (line.reason, line.detail) = (Some(reason.into()), Some(detail.to_owned()));
}

/// Builds a `lock-held` or `lock-free` event.
pub(crate) fn lock_event(change: &LockChange, node: &Node, clock: &Clock) -> Event {
    let kind = match change.is_held {
        true => "lock-held",
        false => "lock-free",
    };
    let ending = node
        .locks()
        .ending(change.token)
        .filter(|_| !change.is_held);
    let details = Details {
        cause: ending.map(|ending| ending.as_str().into()),
        note: match ending {
            Some(LockEnding::Failed(failure)) => Some(failure.detail.clone()),
            _ => None,
        },
        lock: Some(change.name.to_string()),
        token: Some(change.token.0),
        ..Details::default()
    };
    event_about(kind, &change.member, details, node, clock)
}
