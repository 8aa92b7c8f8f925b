use std::ffi::{c_char, c_void};

use muster_client::Request;

use crate::client::{Client, Response};
use crate::exports::client::BYTES;
use crate::guard::{Out, export};
use crate::lines::Lines;

export! {
    /// Asks for what answers with lines of JSON as long as it lasts: `POST /v1/calls/...` calls
    /// members, and `POST /v1/inbox/...` takes calls. Never waits: `MUSTER_STATUS_AGAIN` when the
    /// agent has no room for one more connection now; try again in a moment. `path` is
    /// percent-encoded. `body` has `length` bytes of any kind, or is NULL. Free the lines with
    /// `muster_lines_free`, which gives up what was asked for.
    ///
    /// Lines are for one thread at a time: another one gets `MUSTER_STATUS_BUSY`. A child after
    /// `fork` gets `MUSTER_STATUS_WRONG_PROCESS`, and does not keep the connection open.
    fn muster_client_lines(
        client: Option<&Client>,
        method: *const c_char,
        path: *const c_char,
        body: *const c_void,
        length: usize,
        lines: Out<'_, Lines>,
    ) -> Status {
        let mut request = Request::new(method.required()?, path.required()?);
        if let Some(body) = body.bytes(length)? {
            request = request.with_body(BYTES, body);
        }
        lines.put(Lines::begin(client, &request)?);
        Ok(())
    }

    /// A descriptor that is readable when `muster_lines_next` is worth calling. It belongs to the
    /// lines: never read or close it. -1 in a child after `fork`.
    fn muster_lines_fd(lines: Option<&Lines>) -> i32 {
        lines.descriptor()
    }

    /// The next line: the body of a response that is to be freed with `muster_response_free`. Never
    /// waits: `MUSTER_STATUS_AGAIN` when none is here. After the last one the status is
    /// `MUSTER_STATUS_OK`, and `line` is set to NULL. Wait for the descriptor only after
    /// `MUSTER_STATUS_AGAIN`: several lines may have come at once. What the agent refuses is told
    /// here.
    fn muster_lines_next(lines: Option<&Lines>, line: Out<'_, Response>) -> Status {
        if let Some(next) = lines.next()? {
            line.put(next);
        }
        Ok(())
    }

    /// Whether the agent has agreed to what was asked, as far as `muster_lines_next` has seen: from
    /// then on an inbox gets calls.
    fn muster_lines_is_agreed(lines: Option<&Lines>) -> bool {
        lines.is_agreed()?
    }

    /// Whether the request holds a lock whose agent is gone, as of the last `muster_lines_next`.
    /// That function resumes the lock when the agent is back, or fails when a third of the lease is
    /// left.
    fn muster_lines_is_resuming(lines: Option<&Lines>) -> bool {
        lines.is_resuming()?
    }

    /// Ends the request, which releases a lock, and makes the descriptor readable. Any thread may
    /// call this until the lines are freed.
    fn muster_lines_cancel(lines: Option<&Lines>) -> () {
        lines.cancel();
    }

    /// Ends the request and frees the lines. NULL is fine.
    fn muster_lines_free(lines: Option<Box<Lines>>) -> () {
        drop(lines);
    }
}
