//! Routes for locks.

use std::time::Duration;

use hyper::http::request::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use muster_client::shapes::{LockWaiter, LockWaiters};
use muster_swim::{
    LockAnswer, LockError, LockInfo, LockUpdate, NewLock, Node, Target, Token, limits,
};

use super::handler::{Handler, Result, empty, json, unknown_parameter};
use super::handler::{RequestBody, lines};
use super::leases::{ResumeParameters, failure};
use crate::agent::{Command, CommandError, LockCommand, Outcome, Watching};
use crate::api::body::ResponseBody;
use crate::api::body::lock::LockBody;
use crate::api::problem::{Kind, Problem};
use crate::api::request::query::{name, number};
use crate::shapes;

/// The default and the longest time that a holder gets to release a lock that is moved.
const MOVE_TIMEOUT: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(3600));

/// The size limit of a failure. Its detail can be a whole stack trace, which is then shortened.
const FAILURE_BYTES: usize = 256 * 1024;

impl Handler {
    /// Requests a lock, and streams one line for each change of state. An immediate refusal is
    /// reported as an HTTP error instead.
    pub(super) async fn acquire_lock(
        &self,
        of: &str,
        query: &[(String, String)],
        head: &Parts,
    ) -> Result<Response<ResponseBody>> {
        let client = self.lease_client(head)?;
        let mut resume = ResumeParameters::new("lock", "`held`");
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
                "resume" => resume.secret = Some(value.as_str()),
                "until" => resume.until = Some(value.as_str()),
                _ => return Err(unknown_parameter(key, "timeout, value, app, resume, until")),
            }
        }
        let locking = match self.resumption(&resume, &head.headers, client.clock)? {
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
            Ok(LockUpdate::Refused {
                error: LockError::Unsure(_),
                ..
            }) if self.handle.read(Node::is_draining_locks) => {
                return Err(Problem::new(Kind::LockHeld, shapes::DRAINED));
            }
            Ok(LockUpdate::Refused { error, .. }) => return Err(CommandError::Lock(error).into()),
            Ok(first) => first,
            Err(_) => return Err(CommandError::Stopping.into()),
        };
        let clock = client.clock;
        let body = LockBody::new(&self.handle, (locking, first), client);
        let mut response = lines(ResponseBody::Lock(Box::new(body)));
        clock.stamp(response.headers_mut());
        Ok(response)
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
        let report = self
            .handle
            .read(|node| shapes::lock_report(lock, node, self.handle.clock()));
        json(StatusCode::OK, &report)
    }

    /// Records why the holder is about to release its lock.
    pub(super) async fn fail_lock<B: RequestBody>(
        &self,
        of: &str,
        query: &[(String, String)],
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let (name, token) = (name("lock name", of)?, required_token(query)?);
        let example = r#"{"reason":"error","detail":"no database"}"#;
        let failure = failure(&self.document(headers, body, FAILURE_BYTES, example).await?)?;
        self.require_moves().await?;
        let fail = move |node: &mut Node, now| node.fail_lock(name, token, failure, now);
        self.handle.operate_on_lock(fail).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Begins to move a lock to one of its waiters.
    pub(super) async fn move_lock(
        &self,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (of, mut to, mut timeout) = (name("lock name", of)?, None, MOVE_TIMEOUT.0);
        for (key, value) in query {
            match key.as_str() {
                "to" => to = Some(name("member name", value)?),
                "timeout" => timeout = move_timeout(value)?,
                _ => return Err(unknown_parameter(key, "to, timeout")),
            }
        }
        self.require_moves().await?;
        let list = async || self.list_locks(LockCommand::List(Some(of.clone()))).await;
        let token_of = |locks: &[LockInfo]| Some(locks.first()?.holder.as_ref()?.token);
        let before = list().await?;
        let token =
            token_of(&before).ok_or_else(|| CommandError::Lock(LockError::Free(of.clone())))?;
        let (held, target) = ((of.clone(), token), to.clone());
        let start = move |node: &mut Node, now| node.move_lock(held, target, timeout, now);
        match self.handle.operate_on_lock(start).await {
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
                     start a standby, or check that its member is reachable and not drained"
                );
                Err(Problem::new(Kind::NoWaiter, detail))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Refuses a request that this member or the coordinator is too old for.
    pub(super) async fn require_moves(&self) -> Result<()> {
        let Some(old) = self.handle.member_without_moves().await? else {
            return Ok(());
        };
        let detail = format!(
            "{old} runs an earlier release that can neither move locks nor record failures: \
             upgrade all voters to release 0.4 first"
        );
        Err(Problem::new(Kind::EarlierRelease, detail))
    }

    pub(super) async fn lock_waiters(&self, of: &str) -> Result<Response<ResponseBody>> {
        let mut list = LockWaiters::default();
        for found in self.handle.lock_waiters(name("lock name", of)?).await? {
            let mut waiter = LockWaiter::default();
            waiter.member = found.member.to_string();
            waiter.app = found.app.as_ref().map(ToString::to_string);
            list.waiters.push(waiter);
        }
        json(StatusCode::OK, &list)
    }

    /// Publishes the holder's value.
    pub(super) async fn publish_lock<B: RequestBody>(
        &self,
        of: &str,
        query: &[(String, String)],
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let name = name("lock name", of)?;
        let token = required_token(query)?;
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

    pub(super) async fn list_locks(&self, command: LockCommand) -> Result<Vec<LockInfo>> {
        let answer = self.command(Command::Locks(command)).await?;
        let Outcome::Locks(LockAnswer::Locks(locks)) = answer else {
            unreachable!("a list command returns locks")
        };
        Ok(locks)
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

pub(super) fn required_token(query: &[(String, String)]) -> Result<Token> {
    let detail = "`token` is required; use the fencing token from the lock's `held` line";
    token(query)?.ok_or_else(|| Problem::invalid(detail))
}

fn move_timeout(text: &str) -> Result<Duration> {
    let given = humantime::parse_duration(text).ok();
    given
        .filter(|given| *given <= MOVE_TIMEOUT.1)
        .ok_or_else(|| {
            Problem::invalid(format!(
                "`timeout` must be a duration of up to 1h, such as 30s, not {text:?}"
            ))
        })
}

fn timeout(text: &str) -> Result<Duration> {
    humantime::parse_duration(text).map_err(|_| {
        Problem::invalid(format!(
            "`timeout` must be a duration such as 0s, 500ms or 30s, not {text:?}; omit it to wait \
             indefinitely"
        ))
    })
}
