use std::ffi::{c_char, c_void};

use crate::client::Client;
use crate::deadline::timeout;
use crate::guard::{Out, export};
use crate::handles::inbox::{Inbox, Incoming};
use crate::handles::worker::Worker;

export! {
    /// Receives the calls of a topic to this member. Waits up to `timeout_ms` until the agent has
    /// accepted the consumer. The inbox reconnects when the agent restarts.
    fn muster_client_serve(
        client: Option<&Client>,
        topic: *const c_char,
        timeout_ms: i64,
        inbox: Out<'_, Inbox>,
    ) -> Status {
        inbox.put(Inbox::new(client.within(timeout(timeout_ms)).serve(topic.non_empty()?)?));
        Ok(())
    }

    /// Receives the calls of a topic to a worker's shards, from the first wait on. Never blocks. A
    /// shard is not released while one of its calls is in progress.
    fn muster_worker_serve(
        worker: Option<&Worker>,
        topic: *const c_char,
        inbox: Out<'_, Inbox>,
    ) -> Status {
        inbox.put(Inbox::new(worker.worker.get()?.serve(topic.non_empty()?)?));
        Ok(())
    }

    /// Returns a descriptor that is readable when `muster_inbox_wait` can make progress.
    fn muster_inbox_fd(inbox: Option<&Inbox>) -> i32 {
        inbox.0.descriptor()?
    }

    /// Waits for the next call, which has then begun. Up to 64 may be in progress, on any threads.
    /// Returns `MUSTER_STATUS_ENDED` once its worker has left. An error is permanent.
    fn muster_inbox_wait(
        inbox: Option<&Inbox>,
        timeout_ms: i64,
        call: Out<'_, Incoming>,
    ) -> Status {
        call.put(inbox.wait(timeout_ms)?);
        Ok(())
    }

    /// Frees an inbox. Its calls in progress can still be answered. Accepts NULL.
    fn muster_inbox_free(inbox: Option<Box<Inbox>>) -> () {
        drop(inbox);
    }

    /// Returns the call's body, followed by a NUL byte.
    fn muster_incoming_body(call: Option<&Incoming>) -> *const c_char {
        call.body.as_ptr()
    }

    /// Returns the length of the call's body in bytes.
    fn muster_incoming_length(call: Option<&Incoming>) -> usize {
        call.body.len()
    }

    /// Returns the name of the calling member.
    fn muster_incoming_sender(call: Option<&Incoming>) -> *const c_char {
        call.sender.as_ptr()
    }

    /// Returns the call's topic.
    fn muster_incoming_topic(call: Option<&Incoming>) -> *const c_char {
        call.topic.as_ptr()
    }

    /// Returns the number of the shard that was called, or `UINT32_MAX` if there is none.
    fn muster_incoming_shard(call: Option<&Incoming>) -> u32 {
        call.shard.map_or(u32::MAX, |of| of.shard)
    }

    /// Returns the fencing token of the shard that was called, or 0 if there is none.
    fn muster_incoming_token(call: Option<&Incoming>) -> u64 {
        call.shard.map_or(0, |of| of.token)
    }

    /// Sends a status, 0 for success, and an answer of up to 64 KiB, and waits until the local
    /// agent has it. Returns `MUSTER_STATUS_ENDED` if the caller no longer waits or the agent has
    /// stopped.
    fn muster_incoming_answer(
        call: Option<&Incoming>,
        status: u8,
        body: *const c_void,
        length: usize,
    ) -> Status {
        call.answer(status, body.bytes(length)?.unwrap_or_default())
    }

    /// Frees a call. Without an answer, its outcome is `unknown`. Accepts NULL.
    fn muster_incoming_free(call: Option<Box<Incoming>>) -> () {
        drop(call);
    }
}
