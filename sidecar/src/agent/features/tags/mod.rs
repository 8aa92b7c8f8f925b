//! Keeps the tags that were changed through the API across restarts of the agent.
//!
//! `state` merges them with the settings, and `file` stores them. Unlike a drain, a change is
//! published first, and succeeds even if the disk fails: a tag may be how a host reports that.

mod file;
mod state;

use std::io;
use std::time::Duration;

use muster_swim::Tags;
use smol::Timer;
use smol::future::or;

use self::file::File;
pub(crate) use self::state::TagState;
use crate::agent::blocking;
use crate::agent::command::CommandError;
use crate::agent::handle::{Feature, Handle};
use crate::agent::state_file::Location;
use crate::settings::Settings;

/// How long clients wait for a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct TagStore {
    configured: Tags,
    file: Option<File>,
    /// The number of changes, and how many of them the file has. A task writes while they differ.
    changed: u64,
    stored: u64,
    /// Whether the file may exist.
    is_used: bool,
    /// Whether the last write has failed, or the current one is late. No client waits meanwhile.
    is_failing: bool,
}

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
        self.store_tags();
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
        self.store_tags();
    }

    /// Starts to store the node's tags. Changes that arrive during a write share the next one.
    pub(in crate::agent) fn store_tags(&self) {
        let has_changes = self.tags().has_changes();
        let mut store = self.feature::<TagStore>();
        store.is_used |= has_changes;
        let Some(file) = store.file.clone().filter(|_| store.is_used) else {
            return;
        };
        if store.changed == store.stored {
            let Some(task) = self.spawn(self.clone().write_tags(file)) else {
                return;
            };
            task.detach();
        }
        store.changed += 1;
    }

    /// Waits until the changes so far would survive a crash, unless the disk fails or is too slow.
    pub(crate) async fn tags_stored(&self) {
        let changed = self.feature::<TagStore>().changed;
        self.until(|_| {
            let store = self.feature::<TagStore>();
            (store.stored >= changed || store.is_failing).then_some(())
        })
        .await;
    }

    async fn write_tags(self, file: File) {
        loop {
            let changed = self.feature::<TagStore>().changed;
            let (state, target) = (self.tags(), file.clone());
            let late = async {
                Timer::after(WRITE_TIMEOUT).await;
                self.note_unstored_tags(&file, "the disk is not responding");
                std::future::pending().await
            };
            if let Err(error) = or(blocking::run(move || target.write(&state)), late).await {
                self.note_unstored_tags(&file, &error.to_string());
                Timer::after(RETRY_INTERVAL).await;
                if matches!(self.check_running(), Err(CommandError::Stopping)) {
                    return;
                }
                continue;
            }
            self.wake();
            let mut store = self.feature::<TagStore>();
            store.stored = changed;
            if std::mem::take(&mut store.is_failing) {
                tracing::info!("tags-stored");
            }
            if store.changed == changed {
                return;
            }
        }
    }

    fn note_unstored_tags(&self, file: &File, error: &str) {
        if !std::mem::replace(&mut self.feature::<TagStore>().is_failing, true) {
            tracing::warn!(
                file = %file.path.display(),
                error,
                consequence = "a restart of the agent would undo the latest changes of its tags",
                "tags-not-stored"
            );
            self.wake();
        }
    }
}
