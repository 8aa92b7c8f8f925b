//! Locks that survive a restart of their holder's agent (design: Locks).
//!
//! The restarted agent remembers nothing, so the holder keeps what is needed: a [`LockSecret`]. The
//! coordinator knows a resumable lock under a random request number, which it shows to nobody, and
//! lets a new process of the same member take over the lease if that presents the same number.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::message::Value;
use super::request::{Hold, LocalRequest, Stage};
use super::{LockError, LockId, Locks, LostCause, NewLock, Timer, Token};
use crate::base::Time;
use crate::features::leases::{LeaseContext, format_secret, parse_secret};
use crate::members::Name;

/// Set in the request number of a resumable lock. Other request numbers are easy to guess.
pub(super) const RESUMABLE: u64 = 1 << 63;

/// What the holder of a lock presents to [resume](crate::Node::resume_lock) it. Its text form is
/// safe in a URL. Unlike the token, it must not be shown to other programs.
///
/// ```
/// use muster_swim::LockSecret;
///
/// assert!("1767225600000001".parse::<LockSecret>().is_err(), "a token is not enough");
/// ```
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSecret {
    request: u64,
    token: Token,
    family: u64,
    member: Name,
    lock: Name,
    /// The published value may have changed, and the coordinator may be the one that restarts.
    value: Value,
}

/// The error for a string that is not a valid [`LockSecret`]; see its example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid lock secret: pass the `secret` of a `held` line")]
pub struct InvalidLockSecret;

impl fmt::Display for LockSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&format_secret(self))
    }
}

impl fmt::Debug for LockSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the secret of {:?}", self.token)
    }
}

impl FromStr for LockSecret {
    type Err = InvalidLockSecret;

    fn from_str(text: &str) -> Result<LockSecret, InvalidLockSecret> {
        parse_secret(text).ok_or(InvalidLockSecret)
    }
}

impl Locks {
    /// The secret of a resumable lock that is held.
    pub(crate) fn secret(&self, id: LockId, member: &Name) -> Option<LockSecret> {
        let wanted = self
            .local
            .wanted
            .get(&id)
            .filter(|wanted| wanted.is_kept())?;
        Some(LockSecret {
            request: wanted.request,
            token: wanted.token()?,
            family: self.local.family?,
            member: member.clone(),
            lock: wanted.name.clone(),
            value: Value(wanted.value.clone()),
        })
    }

    /// A program that held a lock through an earlier process of this member wants to keep it.
    pub(crate) fn resume(
        &mut self,
        new: NewLock,
        secret: LockSecret,
        until: Time,
        cx: &mut LeaseContext<'_>,
    ) -> Result<LockId, LockError> {
        self.check_room(cx)?;
        let is_in_use = |wanted: &LocalRequest| wanted.request == secret.request;
        let is_valid = secret.request & RESUMABLE != 0
            && secret.member == cx.me.name
            && secret.lock == new.name
            && cx.now < until
            && !self.local.wanted.values().any(is_in_use);
        if !is_valid {
            return Err(LockError::Stale(new.name));
        }
        let until = cx.resumed_until(until);
        let hold = Hold {
            token: secret.token,
            since: cx.now,
            until,
            length: Duration::ZERO,
            is_read: true,
            resumes_in: Some(secret.family),
        };
        let wanted = LocalRequest {
            value: secret.value.0,
            stage: Stage::Held(hold),
            ..LocalRequest::new(new, secret.request, true)
        };
        let id = LockId(self.next());
        self.local.wanted.insert(id, wanted);
        self.timers.set(Timer::Lost(id), until);
        self.send_requests(cx);
        Ok(id)
    }

    /// A lock of another cluster cannot be resumed: a lock of the same name may be held here.
    pub(super) fn refuse_foreign(&mut self, cx: &mut LeaseContext<'_>) {
        let is_foreign = |family: u64| cx.family.is_some_and(|ours| ours != family);
        let wanted = self.local.wanted.iter();
        let foreign = wanted.filter(|(_, wanted)| wanted.resumes_in().is_some_and(is_foreign));
        for id in foreign.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.lose(id, Some(LostCause::Unknown), cx);
        }
    }
}
