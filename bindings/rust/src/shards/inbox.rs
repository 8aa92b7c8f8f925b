//! The inbox for calls to a worker's shards.

use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use serde::Deserialize;

use crate::calls::subscription::Offers;
use crate::error::Error;
use crate::shapes::Offered;
use crate::transport::selector::Polled;
use crate::transport::waiting::finish;

/// A call to a shard, as its owner receives it. See [`ShardInbox`].
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Offered")]
#[non_exhaustive]
pub struct ShardCall {
    /// The number of the shard that was called.
    pub shard: u32,
    /// The fields that all calls have.
    pub call: Offered,
}

impl TryFrom<Offered> for ShardCall {
    type Error = &'static str;

    fn try_from(call: Offered) -> Result<ShardCall, Self::Error> {
        let shard = call.shard.ok_or("the call names no shard")?;
        Ok(ShardCall { shard, call })
    }
}

/// The calls of a topic to the shards of one worker. It works like [`Inbox`](crate::Inbox).
///
/// ```no_run
/// # fn serve(client: muster_client::Client, session: &str) -> Result<(), muster_client::Error> {
/// for offered in client.shard_inbox("refresh", session, None)? {
///     let offered = offered?;
///     client.begin_call(offered.call.id)?; // fails if the worker has released the shard
///     client.answer_call(offered.call.id, 0, offered.shard.to_string().as_bytes())?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ShardInbox(pub(crate) Polled<Offers<ShardCall>>);

impl AsFd for ShardInbox {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Iterator for ShardInbox {
    type Item = Result<ShardCall, Error>;

    /// Waits for the next call. A restart of the agent is one error, after which it reconnects.
    fn next(&mut self) -> Option<Result<ShardCall, Error>> {
        let next = finish(&mut self.0.work, Duration::MAX);
        let armed = self.0.arm();
        Some(next.and_then(|call| armed.map(|()| call)))
    }
}
