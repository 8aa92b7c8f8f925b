//! Polls a condition with a deadline. Tests use this instead of sleeping.

use std::thread;
use std::time::{Duration, Instant};

/// A generous timeout, even for a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The pause between checks that may ask every agent of a cluster.
const STEP: Duration = Duration::from_millis(100);

/// The pause between cheap checks.
const SHORT_STEP: Duration = Duration::from_millis(20);

fn poll<T, E>(
    timeout: Duration,
    step: Duration,
    mut check: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let start = Instant::now();
    loop {
        let result = check();
        if result.is_ok() || start.elapsed() >= timeout {
            return result;
        }
        thread::sleep(step);
    }
}

/// Calls `attempt` until it succeeds, and returns its result.
///
/// # Errors
/// The last error from `attempt`, on timeout.
pub fn retry<T, E>(timeout: Duration, attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    poll(timeout, SHORT_STEP, attempt)
}

/// Waits until `condition` returns a value. After [`DEADLINE`], panics with `what` and `state`.
#[track_caller]
pub fn wait_for<T>(
    what: &str,
    state: impl Fn() -> String,
    mut condition: impl FnMut() -> Option<T>,
) -> T {
    match retry(DEADLINE, || condition().ok_or(())) {
        Ok(value) => value,
        Err(()) => panic!("timed out waiting for {what}; current state:\n{}", state()),
    }
}

/// Calls `check` until it succeeds, and returns how long that took.
///
/// # Errors
/// The last error from `check`, on timeout.
pub fn until(
    timeout: Duration,
    check: impl FnMut() -> Result<(), String>,
) -> Result<Duration, String> {
    let start = Instant::now();
    poll(timeout, STEP, check).map(|()| start.elapsed())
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
