//! Keeps the tags that were changed through the API across restarts of the agent.
//!
//! `state` merges them with the settings, and `file` stores them. A change is stored before it is
//! published, so that a restart cannot undo what was reported as done.

mod file;
mod state;

use std::cell::{RefCell, RefMut};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use muster_client::shapes::TagChanges;
use muster_swim::Tags;
use smol::Timer;
use smol::channel::{Sender, bounded};
use smol::future::or;
use smol::lock::Mutex;

use self::file::File;
pub(crate) use self::state::TagState;
use crate::agent::blocking;
use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::state_file::Location;
use crate::settings::Settings;

/// How long a change waits for the disk. The clients give up after twice that.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a start, a reload and a stop wait for the disk.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Changes this member's tags, and keeps their file current.
#[derive(Clone)]
pub(crate) struct TagKeeper {
    handle: Handle,
    state: Rc<RefCell<TagStore>>,
}

#[derive(Default)]
pub(crate) struct TagStore {
    configured: Tags,
    file: Option<File>,
    /// Held from the start of a write until its result is published.
    turn: Arc<Mutex<()>>,
    /// Whether the file may exist.
    is_used: bool,
    /// Whether the file may differ from the tags. A task rewrites it while this is set.
    is_outdated: bool,
}

/// Why the tags were not changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TagFailure {
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(
        "cannot store the tags in {}: {}; nothing was changed, so fix that and repeat the request",
        .0.display(), .1
    )]
    Storage(PathBuf, io::Error),
}

type Answer = Sender<Result<(), TagFailure>>;

impl TagStore {
    /// Also returns the tags to start with. `previous` is from an earlier instance in this process.
    pub(crate) fn open(
        location: Option<Location<'_>>,
        settings: &Settings,
        previous: Option<TagState>,
    ) -> io::Result<(TagStore, Tags)> {
        let file = location.map(|location| File::new(location, settings));
        let state = match (&file, location) {
            (Some(file), Some(location)) if previous.is_none() => file.read(location)?,
            _ => previous,
        };
        let store = TagStore {
            configured: settings.tags.clone(),
            file,
            is_used: state.is_some(),
            ..TagStore::default()
        };
        let state = state.unwrap_or_default();
        let (tags, dropped) = state.merge(&settings.tags);
        for (key, error) in dropped {
            tracing::warn!(key, %error, "tags-not-restored");
        }
        Ok((store, tags))
    }
}

impl TagKeeper {
    pub(super) fn new(handle: Handle) -> TagKeeper {
        TagKeeper {
            handle,
            state: Rc::default(),
        }
    }

    fn state(&self) -> RefMut<'_, TagStore> {
        self.state.borrow_mut()
    }

    /// Updates the file, so that a change that the settings have overridden cannot return.
    pub(crate) async fn start(&self, store: TagStore) {
        *self.state() = store;
        self.update_file();
        self.stored().await;
    }

    pub(crate) fn current(&self) -> TagState {
        TagState {
            configured: self.state().configured.clone(),
            published: self.handle.read(|node| node.me().tags),
        }
    }

    /// Call it after a reload has changed the node's tags.
    pub(in crate::agent) fn configure(&self, settings: &Settings) {
        self.state().configured = settings.tags.clone();
        self.update_file();
    }

    /// Makes all of these changes, or none.
    pub(crate) async fn change(&self, changes: TagChanges) -> Result<(), TagFailure> {
        let Some(file) = self.state().file.clone() else {
            let keeper = self.clone();
            let change = self.handle.run_in_loop(move |handle, now| {
                handle.check_running()?;
                let tags = keeper.current().with(&changes)?.published;
                handle.change(|node| node.set_tags(tags, now));
                Ok(())
            });
            return Ok(change.await?);
        };
        let (path, turn) = (file.path.clone(), Arc::clone(&self.state().turn));
        let change = async {
            let turn = turn.lock_arc().await;
            let (keeper, (answer, answered)) = (self.clone(), bounded(1));
            // A task of its own keeps the turn during the write, even if the client gives up.
            let task = self.handle.spawn(async move {
                if let Err(failure) = keeper.store_and_publish(&changes, file, &answer).await {
                    let _ = answer.try_send(Err(failure));
                }
                drop(turn);
            });
            task.ok_or(CommandError::Stopping)?.detach();
            answered.recv().await.map_err(|_| CommandError::Stopping)?
        };
        let late = async {
            Timer::after(CHANGE_TIMEOUT).await;
            let error = io::Error::other("the disk is not responding");
            Err(TagFailure::Storage(path, error))
        };
        or(change, late).await
    }

    /// Sends a success to `answer` in the same step as it publishes the change.
    async fn store_and_publish(
        &self,
        changes: &TagChanges,
        file: File,
        answer: &Answer,
    ) -> Result<(), TagFailure> {
        while !answer.is_closed() {
            self.handle.check_running()?;
            let before = self.current();
            let after = before.with(changes)?;
            if after.is_same(&before) && !self.state().is_outdated {
                let _ = answer.try_send(Ok(()));
                break;
            }
            self.state().is_used = true;
            let written = write(&file, after.clone()).await;
            written.map_err(|error| TagFailure::Storage(file.path.clone(), error))?;
            let (keeper, answer) = (self.clone(), answer.clone());
            let published = self.handle.run_in_loop(move |handle, now| {
                // During the write, a reload may have changed the tags, or the client may have got
                // the error that nothing was changed.
                let is_valid = handle.check_running().is_ok() && keeper.current().is_same(&before);
                let is_published = is_valid && answer.try_send(Ok(())).is_ok();
                if is_published {
                    handle.change(|node| node.set_tags(after.published, now));
                }
                Ok(is_published)
            });
            if published.await == Ok(true) {
                break;
            }
            self.update_file();
        }
        Ok(())
    }

    /// Starts to bring the file in line with the tags. If that fails, a restart still merges the
    /// old file with the settings as a reload has.
    fn update_file(&self) {
        let has_changes = self.current().has_changes();
        let mut store = self.state();
        store.is_used |= has_changes;
        if let Some(file) = store.file.clone().filter(|_| store.is_used)
            && !std::mem::replace(&mut store.is_outdated, true)
            && let Some(task) = self.handle.spawn(self.clone().rewrite_file(file))
        {
            task.detach();
        }
    }

    /// Waits until the file has the current tags, unless the disk fails or is too slow.
    pub(crate) async fn stored(&self) {
        let stored = self
            .handle
            .until(|_| (!self.state().is_outdated).then_some(()));
        or(stored, async { _ = Timer::after(UPDATE_TIMEOUT).await }).await;
    }

    async fn rewrite_file(self, file: File) {
        let (turn, mut has_failed) = (Arc::clone(&self.state().turn), false);
        loop {
            let (held, state) = (turn.lock().await, self.current());
            let written = write(&file, state.clone()).await;
            drop(held);
            match written {
                Ok(()) if state.is_same(&self.current()) => break,
                Ok(()) => continue,
                Err(_) if std::mem::replace(&mut has_failed, true) => {}
                Err(error) => {
                    tracing::warn!(file = %file.path.display(), %error, "tags-not-stored")
                }
            }
            Timer::after(RETRY_INTERVAL).await;
            if matches!(self.handle.check_running(), Err(CommandError::Stopping)) {
                return;
            }
        }
        self.state().is_outdated = false;
        self.handle.wake();
    }
}

async fn write(file: &File, state: TagState) -> io::Result<()> {
    let file = file.clone();
    blocking::run(move || file.write(&state)).await
}
