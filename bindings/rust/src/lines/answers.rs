//! Answers that are sent on the connection of their inbox, as lines of a chunked request body.

use base64ct::{Base64, Encoding};

/// The maximum size of an answer.
pub(crate) const ANSWER_BYTES: usize = 64 * 1024;

/// How the agent's receipt for an answer starts.
const RECEIPT: &[u8] = b"{\"answered\":";

/// The size of a read that may contain a receipt. It is less than any line with `begin_by`, so the
/// agent does not take the next call as read before the program has asked for it.
const RECEIPT_READ_BYTES: usize = 48;

/// The chunk with an answer.
pub(crate) fn chunk(id: u64, status: u8, body: &[u8]) -> String {
    let body = Base64::encode_string(body);
    let line = format!("{{\"id\":{id},\"status\":{status},\"body_base64\":\"{body}\"}}\n");
    format!("{:x}\r\n{line}\r\n", line.len())
}

pub(crate) fn is_receipt(line: &[u8]) -> bool {
    line.starts_with(RECEIPT)
}

/// How much to read while a receipt is due. `partial` is what has been read of the current line.
pub(crate) fn read_limit(partial: &[u8]) -> usize {
    match is_receipt(partial) || RECEIPT.starts_with(partial) {
        true => RECEIPT_READ_BYTES,
        false => usize::MAX,
    }
}
