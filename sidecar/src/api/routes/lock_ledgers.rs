//! Routes for the ledger of a lock.

use std::time::Duration;

use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Method, Response, StatusCode};
use muster_swim::{LedgerRequest, LockLedgerRequest, Time, Token, limits};
use smol::Timer;

use super::handler::{Handler, RequestBody, Result, empty, unknown_parameter, whole};
use super::leases::required_token;
use super::ledgers::COPIES;
use super::takeover::REATTACH;
use crate::api::body::ResponseBody;
use crate::api::request::query::{name, number};
use crate::api::state::sessions::Holding;

/// For this long after the agent's start, an unknown token may be about to be resumed.
const RESUME_WINDOW: Duration = Duration::from_secs(5);

const RESUME_POLL: Duration = Duration::from_millis(10);

impl Handler {
    pub(super) async fn lock_ledger<B: RequestBody>(
        &self,
        method: &Method,
        lock: &str,
        query: &[(String, String)],
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let lock = name("lock name", lock)?;
        let (token, copies) = ledger_parameters(method, query)?;
        let request = match *method {
            Method::PUT => {
                let body = self.read(body, limits::LEDGER_BYTES).await?.into();
                LockLedgerRequest::Write { body, copies }
            }
            Method::DELETE => LockLedgerRequest::Delete,
            _ => LockLedgerRequest::Read,
        };
        let is_read = matches!(request, LockLedgerRequest::Read);
        self.await_resumed_holder(token).await;
        let request = LedgerRequest::OfLock {
            lock,
            token,
            request,
        };
        let contents = self.ask_ledgers(request).await?.into_body();
        if !is_read {
            return Ok(empty(StatusCode::NO_CONTENT));
        }
        let mut response = whole(StatusCode::OK, "application/octet-stream", contents.into());
        let headers = response.headers_mut();
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }

    /// After a restart, a holder's request can arrive before the one that resumes its lock.
    pub(super) async fn await_resumed_holder(&self, token: Token) {
        let clock = self.handle.clock();
        let until = (clock.now() + REATTACH).min(Time::ZERO + RESUME_WINDOW);
        while clock.now() < until && !self.sessions.is_held(&Holding::Lock(token)) {
            Timer::after(RESUME_POLL).await;
        }
    }
}

/// The token, and the number of copies for a write.
pub(super) fn ledger_parameters(
    method: &Method,
    query: &[(String, String)],
) -> Result<(Token, usize)> {
    let (mut token, mut copies) = (Vec::new(), COPIES);
    for pair @ (key, value) in query {
        match (key.as_str(), method == Method::PUT) {
            ("copies", true) => copies = number("copies", value)? as usize,
            ("token", true) | (_, false) => token.push(pair.clone()),
            (_, true) => return Err(unknown_parameter(key, "token, copies")),
        }
    }
    Ok((required_token(&token)?, copies))
}
