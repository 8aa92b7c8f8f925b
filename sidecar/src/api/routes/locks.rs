//! Routes of locks.

use std::time::Duration;

use hyper::body::{Body, Bytes};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use muster_swim::{LockAnswer, LockError, LockInfo, LockNews, NewLock, Target, Token, limits};

use super::calls::{lines, name, number};
use super::{Context, Result, empty, json, unknown_parameter};
use crate::agent::{Command, CommandError, LockCommand, Outcome, Resumption, Watching};
use crate::api::client_clock::ClientClock;
use crate::api::door::Line;
use crate::api::locking::LockBody;
use crate::api::problem::Problem;
use crate::api::stream::Answer;
use crate::shapes;

/// Longer than any lease.
const LONGEST_LEASE_SECONDS: f64 = 86_400.0;

impl Context {
    /// The answer has a line whenever the lock stands otherwise, and lasts as long as it is wanted.
    /// Who does not get it at all is told by the status.
    pub(super) async fn want_lock(
        &self,
        of: &str,
        query: &[(String, String)],
        head: &Parts,
    ) -> Result<Response<Answer>> {
        let line = head.extensions.get::<Line>().cloned();
        let clock = ClientClock::of(&head.headers)?;
        let (mut secret, mut until) = (None, None);
        let mut lock = NewLock {
            name: name("name of a lock", of)?,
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
                    unreachable!("a lock that is wanted is held")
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
            (line, clock),
            keep_alive,
            stopping,
        );
        let mut response = lines(Answer::Lock(Box::new(body)));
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

    /// Who has which.
    pub(super) async fn locks(&self) -> Result<Response<Answer>> {
        let locks = self.list_locks(LockCommand::List(None)).await?;
        let clock = self.handle.clock();
        let locks = locks.iter().map(|lock| shapes::lock(lock, clock)).collect();
        json(StatusCode::OK, &shapes::Locks { locks })
    }

    /// Whom a call for the holder of a lock is for.
    pub(super) async fn holder_of(&self, lock: &str) -> Result<Target> {
        let lock = name("name of a lock", lock)?;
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

    /// One of them, and who had it before.
    pub(super) async fn held_lock(&self, of: &str) -> Result<Response<Answer>> {
        let of = name("name of a lock", of)?;
        let locks = self.list_locks(LockCommand::List(Some(of))).await?;
        let lock = locks.first().expect("one that was asked for is told of");
        json(StatusCode::OK, &shapes::lock(lock, self.handle.clock()))
    }

    /// Its holder publishes something.
    pub(super) async fn publish_lock<B>(
        &self,
        of: &str,
        query: &[(String, String)],
        body: B,
    ) -> Result<Response<Answer>>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync + 'static>,
    {
        let name = name("name of a lock", of)?;
        let Some(token) = token(query)? else {
            let detail = "give the `token` with which the lock is held: the line `held` has it";
            return Err(Problem::invalid(detail));
        };
        let value = self.read(body, limits::LOCK_VALUE_BYTES).await?;
        let value = String::from_utf8(value.into())
            .map_err(|_| Problem::invalid("what a lock publishes is text in UTF-8"))?;
        let command = LockCommand::Publish { name, token, value };
        self.command(Command::Locks(command)).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// An operator takes it away.
    pub(super) async fn take_lock(
        &self,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<Answer>> {
        let (name, token) = (name("name of a lock", of)?, token(query)?);
        let command = LockCommand::Take { name, token };
        self.command(Command::Locks(command)).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Events tell who has which, as long as this is held.
    pub(super) async fn watch_locks(&self) -> Result<Watching> {
        let command = Command::Locks(LockCommand::Watch);
        let Outcome::Watching(watching) = self.command(command).await? else {
            unreachable!("who watches is held")
        };
        Ok(watching)
    }

    async fn list_locks(&self, command: LockCommand) -> Result<Vec<LockInfo>> {
        let answer = self.command(Command::Locks(command)).await?;
        let Outcome::Locks(LockAnswer::Locks(locks)) = answer else {
            unreachable!("a list is answered with one")
        };
        Ok(locks)
    }
}

/// The header is no query parameter so that agents before 0.3 ignore it.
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
            "`timeout` is a time such as 0s, 500ms or 30s, not {text:?}; without it the lock is \
             waited for as long as it takes"
        ))
    })
}
