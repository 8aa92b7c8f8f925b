//! Reads and writes the key file off the loop's thread, one operation at a time. A hung disk
//! therefore cannot block the loop, and a reload cannot interleave with a key change.
//!
//! The same thread polls the file, and wakes the loop only if the file has changed.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{io, thread};

use muster_swim::{KeyId, KeyTicket, limits};
use smol::channel::Sender;
use zeroize::Zeroizing;

use super::keys::LoadedKeys;
use super::keys::file::{contents, remove_stale_files, replace};
use super::keys::of_user::UserKey;
use super::keys::{KeyFileError, Parsed, parse};
use crate::access::Rules;
use crate::agent::input::Input;
use crate::clock::Clock;
use crate::settings::{Settings, SettingsError};

/// How often the key file is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A changed file is loaded only if it stays the same for this long: it may be half written.
const SETTLE: Duration = Duration::from_millis(200);

/// An operation on the key file.
pub(crate) enum KeyFileOp {
    /// Write a keyring.
    WriteKeys(WriteKeys),
    /// Read these settings again, and load the key file that they then name.
    Reload(Box<Settings>),
    /// Poll the file until it has changed since this revision, or until the next `Reload`.
    Watch { path: PathBuf, revision: u64 },
}

/// The result of [`KeyFileOp::Reload`].
#[derive(Debug)]
pub(crate) struct Reloaded {
    pub(in crate::agent) settings: Box<Settings>,
    pub(in crate::agent) keys: LoadedKeys,
    pub(in crate::agent) rules: Box<Rules>,
}

/// A keyring to be written.
pub(in crate::agent) struct WriteKeys {
    pub(in crate::agent) ticket: KeyTicket,
    pub(in crate::agent) path: Option<PathBuf>,
    pub(in crate::agent) text: Zeroizing<String>,
    pub(in crate::agent) generation: u64,
    pub(in crate::agent) primary: KeyId,
    /// The revision of the file on which the keyring is based.
    pub(in crate::agent) revision: u64,
}

/// Remembers the text that was last read or written, to detect external changes.
#[derive(Default)]
pub(crate) struct KeyFileManager {
    known: Option<(PathBuf, Zeroizing<String>)>,
    revision: u64,
    /// The error that the last poll found, so that it is logged only once.
    problem: Option<String>,
    /// Set while the agent uses it in place of a key file.
    user_key: Option<UserKey>,
}

/// Why a keyring was not written.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error("the file was modified by another process and has not been reloaded yet")]
    Edited,
    #[error(transparent)]
    Unreadable(#[from] KeyFileError),
    #[error(transparent)]
    Unwritable(#[from] io::Error),
}

impl KeyFileManager {
    /// Loads the keys that these settings select. Blocks.
    pub(in crate::agent) fn load_for(
        &mut self,
        settings: &Settings,
        clock: &Clock,
    ) -> Result<LoadedKeys, KeyFileError> {
        let mut loaded = self.load(settings.key_file.as_deref(), clock)?;
        if loaded.ring.is_some() || settings.plaintext.is_some() {
            self.user_key = None;
            return Ok(loaded);
        }
        if self.user_key.is_none() {
            self.user_key = Some(UserKey::load().map_err(KeyFileError::Random)?);
        }
        loaded.ring = self.user_key.as_ref().map(UserKey::ring);
        Ok(loaded)
    }

    /// Loads the key file, if one is configured. Blocks.
    fn load(&mut self, path: Option<&Path>, clock: &Clock) -> Result<LoadedKeys, KeyFileError> {
        let Some(path) = path else {
            self.remember(None);
            let revision = self.revision;
            return Ok(LoadedKeys {
                ring: None,
                revision,
            });
        };
        remove_stale_files(path);
        self.accept(path, contents(path)?, clock)
    }

    /// Reads the settings and their key file again, or returns the problems. Blocks.
    fn reload(&mut self, current: &Settings, clock: &Clock) -> Result<Reloaded, Vec<String>> {
        let settings = current.reload().map_err(|SettingsError(problems)| {
            Vec::from_iter(problems.iter().map(ToString::to_string))
        })?;
        let keys = self.load_for(&settings, clock);
        Ok(Reloaded {
            keys: keys.map_err(|error| vec![error.to_string()])?,
            rules: Box::new(settings.rules()),
            settings: Box::new(settings),
        })
    }

    /// Loads the file if it has changed since `revision`. Blocks.
    ///
    /// Comparing the contents works for every way to replace a file, including a swapped symbolic
    /// link, and on network file systems, where inotify reports nothing.
    fn poll(&mut self, path: &Path, revision: u64, clock: &Clock) -> Option<LoadedKeys> {
        let changed = contents(path).and_then(|text| {
            let known = self.known.as_ref().filter(|_| revision == self.revision);
            if known.is_some_and(|(of, known)| of == path && *known == text) {
                return Ok(None);
            }
            thread::sleep(SETTLE);
            if contents(path)? != text {
                return Ok(None);
            }
            self.accept(path, text, clock).map(Some)
        });
        let problem = changed.as_ref().err().map(ToString::to_string);
        if let Some(problem) = problem.as_ref().filter(|_| problem != self.problem) {
            let consequence = "this member continues with its current keys";
            tracing::error!(%problem, consequence, "settings-refused");
        }
        self.problem = problem;
        changed.ok().flatten()
    }

    /// Parses the text of the file, and remembers it.
    fn accept(
        &mut self,
        path: &Path,
        text: Zeroizing<String>,
        clock: &Clock,
    ) -> Result<LoadedKeys, KeyFileError> {
        let Parsed { ring, generation } = parse(path, &text, clock)?;
        if generation > limits::KEY_CHANGES_AHEAD {
            tracing::warn!(
                path = %path.display(),
                generation,
                consequence = "the generation is implausibly high, so members with a much lower \
                               one will reject this member's keys",
                advice = "set `# generation` in the file to the number that `muster keys list \
                          --output json` shows on another member",
                "key-file-doubtful"
            );
        }
        self.remember(Some((path.into(), text)));
        Ok(LoadedKeys {
            ring: Some(ring),
            revision: self.revision,
        })
    }

    /// The number of external changes seen so far.
    pub(in crate::agent) fn revision(&self) -> u64 {
        self.revision
    }

    fn remember(&mut self, found: Option<(PathBuf, Zeroizing<String>)>) {
        if self.known != found {
            self.known = found;
            self.revision += 1;
        }
    }

    /// Writes a keyring, unless that would overwrite an external change. Blocks.
    fn write(&mut self, write: &WriteKeys) -> Result<(), WriteError> {
        let Some(path) = &write.path else {
            return Ok(());
        };
        let known = self.known.as_ref().filter(|(of, _)| of == path);
        let (Some((_, known)), true) = (known, write.revision == self.revision) else {
            // The file was reloaded after this keyring was derived from it.
            return Err(WriteError::Edited);
        };
        match contents(path) {
            // Another agent that shares the file may have written the same keys.
            Ok(found) if found != *known && !has_same_keys(&found, &write.text) => {
                return Err(WriteError::Edited);
            }
            Ok(_) => {}
            // A deleted file is recreated.
            Err(error) if error.is_missing() => {}
            Err(error) => return Err(error.into()),
        }
        replace(path, &write.text)?;
        self.known = Some((path.clone(), write.text.clone()));
        Ok(())
    }

    /// Starts the thread that runs the operations in order, so the file ends up with the last
    /// keyring. It exits when the returned sender is dropped.
    pub(in crate::agent) fn start(
        self,
        inputs: Sender<Input>,
        clock: &Clock,
    ) -> io::Result<mpsc::Sender<KeyFileOp>> {
        let ((sender, ops), clock) = (mpsc::channel(), clock.clone());
        thread::Builder::new()
            .name("muster-keys".to_owned())
            .spawn(move || self.serve(&ops, &inputs, &clock, POLL_INTERVAL))?;
        Ok(sender)
    }

    /// Runs the operations, and polls the watched file every `interval`.
    fn serve(
        mut self,
        ops: &mpsc::Receiver<KeyFileOp>,
        inputs: &Sender<Input>,
        clock: &Clock,
        interval: Duration,
    ) {
        let mut watched: Option<(PathBuf, u64)> = None;
        let mut next_poll = Instant::now() + interval;
        loop {
            let op = if watched.is_some() || self.user_key.is_some() {
                ops.recv_timeout(next_poll.saturating_duration_since(Instant::now()))
            } else {
                ops.recv().map_err(RecvTimeoutError::from)
            };
            let input = match op {
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {
                    next_poll = Instant::now() + interval;
                    if let Some(key) = &self.user_key {
                        // The agent that fails to read it reports the cause.
                        let _ = key.store();
                    }
                    let file = watched.as_ref();
                    let changed = file.and_then(|(path, since)| self.poll(path, *since, clock));
                    let Some(loaded) = changed else { continue };
                    watched = None;
                    Input::KeysChanged(loaded)
                }
                Ok(KeyFileOp::Watch { path, revision }) => {
                    watched = Some((path, revision));
                    continue;
                }
                Ok(KeyFileOp::WriteKeys(write)) => {
                    let done = self.write(&write);
                    let is_written = done.is_ok();
                    log_write(&write, done);
                    Input::KeysWritten(write.ticket, is_written)
                }
                Ok(KeyFileOp::Reload(current)) => {
                    (watched, next_poll) = (None, Instant::now() + interval);
                    Input::Loaded(self.reload(&current, clock))
                }
            };
            if inputs.send_blocking(input).is_err() {
                return;
            }
        }
    }
}

fn log_write(write: &WriteKeys, done: Result<(), WriteError>) {
    let Some(path) = &write.path else {
        return;
    };
    let (path, generation, primary) = (path.display(), write.generation, write.primary);
    let error = match done {
        Ok(()) => return tracing::info!(%path, generation, %primary, "keys-kept"),
        Err(error) => error,
    };
    let advice = match &error {
        WriteError::Edited => {
            "run `muster reload`, then repeat the change; the file was not overwritten"
        }
        WriteError::Unreadable(_) => "correct the file, then repeat the change",
        WriteError::Unwritable(_) => {
            "give the agent write access to the file and its directory; a bind-mounted file cannot \
             be replaced, so mount its directory instead; run `muster doctor` for details"
        }
    };
    tracing::error!(
        %path,
        %error,
        consequence = "this member keeps its previous keys and reports the failure",
        advice,
        "keys-not-kept"
    );
}

/// Whether two key files have the same keys and generation. Ignores expiry times, which each agent
/// computes from its own clock.
fn has_same_keys(one: &str, other: &str) -> bool {
    fn words(line: &str) -> impl Iterator<Item = &str> {
        let words = line.split_whitespace();
        words.filter(|word| !word.starts_with("until="))
    }
    let mut pairs = one.lines().zip(other.lines());
    one.lines().count() == other.lines().count()
        && pairs.all(|(one, other)| words(one).eq(words(other)))
}

#[cfg(test)]
mod tests;
