use std::ffi::c_char;
use std::ptr;
use std::time::Duration;

use crate::client::{Client, Response};
use crate::failure::Failure;
use crate::guard::{Out, export};
use crate::handles::worker::{Shard, ShardChange, Worker};
use crate::options::Options;
use crate::text::pointer;
use crate::waiting::until_complete;

export! {
    /// Joins a group of `count` shards (1 to 4,096) as a worker, and never blocks. A thread of the
    /// library renews the lease, resumes it if the agent restarts, and joins again after a loss.
    fn muster_client_worker(
        client: Option<&Client>,
        group: *const c_char,
        count: u32,
        options: *const Options,
        worker: Out<'_, Worker>,
    ) -> Status {
        worker.put(Worker::join(client, group.non_empty()?, count, options)?);
        Ok(())
    }

    /// Returns a descriptor that is readable when a shard was acquired or must stop, and when the
    /// worker has left. It serves all shards, which have none of their own.
    fn muster_worker_fd(worker: Option<&Worker>) -> i32 {
        worker.worker.descriptor()?
    }

    /// Waits for the next acquired shard. Work on it while `muster_shard_is_active`, and then free
    /// it. Returns `MUSTER_STATUS_ENDED` once the worker has left. An error is permanent.
    fn muster_worker_wait(
        worker: Option<&Worker>,
        timeout_ms: i64,
        shard: Out<'_, Shard>,
    ) -> Status {
        shard.put(worker.wait(timeout_ms, |change| change.take())?);
        Ok(())
    }

    /// Like `muster_worker_wait`, for an event loop: it also reports each shard that must stop.
    fn muster_worker_wait_for_change(
        worker: Option<&Worker>,
        timeout_ms: i64,
        change: Out<'_, ShardChange>,
    ) -> Status {
        change.put(worker.wait(timeout_ms, Some)?);
        Ok(())
    }

    /// Returns the worker's name as the body of `name`, or `MUSTER_STATUS_AGAIN` before it has
    /// joined. A generated name changes with each join.
    fn muster_worker_name(worker: Option<&Worker>, name: Out<'_, Response>) -> Status {
        name.put(Response::of_text(worker.worker.get()?.name().ok_or_else(Failure::again)?));
        Ok(())
    }

    /// Returns the worker's session as the body of `session`, or `MUSTER_STATUS_AGAIN` while it is
    /// not in its group. Only a request for an inbox that bypasses `muster_worker_serve` needs it.
    fn muster_worker_session(worker: Option<&Worker>, session: Out<'_, Response>) -> Status {
        let known = worker.worker.get()?.session();
        session.put(Response::of_text(known.ok_or_else(Failure::again)?));
        Ok(())
    }

    /// Returns the next message for a log, or `MUSTER_STATUS_AGAIN`. It is an update from the agent
    /// (`application/json`), or an error that is retried (`text/plain`). The waits collect them,
    /// and the last 64 are kept.
    fn muster_worker_take_notice(worker: Option<&Worker>, notice: Out<'_, Response>) -> Status {
        notice.put(worker.take_notice()?);
        Ok(())
    }

    /// Asks the work on all shards to stop, and leaves the group when they are freed. Never blocks.
    /// It is not async-signal-safe.
    fn muster_worker_leave(worker: Option<&Worker>) -> () {
        worker.worker.get()?.leave();
    }

    /// Frees a worker, and ends its renewals. Its shards become inactive, and must still be freed.
    /// Accepts NULL.
    fn muster_worker_free(worker: Option<Box<Worker>>) -> () {
        drop(worker);
    }

    /// Returns the number of the shard that has changed.
    fn muster_shard_change_number(change: Option<&ShardChange>) -> u32 {
        change.of.shard
    }

    /// Returns the fencing token of the shard that has changed.
    fn muster_shard_change_token(change: Option<&ShardChange>) -> u64 {
        change.of.token
    }

    /// Returns the acquired shard, once. You own it. Returns NULL if the change is that a shard
    /// must stop.
    fn muster_shard_change_take(change: Option<&ShardChange>) -> *mut Shard {
        change.take().map(Box::new).map_or(ptr::null_mut(), Box::into_raw)
    }

    /// Frees a change, and releases a shard that was not taken. Accepts NULL.
    fn muster_shard_change_free(change: Option<Box<ShardChange>>) -> () {
        drop(change);
    }

    /// Returns the shard's number, from 0.
    fn muster_shard_number(shard: Option<&Shard>) -> u32 {
        shard.id().shard
    }

    /// Returns the fencing token, which is larger than that of every earlier owner of the shard.
    fn muster_shard_token(shard: Option<&Shard>) -> u64 {
        shard.id().token
    }

    /// Returns whether the work may continue. It reads the clock, so it is correct even immediately
    /// after a pause of the process. Once false, it stays false.
    fn muster_shard_is_active(shard: Option<&Shard>) -> bool {
        shard.reason().is_none()
    }

    /// Returns why the work must stop, such as `moved` or `leaving`, or NULL while the shard is
    /// active.
    fn muster_shard_reason(shard: Option<&Shard>) -> *const c_char {
        pointer(shard.reason())
    }

    /// Waits until `muster_shard_is_active` is false.
    fn muster_shard_wait_for_stop(shard: Option<&Shard>, timeout_ms: i64) -> Status {
        until_complete(shard.owned.get()?.stopped(), timeout_ms)
    }

    /// Reports that the work is making progress. See `MUSTER_OPTION_PROGRESS_TIMEOUT_MS`.
    fn muster_shard_progress(shard: Option<&Shard>) -> () {
        shard.owned.get()?.progress();
    }

    /// Gives up the shard as `stalled` unless progress is reported again within `timeout_ms`.
    fn muster_shard_expect_progress(shard: Option<&Shard>, timeout_ms: u64) -> () {
        shard.owned.get()?.expect_progress(Duration::from_millis(timeout_ms));
    }

    /// Records why the work has failed, and never blocks. Then free the shard. One that keeps
    /// failing goes to another worker.
    fn muster_shard_fail(shard: Option<&Shard>, detail: *const c_char) -> Status {
        shard.owned.get()?.fail(detail.required()?);
        Ok(())
    }

    /// Releases and frees a shard, so stop its work first. One that was still active is acquired
    /// again after a delay. Accepts NULL.
    fn muster_shard_free(shard: Option<Box<Shard>>) -> () {
        drop(shard);
    }
}
