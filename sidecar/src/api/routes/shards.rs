//! Routes for shard groups and their workers.

use std::collections::BTreeSet;
use std::time::Duration;

use hyper::http::request::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use muster_client::shapes::{FailedShard, FailedShards, ShardTokens};
use muster_swim::{
    Name, NewWorker, ShardAnswer, ShardError, ShardQuery, Token, WorkerId, WorkerUpdate, limits,
};

use super::handler::{Handler, Result, empty, json, unknown_parameter};
use super::handler::{RequestBody, lines};
use super::leases::{ResumeParameters, failure};
use crate::agent::Resumption;
use crate::api::body::ResponseBody;
use crate::api::body::lease::LeaseStream;
use crate::api::body::shard_worker::WorkerBody;
use crate::api::error::ApiError;
use crate::api::request::query::{name, number};
use crate::api::state::secrets::LeaseKind;
use crate::shapes;

/// The size limit for a list of shards: all shards of the largest group, as indented JSON.
const SHARDS_BYTES: usize = 128 * limits::GROUP_SHARDS as usize;

impl Handler {
    /// Adds a worker to a group, and streams its updates. An immediate refusal is reported as an
    /// HTTP error instead.
    pub(super) async fn join_group<B: RequestBody>(
        &self,
        group: &str,
        query: &[(String, String)],
        head: &Parts,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let (new, resume) = worker_parameters(group, query)?;
        let (request, signed_shards) = self.lease_request(head, &resume)?;
        let start = async |resumption| {
            let owned = match &resumption {
                Some(Resumption::Now { .. }) => self.shard_tokens(&head.headers, body).await?,
                Some(Resumption::Later) | None => {
                    // The server notices a closed connection only after the body has been read.
                    self.read(body, SHARDS_BYTES).await?;
                    Vec::new()
                }
            };
            // A new coordinator gives a shard to the first claim, and the real owner would lose it.
            let is_foreign =
                |signed: &BTreeSet<u32>| owned.iter().any(|(shard, _)| !signed.contains(shard));
            if signed_shards.as_ref().is_some_and(is_foreign) {
                return Err(ShardError::CannotResume.into());
            }
            Ok(self
                .features
                .shards
                .join_group(new, resumption, owned)
                .await?)
        };
        let stream = LeaseStream::open(request, start).await?;
        if let Some(WorkerUpdate::Refused(error)) = stream.first() {
            return Err(error.clone().into());
        }
        let clock = stream.client_clock();
        let body = WorkerBody::new(&self.features, stream);
        let mut response = lines(ResponseBody::Worker(Box::new(body)));
        clock.stamp(response.headers_mut());
        Ok(response)
    }

    /// Records that a worker has stopped working on some shards.
    pub(super) async fn release_shards<B: RequestBody>(
        &self,
        group: &str,
        query: &[(String, String)],
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let (group, worker) = (group_name(group)?, required_session(query)?);
        let shards = self.shard_tokens(headers, body).await?;
        self.features.shards.release(group, worker, shards).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Releases shards whose work has failed.
    pub(super) async fn fail_shards<B: RequestBody>(
        &self,
        group: &str,
        query: &[(String, String)],
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let (group, worker) = (group_name(group)?, required_session(query)?);
        let example =
            r#"{"shards":[{"shard":3,"token":17,"reason":"error","detail":"no database"}]}"#;
        let given: FailedShards = self.document(headers, body, SHARDS_BYTES, example).await?;
        let convert =
            |of: &FailedShard| Ok((of.shard.shard, Token(of.shard.token), failure(&of.failure)?));
        let failed = given.shards.iter().map(convert).collect::<Result<_>>()?;
        self.features.shards.fail(group, worker, failed).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Records that a worker has stopped because its lease ran out.
    pub(super) fn record_lost_shards(
        &self,
        group: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (group, worker) = (group_name(group)?, required_session(query)?);
        self.features.shards.record_loss(&group, worker)?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Revokes all shards of a worker.
    pub(super) async fn leave_group(
        &self,
        group: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (group, worker) = (group_name(group)?, required_session(query)?);
        self.features.shards.leave_group(group, worker).await?;
        Ok(empty(StatusCode::ACCEPTED))
    }

    /// Lists the groups and their totals.
    pub(super) async fn shard_groups(&self) -> Result<Response<ResponseBody>> {
        self.show_shards(ShardQuery::Groups).await
    }

    /// Returns the table of a group, or one shard with its earlier owners.
    pub(super) async fn shard_table(
        &self,
        group: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let group = group_name(group)?;
        let mut selected = None;
        for (key, value) in query {
            let one = match key.as_str() {
                "key" => key_query(group.clone(), value),
                "shard" => ShardQuery::Shard(group.clone(), shard_number(value)?),
                _ => return Err(unknown_parameter(key, "key, shard")),
            };
            if selected.replace(one).is_some() {
                return Err(ApiError::invalid("give only one `key` or one `shard`"));
            }
        }
        self.show_shards(selected.unwrap_or(ShardQuery::Table(group)))
            .await
    }

    async fn show_shards(&self, query: ShardQuery) -> Result<Response<ResponseBody>> {
        match self.features.shards.inspect(query).await? {
            ShardAnswer::Groups(groups) => json(StatusCode::OK, &shapes::shard_groups(&groups)),
            ShardAnswer::Table(table) => {
                let table = shapes::shard_table(&table, self.handle.clock());
                json(StatusCode::OK, &table)
            }
        }
    }

    async fn shard_tokens<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Vec<(u32, Token)>> {
        let example = r#"{"shards":[{"shard":3,"token":17}]}"#;
        let given: ShardTokens = self.document(headers, body, SHARDS_BYTES, example).await?;
        let shards = given.shards.into_iter();
        Ok(shards.map(|of| (of.shard, Token(of.token))).collect())
    }
}

fn worker_parameters<'a>(
    group: &str,
    query: &'a [(String, String)],
) -> Result<(NewWorker, ResumeParameters<'a>)> {
    let mut new = NewWorker::new(group_name(group)?, 0);
    let mut resume = ResumeParameters::new(LeaseKind::Worker, "`acquired` or `renewed`");
    let mut count = None;
    for (key, value) in query {
        match key.as_str() {
            "count" => count = Some(number("`count`", value)?),
            "worker" => new.name = Some(name("worker name", value)?),
            "grace" => new.grace = duration(key, value)?,
            "release_timeout" => new.release_timeout = duration(key, value)?,
            "resume" => resume.secret = Some(value),
            "until" => resume.until = Some(value),
            _ => {
                let known = "count, worker, grace, release_timeout, resume, until";
                return Err(unknown_parameter(key, known));
            }
        }
    }
    let Some(count) = count else {
        return Err(ApiError::invalid(format!(
            "`count` is required: the number of shards in the group, from 1 to {}",
            limits::GROUP_SHARDS
        )));
    };
    new.count = u32::try_from(count).map_err(|_| ShardError::InvalidCount(count))?;
    Ok((new, resume))
}

pub(super) fn group_name(text: &str) -> Result<Name> {
    if text.len() > limits::GROUP_NAME_BYTES {
        return Err(ShardError::NameTooLong(text.len()).into());
    }
    name("group name", text)
}

/// The query for the shard of a key.
pub(super) fn key_query(group: Name, key: &str) -> ShardQuery {
    ShardQuery::Key(group, crc32fast::hash(key.as_bytes()))
}

pub(super) fn shard_number(text: &str) -> Result<u32> {
    let shard = text.parse().ok();
    let shard = shard.filter(|shard| *shard < limits::GROUP_SHARDS);
    shard.ok_or_else(|| {
        let last = limits::GROUP_SHARDS - 1;
        ApiError::invalid(format!(
            "a shard must be a number from 0 to {last}, not {text:?}"
        ))
    })
}

/// The error does not quote the text, which may be most of a valid session.
pub(super) fn session(text: &str) -> Result<WorkerId> {
    shapes::parse_session(text).ok_or_else(|| {
        ApiError::invalid("`session` must be the 16 hexadecimal digits from the `joined` line")
    })
}

pub(super) fn required_session(query: &[(String, String)]) -> Result<WorkerId> {
    let mut worker = None;
    for (key, value) in query {
        match key.as_str() {
            "session" => worker = Some(session(value)?),
            _ => return Err(unknown_parameter(key, "session")),
        }
    }
    worker.ok_or_else(|| {
        ApiError::invalid("`session` is required; use the one from the worker's `joined` line")
    })
}

fn duration(parameter: &str, text: &str) -> Result<Duration> {
    humantime::parse_duration(text).map_err(|_| {
        ApiError::invalid(format!(
            "`{parameter}` must be a duration such as 500ms or 30s, not {text:?}"
        ))
    })
}
