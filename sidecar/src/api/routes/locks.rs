//! Routes for locks.

use std::time::Duration;

use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use muster_swim::{
    LockError, LockInfo, LockOperation, LockOptions, LockSteering, LockUpdate, NewLock, Target,
    limits,
};
use smol::future::zip;

use super::handler::{Handler, Result, empty, json, unknown_parameter};
use super::handler::{RequestBody, lines};
use super::leases::{ResumeParameters, required_token, token};
use super::succession::{LONGEST_STOP, duration};
use crate::agent::CommandError;
use crate::api::body::ResponseBody;
use crate::api::body::lease::LeaseStream;
use crate::api::body::lock::LockBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::query::name;
use crate::api::state::secrets::LeaseKind;
use crate::shapes;

/// The highest `answer_timeout`.
const LONGEST_ANSWER: Duration = Duration::from_secs(3600);

impl Handler {
    /// Requests a lock, and streams one line for each change of state. An immediate refusal is
    /// reported as an HTTP error instead.
    pub(super) async fn acquire_lock(
        &self,
        of: &str,
        query: &[(String, String)],
        head: &Parts,
    ) -> Result<Response<ResponseBody>> {
        let mut resume = ResumeParameters::new(LeaseKind::Lock, "`held`");
        let mut lock = NewLock {
            name: name("lock name", of)?,
            app: None,
            value: String::new(),
            timeout: None,
        };
        let mut options = LockOptions::default();
        for (key, value) in query {
            match key.as_str() {
                "priority" => options.priority = priority(value)?,
                "ineligible" => options.ineligible = Some(value.clone()),
                "stop_timeout" => {
                    options.stop_timeout =
                        Some(duration(key, value, (Duration::ZERO, LONGEST_STOP))?)
                }
                "timeout" => lock.timeout = Some(timeout(value)?),
                "answer_timeout" => {
                    options.answer_timeout = duration(key, value, (Duration::ZERO, LONGEST_ANSWER))?
                }
                "cron" => options.is_cron = super::waiting::switch(key, value)?,
                "value" => lock.value.clone_from(value),
                "app" => lock.app = Some(name("app", value)?),
                "resume" => resume.secret = Some(value.as_str()),
                "until" => resume.until = Some(value.as_str()),
                _ => {
                    let known = "timeout, answer_timeout, value, app, priority, ineligible, \
                                 stop_timeout, cron, resume, until";
                    return Err(unknown_parameter(key, known));
                }
            }
        }
        // Other requests keep the code that they had in release 0.5.
        let drained = if options.is_cron {
            Kind::Drained
        } else {
            Kind::LockHeld
        };
        let is_ineligible = options.ineligible.is_some();
        let (request, _) = self.lease_request(head, &resume)?;
        let start = async |resumption| {
            let locking = self.features.locks.request((lock, options), resumption);
            Ok(locking.await?)
        };
        let stream = LeaseStream::open(request, start).await?;
        if let Some(LockUpdate::Refused { error, .. }) = stream.first() {
            let is_unsure = matches!(error, LockError::Unsure(_));
            let is_draining = self.handle.read(|node| node.locks().is_draining());
            return Err(if is_unsure && is_draining {
                ApiError::new(drained, shapes::DRAINED)
            } else if is_unsure && is_ineligible {
                ApiError::new(Kind::LockHeld, shapes::INELIGIBLE)
            } else {
                CommandError::Lock(error.clone()).into()
            });
        }
        let clock = stream.client_clock();
        let body = LockBody::new(&self.features, stream);
        let mut response = lines(ResponseBody::Lock(Box::new(body)));
        clock.stamp(response.headers_mut());
        Ok(response)
    }

    /// Lists the locks and their holders.
    pub(super) async fn locks(&self) -> Result<Response<ResponseBody>> {
        let mut locks = self.list_with_pauses(None).await?;
        let clock = self.handle.clock();
        for (name, _) in self.handle.read(|node| node.locks().paused(clock.now())) {
            if let Err(at) = locks.binary_search_by(|lock| lock.name.cmp(&name)) {
                let (value, past, known_for) = Default::default();
                locks.insert(
                    at,
                    LockInfo {
                        name,
                        holder: None,
                        value,
                        waiting: 0,
                        past,
                        known_for,
                    },
                );
            }
        }
        let locks = self.handle.read(|node| shapes::locks(&locks, node, clock));
        json(StatusCode::OK, &shapes::Locks { locks })
    }

    async fn list_with_pauses(&self, name: Option<muster_swim::Name>) -> Result<Vec<LockInfo>> {
        let pauses = self.features.locks.operate(LockOperation::FetchPauses);
        let (locks, pauses) = zip(self.list_locks(name), pauses).await;
        locks.and_then(|locks| Ok(pauses.map(|_| locks)?))
    }

    /// Resolves the call target `@lock.NAME`.
    pub(super) async fn holder_of(&self, lock: &str) -> Result<Target> {
        let lock = name("lock name", lock)?;
        let locks = self.list_locks(Some(lock.clone())).await?;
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

    /// Returns one lock, with its earlier holders and its committed entries.
    pub(super) async fn show_lock(&self, of: &str) -> Result<Response<ResponseBody>> {
        let of = name("lock name", of)?;
        let entries = self.features.locks.entries(of.clone());
        let (locks, entries) = zip(self.list_with_pauses(Some(of)), entries).await;
        let (locks, mut entries) = (locks?, entries?);
        let mut locks = self
            .handle
            .read(|node| shapes::locks(&locks, node, self.handle.clock()));
        let lock = locks
            .first_mut()
            .expect("a lock that is requested by name is always listed");
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.time));
        lock.last_run = entries.iter().find_map(shapes::lock_run);
        lock.actions = entries.iter().filter_map(shapes::lock_action).collect();
        json(StatusCode::OK, lock)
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
            .map_err(|_| ApiError::invalid("a lock's value must be valid UTF-8"))?;
        self.features.locks.publish(name, token, value).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Records that the holder has stopped because its lease ran out.
    pub(super) fn record_lost_lock(
        &self,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (name, token) = (name("lock name", of)?, required_token(query)?);
        self.features.locks.record_loss(&name, token);
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Revokes a lock.
    pub(super) async fn revoke_lock(
        &self,
        caller: &Caller,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (name, token) = (name("lock name", of)?, token(query)?);
        self.steer_lock(caller, name, LockSteering::Revoke(token))
            .await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    pub(super) async fn list_locks(
        &self,
        name: Option<muster_swim::Name>,
    ) -> Result<Vec<LockInfo>> {
        Ok(self.features.locks.list(name).await?)
    }
}

fn priority(text: &str) -> Result<i16> {
    let most = limits::LOCK_PRIORITY;
    let given = text
        .parse()
        .ok()
        .filter(|given| (-most..=most).contains(given));
    given.ok_or_else(|| {
        ApiError::invalid(format!(
            "`priority` must be an integer from -{most} to {most}, not {text:?}"
        ))
    })
}

fn timeout(text: &str) -> Result<Duration> {
    humantime::parse_duration(text).map_err(|_| {
        ApiError::invalid(format!(
            "`timeout` must be a duration such as 0s, 500ms or 30s, not {text:?}; omit it to wait \
             indefinitely"
        ))
    })
}
