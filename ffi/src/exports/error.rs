use std::ffi::c_char;

use crate::failure::Status;
use crate::guard::{Error, export};
use crate::text::pointer;

export! {
    /// Returns the error's status, or `MUSTER_STATUS_NULL_ARGUMENT` for NULL.
    fn muster_error_status(error: Option<&Error>) -> Status_ {
        error.status
    }

    /// Returns a human-readable message with the cause and the next step, borrowed from the error.
    fn muster_error_message(error: Option<&Error>) -> *const c_char {
        error.message.as_ptr()
    }

    /// For `MUSTER_STATUS_REFUSED`, returns a stable error code such as
    /// `urn:muster:problem:no-such-member`, borrowed from the error. Otherwise returns NULL.
    fn muster_error_problem(error: Option<&Error>) -> *const c_char {
        pointer(error.problem.as_ref())
    }

    /// For `MUSTER_STATUS_REFUSED`, returns the HTTP status of the response. Otherwise returns 0.
    fn muster_error_http_status(error: Option<&Error>) -> u16 {
        error.http_status
    }

    /// For the error of a call, returns whether it means `MUSTER_RESULT_NOT_DONE`: the lock has no
    /// holder (`lock-free`), or the target cannot be looked up (`no-coordinator`). The call is then
    /// safe to repeat. For a call with a key, an earlier attempt may have run.
    fn muster_error_is_not_done(error: Option<&Error>) -> bool {
        error.is_not_done
    }

    /// Frees an error. Accepts NULL.
    fn muster_error_free(error: Option<Box<Error>>) -> () {
        drop(error);
    }

    /// Returns a short description of a `MUSTER_STATUS_` constant, as a static string.
    fn muster_status_text(status: i32) -> *const c_char {
        let known = Status::ALL.iter().find(|known| **known as i32 == status);
        known.map_or(c"unknown status", |known| known.description()).as_ptr()
    }

    /// Returns the version of this library, as a static string.
    fn muster_version() -> *const c_char {
        VERSION.as_ptr()
    }
}

/// For a getter that returns a status. `export!` would treat `-> Status` as a function that can
/// fail.
type Status_ = Status;

const VERSION: &std::ffi::CStr = match std::ffi::CStr::from_bytes_with_nul(
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_bytes(),
) {
    Ok(version) => version,
    Err(_) => c"",
};
