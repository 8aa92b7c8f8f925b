//! Keeps the tags that were changed through the API across restarts of the agent.
//!
//! `state` merges them with the settings, and `file` stores them. A change is stored before it is
//! published, so that a restart cannot undo what was reported as done.

mod file;
mod state;

use std::io;
use std::path::PathBuf;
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
use crate::agent::command::CommandError;
use crate::agent::handle::{Feature, Handle};
use crate::agent::state_file::Location;
use crate::settings::Settings;

/// How long a change waits for the disk. The clients give up after twice that.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a start, a reload and a stop wait for the disk.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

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

impl Feature for TagStore {
    fn deliver(&mut self, _: &Handle) {}
}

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

impl Handle {
    /// Updates the file, so that a change that the settings have overridden cannot return.
    pub(crate) async fn start_tags(&self, store: TagStore) {
        *self.feature() = store;
        self.update_tag_file();
        self.tags_stored().await;
    }

    pub(crate) fn tags(&self) -> TagState {
        TagState {
            configured: self.feature::<TagStore>().configured.clone(),
            published: self.read(|node| node.me().tags),
        }
    }

    /// Call it after a reload has changed the node's tags.
    pub(in crate::agent) fn configure_tags(&self, settings: &Settings) {
        self.feature::<TagStore>().configured = settings.tags.clone();
        self.update_tag_file();
    }

    /// Makes all of these changes, or none.
    pub(crate) async fn change_tags(&self, changes: TagChanges) -> Result<(), TagFailure> {
        let Some(file) = self.feature::<TagStore>().file.clone() else {
            let change = self.run_in_loop(move |handle, now| {
                handle.check_running()?;
                let tags = handle.tags().with(&changes)?.published;
                handle.change(|node| node.set_tags(tags, now));
                Ok(())
            });
            return Ok(change.await?);
        };
        let (path, turn) = (
            file.path.clone(),
            Arc::clone(&self.feature::<TagStore>().turn),
        );
        let change = async {
            let turn = turn.lock_arc().await;
            let (handle, (answer, answered)) = (self.clone(), bounded(1));
            // A task of its own keeps the turn during the write, even if the client gives up.
            let task = self.spawn(async move {
                if let Err(failure) = handle.store_and_publish(&changes, file, &answer).await {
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
            self.check_running()?;
            let before = self.tags();
            let after = before.with(changes)?;
            if after.is_same(&before) && !self.feature::<TagStore>().is_outdated {
                let _ = answer.try_send(Ok(()));
                break;
            }
            self.feature::<TagStore>().is_used = true;
            let written = write(&file, after.clone()).await;
            written.map_err(|error| TagFailure::Storage(file.path.clone(), error))?;
            let answer = answer.clone();
            let published = self.run_in_loop(move |handle, now| {
                // During the write, a reload may have changed the tags, or the client may have got
                // the error that nothing was changed.
                let is_valid = handle.check_running().is_ok() && handle.tags().is_same(&before);
                let is_published = is_valid && answer.try_send(Ok(())).is_ok();
                if is_published {
                    handle.change(|node| node.set_tags(after.published, now));
                }
                Ok(is_published)
            });
            if published.await == Ok(true) {
                break;
            }
            self.update_tag_file();
        }
        Ok(())
    }

    /// Starts to bring the file in line with the tags. If that fails, a restart still merges the
    /// old file with the settings as a reload has.
    fn update_tag_file(&self) {
        let has_changes = self.tags().has_changes();
        let mut store = self.feature::<TagStore>();
        store.is_used |= has_changes;
        if let Some(file) = store.file.clone().filter(|_| store.is_used)
            && !std::mem::replace(&mut store.is_outdated, true)
            && let Some(task) = self.spawn(self.clone().rewrite_tag_file(file))
        {
            task.detach();
        }
    }

    /// Waits until the file has the current tags, unless the disk fails or is too slow.
    pub(crate) async fn tags_stored(&self) {
        let stored = self.until(|_| (!self.feature::<TagStore>().is_outdated).then_some(()));
        or(stored, async { _ = Timer::after(UPDATE_TIMEOUT).await }).await;
    }

    async fn rewrite_tag_file(self, file: File) {
        let (turn, mut has_failed) = (Arc::clone(&self.feature::<TagStore>().turn), false);
        loop {
            let (held, state) = (turn.lock().await, self.tags());
            let written = write(&file, state.clone()).await;
            drop(held);
            match written {
                Ok(()) if state.is_same(&self.tags()) => break,
                Ok(()) => continue,
                Err(_) if std::mem::replace(&mut has_failed, true) => {}
                Err(error) => {
                    tracing::warn!(file = %file.path.display(), %error, "tags-not-stored")
                }
            }
            Timer::after(RETRY_INTERVAL).await;
            if matches!(self.check_running(), Err(CommandError::Stopping)) {
                return;
            }
        }
        self.feature::<TagStore>().is_outdated = false;
        self.wake();
    }
}

async fn write(file: &File, state: TagState) -> io::Result<()> {
    let file = file.clone();
    blocking::run(move || file.write(&state)).await
}
