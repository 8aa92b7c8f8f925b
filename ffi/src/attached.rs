//! An app that lives as long as a handle.

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::{Mutex, PoisonError};

use muster_client::{AttachmentState, question};

use crate::client::Client;
use crate::deadline::patience;
use crate::failure::{Failure, Status};
use crate::origin::{MAKE_ONE, Origin};

/// An app of the agent's member, up as long as this lives.
#[derive(Debug)]
pub struct Attached {
    origin: Origin,
    app: Mutex<muster_client::Attached>,
    descriptor: RawFd,
}

impl Attached {
    /// Attaches the app; returns once all is agreed with the agent.
    pub(crate) fn attach(
        client: &Client,
        app: &str,
        body: Option<&str>,
        timeout_ms: i64,
    ) -> Result<Attached, Failure> {
        let question = question::attach(app, None);
        let mut request = question.request().clone();
        if let Some(body) = body {
            request = request.with_body("application/json", body.as_bytes());
        }
        let app = client.within(patience(timeout_ms)).hold(&request)?;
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

    /// Nothing while the app is up; else why it no longer is.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.origin.check("attached app", MAKE_ONE)?;
        let mut app = self.app.try_lock().map_err(|_| Failure::busy("app"))?;
        match app.check() {
            Ok(None) => Ok(()),
            Ok(Some(_)) => {
                let text = "the agent ended it: attach it again";
                Err(Failure::new(Status::Broken, text))
            }
            Err(error) => Err(error.into()),
        }
    }
}
