//! Routes for locks.

use std::time::Duration;

use hyper::body::{Body, Bytes};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use muster_swim::{LockAnswer, LockError, LockInfo, LockNews, NewLock, Target, Token, limits};

use super::calls::{lines, name, number};
use super::{Context, Result, empty, json, unknown_parameter};
use crate::agent::{Command, CommandError, LockCommand, Outcome, Resumption, Watching};
use crate::api::client_clock::ClientClock;
use crate::api::listener::ReadCheck;
use crate::api::lock_body::LockBody;
use crate::api::problem::Problem;
use crate::api::stream::ResponseBody;
use crate::shapes;

/// Longer than any lease.
const LONGEST_LEASE_SECONDS: f64 = 86_400.0;

impl Context {
    /// Requests a lock, and streams one line for each change of state. An immediate refusal is
    /// reported as an HTTP error instead.
    pub(super) async fn acquire_lock(
        &self,
        of: &str,
        query: &[(String, String)],
        head: &Parts,
    ) -> Result<Response<ResponseBody>> {
        let read_check = head.extensions.get::<ReadCheck>().cloned();
        let clock = ClientClock::of(&head.headers)?;
        let (mut secret, mut until) = (None, None);
        let mut lock = NewLock {
            name: name("lock name", of)?,
            app: None,
            value: String::new(),
            timeout: None,
        };
        for (key, value) in query {
            match key.as_str() {
                "timeout" => lock.timeout = Some(timeout(value)?),
                "value" => lock.value.clone_from(value),
                "app" => lock.app = Some(name("app", value)?),
                "resume" => secret = Some(value.as_str()),
                "until" => until = Some(value.as_str()),
                _ => return Err(unknown_parameter(key, "timeout, value, app, resume, until")),
            }
        }
        let resumption = match (secret, until) {
            (Some(secret), Some(until)) => Some(self.resumption(secret, until, clock)?),
            (None, None) => will_resume(&head.headers)?.then_some(Resumption::Later),
            (Some(_), None) | (None, Some(_)) => {
                let detail = "to resume a lock, give both `resume` and `until`: the last `secret` \
                              and `until` of its `held` lines";
                return Err(Problem::invalid(detail));
            }
        };
        let locking = match resumption {
            Some(resumption) => self.handle.lock_resumably(lock, resumption).await?,
            None => {
                let command = Command::Locks(LockCommand::Want(lock));
                let Outcome::Locking(locking) = self.command(command).await? else {
                    unreachable!("a lock request returns a guard")
                };
                locking
            }
        };
        let first = match locking.news().recv().await {
            Ok(LockNews::Refused { error, .. }) => return Err(CommandError::Lock(error).into()),
            Ok(first) => first,
            Err(_) => return Err(CommandError::Stopping.into()),
        };
        let (keep_alive, stopping) = (self.keep_alive, self.stopping.clone());
        let body = LockBody::new(
            &self.handle,
            (locking, first),
            (read_check, clock),
            keep_alive,
            stopping,
        );
        let mut response = lines(ResponseBody::Lock(Box::new(body)));
        clock.stamp(response.headers_mut());
        Ok(response)
    }

    fn resumption(&self, secret: &str, until: &str, clock: ClientClock) -> Result<Resumption> {
        let secret = secret.parse();
        let secret = secret.map_err(|error| Problem::invalid(format!("`resume`: {error}")))?;
        let seconds = until.parse().ok().filter(|until: &f64| until.is_finite());
        let Some(seconds) = seconds else {
            return Err(Problem::invalid(format!(
                "`until` must be the number from the last `held` line, not {until:?}"
            )));
        };
        // In this order, a pause between the two readings cannot lengthen the lease.
        let now = self.handle.clock().now();
        let left = (seconds - clock.now()).clamp(0.0, LONGEST_LEASE_SECONDS);
        let until = now + Duration::from_secs_f64(left);
        Ok(Resumption::Now { secret, until })
    }

    /// Lists the locks and their holders.
    pub(super) async fn locks(&self) -> Result<Response<ResponseBody>> {
        let locks = self.list_locks(LockCommand::List(None)).await?;
        let clock = self.handle.clock();
        let locks = locks.iter().map(|lock| shapes::lock(lock, clock)).collect();
        json(StatusCode::OK, &shapes::Locks { locks })
    }

    /// Resolves the call target `@lock.NAME`.
    pub(super) async fn holder_of(&self, lock: &str) -> Result<Target> {
        let lock = name("lock name", lock)?;
        let locks = self
            .list_locks(LockCommand::List(Some(lock.clone())))
            .await?;
        let holder = locks.into_iter().find_map(|lock| lock.holder);
        let Some(holder) = holder else {
            return Err(CommandError::Lock(LockError::Free(lock)).into());
        };
        Ok(Target::Holder {
            member: holder.member,
            lock,
            token: holder.token,
        })
    }

    /// Returns one lock, with its earlier holders.
    pub(super) async fn show_lock(&self, of: &str) -> Result<Response<ResponseBody>> {
        let of = name("lock name", of)?;
        let locks = self.list_locks(LockCommand::List(Some(of))).await?;
        let lock = locks
            .first()
            .expect("a lock that is requested by name is always listed");
        json(StatusCode::OK, &shapes::lock(lock, self.handle.clock()))
    }

    /// Publishes the holder's value.
    pub(super) async fn publish_lock<B>(
        &self,
        of: &str,
        query: &[(String, String)],
        body: B,
    ) -> Result<Response<ResponseBody>>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync + 'static>,
    {
        let name = name("lock name", of)?;
        let Some(token) = token(query)? else {
            let detail = "`token` is required; use the fencing token from the lock's `held` line";
            return Err(Problem::invalid(detail));
        };
        let value = self.read(body, limits::LOCK_VALUE_BYTES).await?;
        let value = String::from_utf8(value.into())
            .map_err(|_| Problem::invalid("a lock's value must be valid UTF-8"))?;
        let command = LockCommand::Publish { name, token, value };
        self.command(Command::Locks(command)).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Revokes a lock.
    pub(super) async fn revoke_lock(
        &self,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (name, token) = (name("lock name", of)?, token(query)?);
        let command = LockCommand::Take { name, token };
        self.command(Command::Locks(command)).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Enables lock events until the returned guard is dropped.
    pub(super) async fn watch_locks(&self) -> Result<Watching> {
        let command = Command::Locks(LockCommand::Watch);
        let Outcome::Watching(watching) = self.command(command).await? else {
            unreachable!("a watch command returns a guard")
        };
        Ok(watching)
    }

    async fn list_locks(&self, command: LockCommand) -> Result<Vec<LockInfo>> {
        let answer = self.command(Command::Locks(command)).await?;
        let Outcome::Locks(LockAnswer::Locks(locks)) = answer else {
            unreachable!("a list command returns locks")
        };
        Ok(locks)
    }
}

/// This is a header, not a query parameter, so that agents before 0.3 ignore it.
fn will_resume(headers: &HeaderMap) -> Result<bool> {
    match headers.get("muster-resume") {
        None => Ok(false),
        Some(value) if value == "new" => Ok(true),
        Some(value) => Err(Problem::invalid(format!(
            "Muster-Resume must be `new` for a lock, not {value:?}"
        ))),
    }
}

fn token(query: &[(String, String)]) -> Result<Option<Token>> {
    let mut token = None;
    for (key, value) in query {
        match key.as_str() {
            "token" => token = Some(Token(number("token", value)?)),
            _ => return Err(unknown_parameter(key, "token")),
        }
    }
    Ok(token)
}

fn timeout(text: &str) -> Result<Duration> {
    humantime::parse_duration(text).map_err(|_| {
        Problem::invalid(format!(
            "`timeout` must be a duration such as 0s, 500ms or 30s, not {text:?}; omit it to wait \
             indefinitely"
        ))
    })
}
