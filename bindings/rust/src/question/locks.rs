//! The requests about failures, waiters and moves of locks.

use std::time::Duration;

use super::{CLUSTER_WAIT, Question, document, ignore_body, path, written};
use crate::http::uri::{query, target};
use crate::shapes::{Failure, Lock, LockReport, LockWaiters};

/// `GET /v1/locks/{name}`, including the fields that [`Lock`] lacks.
pub fn lock_report(name: &str) -> Question<'static, LockReport> {
    Question::new("GET", path("/v1/locks/", name), document).with_agent_wait(CLUSTER_WAIT)
}

/// `GET /v1/locks/{name}/waiters`.
pub fn lock_waiters(name: &str) -> Question<'static, LockWaiters> {
    let target = path("/v1/locks/", name) + "/waiters";
    Question::new("GET", target, document).with_agent_wait(CLUSTER_WAIT)
}

/// `PUT /v1/locks/{name}/failure`.
pub fn fail_lock(name: &str, token: u64, failure: &Failure) -> Question<'static, ()> {
    fail_lock_at(&path("/v1/locks/", name), token, failure)
}

pub(crate) fn fail_lock_at(path: &str, token: u64, failure: &Failure) -> Question<'static, ()> {
    Question::new("PUT", format!("{path}/failure?token={token}"), ignore_body).with(failure)
}

/// `POST /v1/locks/{name}/move`.
pub fn move_lock(name: &str, to: Option<&str>, timeout: Duration) -> Question<'static, Lock> {
    let timeout = written(timeout);
    let mut parameters = vec![("timeout", timeout.as_str())];
    parameters.extend(to.map(|to| ("to", to)));
    let target = target(&(path("/v1/locks/", name) + "/move"), &query(&parameters));
    Question::new("POST", target, document).with_agent_wait(CLUSTER_WAIT)
}
