//! The requests about failures, waiters and moves of locks.

use std::time::Duration;

use super::{CLUSTER_WAIT, Operation, document, ignore_body, path, written};
use crate::http::uri::{query, target};
use crate::shapes::{Failure, Lock, LockReport, LockWaiters};

/// `GET /v1/locks/{name}`, including the fields that [`Lock`] lacks.
pub fn lock_report(name: &str) -> Operation<'static, LockReport> {
    Operation::new("GET", path("/v1/locks/", name), document).with_agent_wait(CLUSTER_WAIT)
}

/// `GET /v1/locks/{name}/waiters`.
pub fn lock_waiters(name: &str) -> Operation<'static, LockWaiters> {
    let target = path("/v1/locks/", name) + "/waiters";
    Operation::new("GET", target, document).with_agent_wait(CLUSTER_WAIT)
}

/// `PUT /v1/locks/{name}/failure`.
pub fn fail_lock(name: &str, token: u64, failure: &Failure) -> Operation<'static, ()> {
    fail_lock_at(&path("/v1/locks/", name), token, failure)
}

pub(crate) fn fail_lock_at(path: &str, token: u64, failure: &Failure) -> Operation<'static, ()> {
    Operation::new("PUT", format!("{path}/failure?token={token}"), ignore_body).with(failure)
}

/// `POST /v1/locks/{name}/move`.
pub fn move_lock(name: &str, to: Option<&str>, timeout: Duration) -> Operation<'static, Lock> {
    let timeout = written(timeout);
    let mut parameters = vec![("timeout", timeout.as_str())];
    parameters.extend(to.map(|to| ("to", to)));
    let target = target(&(path("/v1/locks/", name) + "/move"), &query(&parameters));
    Operation::new("POST", target, document).with_agent_wait(CLUSTER_WAIT)
}
