//! The requests about shards.

use super::{CLUSTER_WAIT, Operation, document, ignore_body, path};
use crate::http::uri::{query, target};
use crate::shapes::{ShardGroups, ShardTable};

/// `GET /v1/shards`.
pub fn shard_groups() -> Operation<'static, ShardGroups> {
    Operation::new("GET", "/v1/shards".to_owned(), document).with_agent_wait(CLUSTER_WAIT)
}

/// `GET /v1/shards/{group}`.
pub fn shard_table(group: &str) -> Operation<'static, ShardTable> {
    table(group, &[])
}

/// `GET /v1/shards/{group}`, for one shard.
pub fn shard(group: &str, shard: u32) -> Operation<'static, ShardTable> {
    table(group, &[("shard", &shard.to_string())])
}

/// `GET /v1/shards/{group}`, for the shard of a key.
///
/// ```
/// # use muster_client::operations;
/// let operation = operations::shard_for_key("orders", "customer 7");
/// assert_eq!(operation.request().target(), "/v1/shards/orders?key=customer%207");
/// ```
pub fn shard_for_key(group: &str, key: &str) -> Operation<'static, ShardTable> {
    table(group, &[("key", key)])
}

/// `POST /v1/inbox/{topic}`, for the calls to a worker's shards, or to one of them. The response
/// stays open, and has one line for each call.
pub fn shard_inbox(topic: &str, session: &str, shard: Option<u32>) -> Operation<'static, ()> {
    let shard = shard.map(|shard| shard.to_string());
    let mut parameters = vec![("session", session)];
    parameters.extend(shard.as_deref().map(|shard| ("shard", shard)));
    let target = target(&path("/v1/inbox/", topic), &query(&parameters));
    Operation::new("POST", target, ignore_body)
}

fn table(group: &str, parameters: &[(&str, &str)]) -> Operation<'static, ShardTable> {
    let target = target(&path("/v1/shards/", group), &query(parameters));
    Operation::new("GET", target, document).with_agent_wait(CLUSTER_WAIT)
}
