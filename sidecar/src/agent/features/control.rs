//! Requests that concern the agent itself.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use muster_swim::{Lifecycle, Node};

use super::services::Services;
use super::tags::TagKeeper;
use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::Reply;

/// Passes requests to leave and to reload to the owner of the loop, which carries them out.
#[derive(Clone)]
pub(crate) struct Control {
    handle: Handle,
    services: Services,
    tags: TagKeeper,
    state: Rc<RefCell<Requests>>,
}

#[derive(Default)]
struct Requests {
    /// Whether the member must begin to leave.
    must_leave: bool,
    /// The clients that wait for the leave to complete.
    leaving: Vec<Reply<()>>,
    reloads: Vec<ReloadReply>,
}

/// Receives the changed settings that need a restart, or the errors in the settings.
pub(crate) type ReloadReply = Reply<Result<Vec<&'static str>, Vec<String>>>;

/// Why a reload changed nothing.
#[derive(Clone, Debug)]
pub(crate) enum ReloadError {
    /// The settings file or the key file has these errors.
    Refused(Vec<String>),
    /// The loop is not running.
    Unavailable(CommandError),
}

impl Control {
    pub(super) fn new(handle: Handle, services: Services, tags: TagKeeper) -> Control {
        Control {
            handle,
            services,
            tags,
            state: Rc::default(),
        }
    }

    fn state(&self) -> RefMut<'_, Requests> {
        self.state.borrow_mut()
    }

    /// Leaves the cluster permanently, and returns once the member has left.
    pub(crate) async fn leave(&self) -> Result<(), CommandError> {
        let control = self.clone();
        let leave = move |handle: &Handle, reply, _| {
            let mut requests = control.state();
            match handle.read(Node::lifecycle) {
                Lifecycle::Joining | Lifecycle::Member | Lifecycle::Removed => {
                    requests.must_leave = true;
                }
                Lifecycle::Leaving => {}
                Lifecycle::Left => return Err(CommandError::Stopping),
            }
            requests.leaving.push(reply);
            Ok(())
        };
        self.handle.start_in_loop(leave).await
    }

    /// Reloads the settings and the key file. Returns the changed settings that need a restart.
    pub(crate) async fn reload(&self) -> Result<Vec<&'static str>, ReloadError> {
        let control = self.clone();
        let reload = move |handle: &Handle, reply, _| {
            if let Some(app) = handle.waits_for() {
                return Err(CommandError::WaitsForApp(app));
            }
            control.state().reloads.push(reply);
            Ok(())
        };
        let outcome = self.handle.start_in_loop(reload).await;
        let outcome = outcome.map_err(ReloadError::Unavailable)?;
        self.services.applied().await;
        self.tags.stored().await;
        outcome.map_err(ReloadError::Refused)
    }

    /// Whether a client has asked to leave since the last call. Call it after each job.
    pub(crate) fn take_leave_request(&self) -> bool {
        std::mem::take(&mut self.state().must_leave)
    }

    /// The next client that has asked for a reload. Call it after each job.
    pub(crate) fn take_reload_request(&self) -> Option<ReloadReply> {
        self.state().reloads.pop()
    }

    /// Reports that the member has left. Returns whether a client has asked for that.
    pub(crate) fn confirm_leave(&self) -> bool {
        let clients = std::mem::take(&mut self.state().leaving);
        let was_asked = !clients.is_empty();
        clients.into_iter().for_each(|client| client.send(Ok(())));
        was_asked
    }
}
