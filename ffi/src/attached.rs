//! An app that is attached for as long as its handle exists.

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::{Mutex, PoisonError};

use muster_client::{AttachmentState, operations};

use crate::client::Client;
use crate::deadline::timeout;
use crate::failure::{Failure, Status};
use crate::origin::{CREATE_NEW, Origin};

/// An attached app of the local member.
#[derive(Debug)]
pub struct Attached {
    origin: Origin,
    app: Mutex<muster_client::Attached>,
    descriptor: RawFd,
}

impl Attached {
    /// Attaches the app, and waits until the agent has accepted it.
    pub(crate) fn attach(
        client: &Client,
        app: &str,
        body: Option<&str>,
        timeout_ms: i64,
    ) -> Result<Attached, Failure> {
        let operation = operations::attach(app, None);
        let mut request = operation.request().clone();
        if let Some(body) = body {
            request = request.with_body("application/json", body.as_bytes());
        }
        let app = client.within(timeout(timeout_ms)).hold(&request)?;
        Ok(Attached {
            origin: Origin::here(),
            descriptor: app.as_fd().as_raw_fd(),
            app: Mutex::new(app),
        })
    }

    pub(crate) fn descriptor(&self) -> i32 {
        if self.origin.is_here() {
            self.descriptor
        } else {
            -1
        }
    }

    /// The number of the current attachment; 0 while there is none.
    pub(crate) fn attachment(&self) -> u64 {
        if !self.origin.is_here() {
            return 0;
        }
        let app = self.app.lock().unwrap_or_else(PoisonError::into_inner);
        let is_attached = matches!(
            app.state(),
            AttachmentState::Attached | AttachmentState::LedgerClosed
        );
        if is_attached { app.attachment() } else { 0 }
    }

    /// Succeeds while the app is up. Otherwise the error is the reason why it is not.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.origin.check("attached app", CREATE_NEW)?;
        let mut app = self.app.try_lock().map_err(|_| Failure::busy("app"))?;
        match app.check() {
            Ok(None) => Ok(()),
            Ok(Some(_)) => {
                let text = "the agent has ended the app: attach it again";
                Err(Failure::new(Status::Broken, text))
            }
            Err(error) => Err(error.into()),
        }
    }
}
