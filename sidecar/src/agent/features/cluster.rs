//! Requests about the cluster as a whole: its members, its keys and its version.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use muster_swim::{Answer, Key, KeyChange, KeyId, KeyReport, Name, Node, Ticket, Time, View};
use smol::channel::{Sender, bounded};

use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::Reply;
#[cfg(test)]
use crate::agent::testing::StandIn;
use crate::settings::Settings;

/// The limit on pending requests to the coordinator. The core answers each within seconds.
const MAX_PENDING_REQUESTS: usize = 768;

/// Consistent reads are refused earlier, which leaves room for the operator's commands.
const MAX_PENDING_READS: usize = 512;

/// How many requests for a confirmation can wait. Further ones wait to be queued.
const CONFIRMATIONS: usize = 1024;

/// Passes the operator's commands and consistent reads to the cluster.
#[derive(Clone)]
pub(crate) struct Cluster {
    handle: Handle,
    /// The clients that wait for an answer from the core.
    pending: Rc<RefCell<BTreeMap<Ticket, Reply<Answer>>>>,
    keys: Rc<RefCell<KeySettings>>,
    #[cfg(test)]
    pub(crate) coordinator: Option<Rc<StandIn<ViewRequest, View>>>,
    #[cfg(test)]
    pub(crate) survivors: Option<Rc<StandIn<Vec<Name>, ()>>>,
}

/// A request that the coordinator answers with a view.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ViewRequest {
    /// The latest view.
    Confirm,
    /// The view that removes a member. With `force`, the member may be reachable.
    Remove { name: String, force: bool },
}

/// An operation on the cluster's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyCommand {
    /// List each member's keys.
    Look,
    /// Install a key on all members, for decryption only.
    Add(Key),
    /// Install a key that this member already has on all members.
    Spread(KeyId),
    /// Make all members encrypt with this key.
    Use(KeyId),
    /// Remove a key from all members.
    Remove {
        /// The key.
        id: KeyId,
        /// How long it is still accepted for decryption; `None` for the `key_grace` setting.
        grace: Option<Duration>,
        /// Remove it even if a member may still need it.
        force: bool,
    },
}

/// The settings that key commands depend on. A reload can change them.
#[derive(Default)]
pub(crate) struct KeySettings {
    /// As an absolute path.
    pub(crate) file: Option<PathBuf>,
    pub(crate) grace: Duration,
    /// Otherwise `grace` is only an upper limit, and the core retires a key as soon as it can.
    pub(crate) is_grace_given: bool,
}

impl KeySettings {
    pub(crate) fn new(settings: &Settings) -> KeySettings {
        KeySettings {
            file: settings.key_file.as_deref().map(crate::agent::absolute),
            grace: settings.key_grace,
            is_grace_given: settings.is_given("key_grace"),
        }
    }

    fn start(&self, command: KeyCommand, node: &mut Node, now: Time) -> Ticket {
        let change = match command {
            KeyCommand::Look => KeyChange::Look,
            KeyCommand::Add(key) => KeyChange::Add(key),
            KeyCommand::Spread(id) => KeyChange::Spread(id),
            KeyCommand::Use(id) => KeyChange::Use(id),
            KeyCommand::Remove {
                id,
                grace: None,
                force: false,
            } if !self.is_grace_given => return node.retire_key(id, self.grace, now),
            KeyCommand::Remove { id, grace, force } => KeyChange::Remove {
                id,
                grace: grace.unwrap_or(self.grace),
                force,
            },
        };
        node.change_keys(change, now)
    }
}

impl Cluster {
    pub(super) fn new(handle: Handle) -> Cluster {
        Cluster {
            handle,
            pending: Rc::default(),
            keys: Rc::default(),
            #[cfg(test)]
            coordinator: None,
            #[cfg(test)]
            survivors: None,
        }
    }

    pub(crate) fn configure(&self, keys: KeySettings) {
        self.keys.replace(keys);
    }

    pub(crate) fn key_file(&self) -> Option<PathBuf> {
        self.keys.borrow().file.clone()
    }

    /// Adds seeds and contacts them immediately.
    pub(crate) async fn join(&self, seeds: Vec<String>) -> Result<(), CommandError> {
        let join = move |handle: &Handle, reply: Reply<()>, now| {
            handle.check_running()?;
            handle.change(|node| node.join(&seeds, now))?;
            reply.send(Ok(()));
            Ok(())
        };
        self.handle.start_in_loop(join).await
    }

    /// Asks the coordinator, and waits until this member has the view that it answers with.
    pub(crate) async fn request_view(&self, request: ViewRequest) -> Result<View, CommandError> {
        #[cfg(test)]
        if let Some(coordinator) = &self.coordinator {
            return coordinator.ask(request).await;
        }
        let limit = match request {
            ViewRequest::Confirm => MAX_PENDING_READS,
            ViewRequest::Remove { .. } => MAX_PENDING_REQUESTS,
        };
        let start = move |node: &mut Node, now| match request {
            ViewRequest::Confirm => node.confirm_view(now),
            ViewRequest::Remove { name, force } => node.remove(&name, force, now),
        };
        let (Answer::Current(view) | Answer::Removed(view)) = self.ask(limit, start).await? else {
            unreachable!("the core answers both requests with a view")
        };
        Ok(view)
    }

    /// Returns the keys that each member has afterwards.
    pub(crate) async fn change_keys(&self, command: KeyCommand) -> Result<KeyReport, CommandError> {
        let keys = Rc::clone(&self.keys);
        let start = move |node: &mut Node, now| keys.borrow().start(command, node, now);
        let Answer::Keys(report) = self.ask(MAX_PENDING_REQUESTS, start).await? else {
            unreachable!("the core answers a key command with a report")
        };
        match report.refused {
            Some(refusal) => Err(refusal.into()),
            None => Ok(report),
        }
    }

    /// Lowers the cluster version, or lets it rise again. Afterwards, the node's cluster version
    /// shows what the coordinator has decided.
    pub(crate) async fn set_downgrade(&self, is_wanted: bool) -> Result<(), CommandError> {
        let start = move |node: &mut Node, now| node.set_downgrade(is_wanted, now);
        self.ask(MAX_PENDING_REQUESTS, start).await.map(drop)
    }

    /// Recovers from a permanent loss of quorum. `wait` extends the wait for earlier leases.
    pub(crate) async fn recover(
        &self,
        survivors: Vec<Name>,
        wait: Duration,
    ) -> Result<(), CommandError> {
        #[cfg(test)]
        if let Some(stand_in) = &self.survivors {
            return stand_in.ask(survivors).await;
        }
        let recover = move |handle: &Handle, reply: Reply<()>, now| {
            handle.check_running()?;
            let recovered = handle.change(|node| node.recover(&survivors, wait, now));
            // A warning either way: a decision forced by a minority must be easy to find later.
            let survivors = Vec::from_iter(survivors.iter().map(Name::as_str)).join(",");
            match &recovered {
                Ok(()) => tracing::warn!(survivors, "quorum-recovered-by-operator"),
                Err(error) => tracing::warn!(survivors, %error, "recover-refused"),
            }
            reply.send(recovered.map_err(CommandError::Recover));
            Ok(())
        };
        self.handle.start_in_loop(recover).await
    }

    /// Lets another thread ask for the latest view. Each request is a channel for the answer:
    /// whether the coordinator has confirmed it. Requests that wait together cost one round trip.
    pub(crate) fn confirm_views(&self) -> Sender<Sender<bool>> {
        let (sender, requests) = bounded::<Sender<bool>>(CONFIRMATIONS);
        let cluster = self.clone();
        let serve = async move {
            while let Ok(first) = requests.recv().await {
                let others = std::iter::from_fn(|| requests.try_recv().ok());
                let waiting: Vec<_> = others.take(CONFIRMATIONS).chain([first]).collect();
                let is_confirmed = cluster.request_view(ViewRequest::Confirm).await.is_ok();
                for answer in waiting {
                    // Its client may have disconnected.
                    let _ = answer.try_send(is_confirmed);
                }
            }
        };
        if let Some(task) = self.handle.spawn(serve) {
            task.detach();
        }
        sender
    }

    /// Passes an answer of the core to the client that waits for it.
    pub(crate) fn on_answered(&self, ticket: Ticket, answer: Answer) {
        if let Some(reply) = self.pending.borrow_mut().remove(&ticket) {
            reply.send(Ok(answer));
        }
    }

    /// Starts a request that the core answers later, unless `limit` requests are pending.
    async fn ask(
        &self,
        limit: usize,
        start: impl FnOnce(&mut Node, Time) -> Ticket + 'static,
    ) -> Result<Answer, CommandError> {
        let pending = Rc::clone(&self.pending);
        let ask = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            if pending.borrow().len() >= limit {
                return Err(CommandError::Busy);
            }
            let ticket = handle.change(|node| start(node, now));
            pending.borrow_mut().insert(ticket, reply);
            Ok(())
        };
        let answer = self.handle.start_in_loop(ask).await?;
        if let Answer::Failed(error) = answer {
            return Err(error.into());
        }
        Ok(answer)
    }
}
