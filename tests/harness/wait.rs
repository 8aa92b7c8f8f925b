//! Polls a condition with a deadline. Tests use this instead of sleeping.

use std::thread;
use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_millis(100);

/// Calls `check` until it succeeds, and returns how long that took.
///
/// # Errors
/// The last error from `check`, on timeout.
pub fn until(
    timeout: Duration,
    mut check: impl FnMut() -> Result<(), String>,
) -> Result<Duration, String> {
    let start = Instant::now();
    loop {
        let problem = match check() {
            Ok(()) => return Ok(start.elapsed()),
            Err(problem) => problem,
        };
        if start.elapsed() >= timeout {
            return Err(problem);
        }
        thread::sleep(STEP);
    }
}

/// Calls `check` repeatedly for the whole of `span`.
///
/// # Errors
/// The first error from `check`, immediately.
pub fn throughout(
    span: Duration,
    mut check: impl FnMut() -> Result<(), String>,
) -> Result<(), String> {
    let start = Instant::now();
    loop {
        check().map_err(|why| format!("after {:.1?}: {why}", start.elapsed()))?;
        if start.elapsed() >= span {
            return Ok(());
        }
        thread::sleep(STEP);
    }
}
