//! Applies reloaded settings, and connects the key file to the loop.

use muster_swim::{KeyTicket, Keyring, Plaintext, Time};

use super::super::RuntimeChanges;
use super::super::key_manager::{KeyFileManager, KeyFileOp, Reloaded, WriteKeys};
use super::super::keys::{self, LoadedKeys};
use super::EventLoop;
use crate::agent::features::{KeySettings, ReloadReply};

/// The state of reloading.
pub(super) struct Reload {
    /// The revision of the key file that the node's keys came from.
    revision: u64,
    /// The clients of the reload that is waiting for the key file, if there is one.
    running: Option<Vec<ReloadReply>>,
    /// The clients of the reload that was requested meanwhile, if there is one.
    queued: Option<Vec<ReloadReply>>,
}

impl Reload {
    /// No reload is running, and the node has the keys that were last loaded.
    pub(super) fn new(key_manager: &KeyFileManager) -> Reload {
        Reload {
            revision: key_manager.revision(),
            running: None,
            queued: None,
        }
    }
}

/// Logs the outcome of a failed reload, and reports any outcome to the clients that wait for it.
fn finish(clients: Vec<ReloadReply>, outcome: Result<Vec<&'static str>, Vec<String>>) {
    for problem in outcome.as_ref().err().into_iter().flatten() {
        tracing::error!(%problem, "settings-refused");
    }
    for client in clients {
        client.send(Ok(outcome.clone()));
    }
}

impl EventLoop {
    /// Reads the settings and the key file again. Another thread does that, because a disk or the
    /// lookup of a user may hang.
    pub(super) fn reload(&mut self, clients: Vec<ReloadReply>) {
        if self.reload.running.is_some() {
            let queued = self.reload.queued.get_or_insert_default();
            queued.retain(|client| !client.is_abandoned());
            queued.extend(clients);
            return tracing::warn!(
                consequence = "the settings will be reloaded again when the current reload \
                               finishes",
                advice = "if this persists, check that the disks of the settings and the key file, and \
                          the lookup of users, are responding",
                "reload-under-way"
            );
        }
        self.reload.running = Some(clients);
        // Its thread lives as long as the loop.
        let _ = self
            .key_manager
            .send(KeyFileOp::Reload(Box::new(self.current.clone())));
    }

    /// Completes a reload, once the settings and the key file have been read.
    pub(super) fn on_loaded(&mut self, loaded: Result<Reloaded, Vec<String>>, now: Time) {
        let clients = self.reload.running.take().unwrap_or_default();
        let outcome = loaded.and_then(|loaded| {
            self.apply_settings(loaded, now)
                .map_err(|problem| vec![problem])
        });
        finish(clients, outcome);
        if let Some(clients) = self.reload.queued.take() {
            self.reload(clients);
        }
        self.watch_keys();
    }

    /// Applies the log level, tags, timing, keys, access rules and services, or nothing if there is
    /// an error. Returns the changed settings that need a restart.
    fn apply_settings(&mut self, loaded: Reloaded, now: Time) -> Result<Vec<&'static str>, String> {
        let reloaded = *loaded.settings;
        let waiting = self.at_start.waiting_for_restart(&reloaded);
        self.current.check_partial_reload(&reloaded, &waiting)?;
        let tags = self.features.tags.current();
        let (changed, dropped) = tags.merge(&reloaded.tags);
        if let Some((_, error)) = dropped.first() {
            return Err(error.to_string());
        }
        self.features.services.check(&reloaded)?;
        let timed = self
            .handle
            .change(|node| node.set_timing(&reloaded.protocol(), now));
        self.drain_once();
        timed.map_err(|error| error.to_string())?;
        self.features.services.configure(&reloaded);
        if changed.iter().ne(tags.published.iter()) {
            self.handle.change(|node| node.set_tags(changed, now));
            self.drain_once();
        }
        self.features.tags.configure(&reloaded);
        self.features.rules.replace(*loaded.rules);
        self.apply_keys(loaded.keys, reloaded.plaintext.unwrap_or_default(), now);
        if let Some(log) = &self.log {
            log.set_level(reloaded.log_level);
        }
        tracing::info!(log_level = %reloaded.log_level, "settings-reloaded");
        let known = self.current.doubts();
        for doubt in reloaded.doubts() {
            if !known.contains(&doubt) {
                tracing::warn!(doubt, "doubtful-settings");
            }
        }
        if !waiting.is_empty() {
            tracing::warn!(settings = waiting.join(","), "restart-needed");
        }
        self.features.cluster.configure(KeySettings::new(&reloaded));
        self.current = reloaded;
        Ok(waiting)
    }

    pub(super) fn runtime_changes(&self) -> RuntimeChanges {
        RuntimeChanges {
            tags: self.features.tags.current(),
            settings: Box::new(self.current.clone()),
        }
    }

    /// Starts or resumes the checks of the key file for changes, unless a reload is reading it.
    pub(super) fn watch_keys(&self) {
        if let (Some(path), None) = (self.current.key_file.clone(), &self.reload.running) {
            let revision = self.reload.revision;
            // Its thread lives as long as the loop.
            let _ = self.key_manager.send(KeyFileOp::Watch { path, revision });
        }
    }

    /// Applies the keys of a key file that has changed.
    pub(super) fn on_keys_changed(&mut self, loaded: LoadedKeys, now: Time) {
        self.apply_keys(loaded, self.current.plaintext.unwrap_or_default(), now);
        self.watch_keys();
    }

    fn apply_keys(
        &mut self,
        LoadedKeys { ring, revision }: LoadedKeys,
        plaintext: Plaintext,
        now: Time,
    ) {
        self.reload.revision = revision;
        if let Some(ring) = &ring {
            tracing::info!(primary = %ring.primary(), ?plaintext, "keys-loaded");
        }
        self.handle
            .change(|node| node.set_keys(ring, plaintext, now));
    }

    /// Queues a write of the key file.
    pub(super) fn keep_keys(&mut self, ticket: KeyTicket, ring: &Keyring) {
        let write = WriteKeys {
            ticket,
            path: self.current.key_file.clone(),
            text: keys::render(ring, self.handle.clock()),
            generation: ring.generation(),
            primary: ring.primary(),
            revision: self.reload.revision,
        };
        // Its thread lives as long as the loop. The core limits the number of pending writes.
        let _ = self.key_manager.send(KeyFileOp::WriteKeys(write));
    }
}
