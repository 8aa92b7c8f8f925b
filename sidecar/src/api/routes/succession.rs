//! Routes that decide who holds a lock next: failures, moves and pauses, and the list of waiters.

use std::time::Duration;

use hyper::{HeaderMap, Response, StatusCode};
use muster_client::shapes::Failover;
use muster_swim::{
    Deferral, LockError, LockInfo, LockOperation, LockSteering, Name, Token, limits,
};
use serde::{Deserialize, Deserializer};

use super::handler::{Handler, RequestBody, Result, empty, json};
use super::leases::failure;
use crate::agent::CommandError;
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::query::{name, values};
use crate::shapes;

/// The time that a holder gets to release a lock that is moved, unless it needs longer.
const MOVE_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest such time.
const LONGEST_STOP: Duration = Duration::from_secs(3600);

/// The default length of a pause.
const PAUSE: Duration = Duration::from_secs(3600);

/// The size limit of a failure. Its detail can be a whole stack trace, which is then shortened.
const FAILURE_BYTES: usize = 256 * 1024;

const FAILURE_EXAMPLE: &str = r#"{"reason":"error","detail":"no database"}"#;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MoveParameters {
    #[serde(deserialize_with = "values::name")]
    to: Option<Name>,
    #[serde(deserialize_with = "stop_timeout")]
    timeout: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FailoverParameters {
    #[serde(deserialize_with = "values::token")]
    pub(super) token: Token,
    /// How long the failure has lasted.
    #[serde(default, deserialize_with = "lasted")]
    lasted: Option<Duration>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PauseParameters {
    #[serde(rename = "for", deserialize_with = "pause")]
    length: Option<Duration>,
}

impl PauseParameters {
    pub(super) fn length(&self) -> Duration {
        self.length.unwrap_or(PAUSE)
    }
}

impl Handler {
    /// Records why the holder is about to release its lock.
    pub(super) async fn fail_lock<B: RequestBody>(
        &self,
        of: &str,
        token: Token,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let name = name("lock name", of)?;
        let failure = failure(
            &self
                .document(headers, body, FAILURE_BYTES, FAILURE_EXAMPLE)
                .await?,
        )?;
        self.features.locks.record_failed_holder(token, &failure);
        let fail = LockOperation::Fail {
            name,
            token,
            failure,
        };
        self.features.locks.operate(fail).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Begins to move a lock to one of its waiters.
    pub(super) async fn move_lock(
        &self,
        caller: &Caller,
        of: &str,
        parameters: MoveParameters,
    ) -> Result<Response<ResponseBody>> {
        let of = name("lock name", of)?;
        let MoveParameters { to, timeout } = parameters;
        let list = async || self.list_locks(Some(of.clone())).await;
        let token_of = |locks: &[LockInfo]| Some(locks.first()?.holder.as_ref()?.token);
        let before = list().await?;
        let token =
            token_of(&before).ok_or_else(|| CommandError::Lock(LockError::Free(of.clone())))?;
        let timeout = match timeout {
            Some(timeout) => timeout,
            None => {
                let own = self
                    .features
                    .locks
                    .succession(of.clone())
                    .await?
                    .stop_timeout;
                MOVE_TIMEOUT.max(own.unwrap_or_default())
            }
        };
        let steering = LockSteering::Move {
            token,
            to: to.clone(),
            timeout,
        };
        match self.steer_lock(caller, of.clone(), steering).await {
            Ok(()) => json(
                StatusCode::ACCEPTED,
                &shapes::lock(&before[0], self.handle.clock()),
            ),
            Err(CommandError::Lock(LockError::Stale(_)))
                if token_of(&list().await?) == Some(token) =>
            {
                let place = to.map_or(String::new(), |to| format!(" on {to}"));
                let detail = format!(
                    "lock {of:?} has no waiter{place} that could take it, so it was not moved; \
                     start a standby, or see `muster explain --lock` for why one is passed over"
                );
                Err(ApiError::new(Kind::NoWaiter, detail))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Records the failure, unless the holder should keep its lock.
    pub(super) async fn propose_failover<B: RequestBody>(
        &self,
        of: &str,
        parameters: FailoverParameters,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let name = name("lock name", of)?;
        let (token, lasted) = (parameters.token, parameters.lasted.unwrap_or_default());
        let failure = failure(
            &self
                .document(headers, body, FAILURE_BYTES, FAILURE_EXAMPLE)
                .await?,
        )?;
        let propose = LockOperation::ProposeFailover {
            name,
            token,
            failure,
            lasted,
        };
        let mut failover = Failover::default();
        if let Some(deferral) = self.features.locks.operate(propose).await?.into_deferral() {
            let (why, left_ms) = match deferral {
                Deferral::Paused { left_ms } => ("paused", left_ms),
                Deferral::BackingOff { left_ms } => ("backing-off", left_ms),
            };
            (failover.deferred, failover.left_ms) = (Some(why.into()), Some(left_ms.into()));
        }
        json(StatusCode::OK, &failover)
    }

    /// Pauses a lock's failover for `time`. Zero resumes it.
    pub(super) async fn pause_lock(
        &self,
        caller: &Caller,
        of: &str,
        time: Duration,
    ) -> Result<Response<ResponseBody>> {
        let lock = name("lock name", of)?;
        match self
            .steer_lock(caller, lock, LockSteering::Pause(time))
            .await
        {
            Ok(()) => self.show_lock(of).await,
            Err(CommandError::Lock(LockError::Free(lock))) => Err(ApiError::new(
                Kind::LockFree,
                format!(
                    "lock {lock:?} is neither held, awaited nor paused; `muster locks` lists the names"
                ),
            )),
            Err(CommandError::Lock(LockError::TooManyLocks)) => Err(ApiError::new(
                Kind::LocksFull,
                format!(
                    "{} locks are already paused: resume some first",
                    limits::PAUSED_LOCKS
                ),
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// Pauses, moves or revokes a lock in the caller's name.
    pub(super) async fn steer_lock(
        &self,
        caller: &Caller,
        lock: Name,
        steering: LockSteering,
    ) -> std::result::Result<(), CommandError> {
        let user = self.user_of(caller).await;
        let steer = LockOperation::Steer {
            name: lock,
            steering,
            user,
        };
        self.features.locks.operate(steer).await.map(drop)
    }

    pub(super) async fn lock_waiters(&self, of: &str) -> Result<Response<ResponseBody>> {
        let succession = self
            .features
            .locks
            .succession(name("lock name", of)?)
            .await?;
        json(StatusCode::OK, &shapes::lock_waiters(&succession))
    }
}

/// The time that a holder gets to release its lock.
pub(super) fn stop_timeout<'de, D: Deserializer<'de>>(
    given: D,
) -> Result<Option<Duration>, D::Error> {
    values::duration_in(given, Duration::ZERO..=LONGEST_STOP)
}

fn lasted<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Duration>, D::Error> {
    values::duration_in(given, Duration::ZERO..=limits::LOCK_PAUSE)
}

fn pause<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Duration>, D::Error> {
    values::duration_in(given, Duration::from_secs(1)..=limits::LOCK_PAUSE)
}
