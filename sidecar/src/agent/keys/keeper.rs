//! Reads and writes the key file off the loop's thread, one operation at a time. A hung disk
//! therefore cannot block the loop, and a reload cannot interleave with a key change.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use muster_swim::{KeyId, KeyTicket, Keyring, limits};
use smol::LocalExecutor;
use smol::channel::{Sender, unbounded};
use zeroize::Zeroizing;

use super::file::{clear_up, contents, replace};
use super::{KeyFileError, Parsed, parse};
use crate::agent::input::Input;
use crate::clock::Clock;
use crate::settings::Settings;

/// A changed file is loaded only if it stays the same for this long: it may be half written.
const SETTLE: Duration = Duration::from_millis(200);

/// An operation on the key file.
pub(crate) enum Errand {
    /// Write a keyring.
    Keep(Keep),
    /// Load the key file that these reloaded settings name.
    Load(Box<Settings>),
    /// Load the file if it has changed since this revision.
    Poll { path: PathBuf, reading: u64 },
}

/// A keyring to be written.
pub(in crate::agent) struct Keep {
    pub(in crate::agent) ticket: KeyTicket,
    pub(in crate::agent) path: Option<PathBuf>,
    pub(in crate::agent) text: Zeroizing<String>,
    pub(in crate::agent) generation: u64,
    pub(in crate::agent) primary: KeyId,
    /// The revision of the file on which the keyring is based.
    pub(in crate::agent) reading: u64,
}

/// The result of loading the key file.
#[derive(Debug)]
pub(in crate::agent) struct Taken {
    /// None without a key file.
    pub(in crate::agent) ring: Option<Keyring>,
    /// The file's revision: a count of the external changes that the agent has seen.
    pub(in crate::agent) reading: u64,
}

/// Remembers the text that was last read or written, to detect external changes.
#[derive(Default)]
pub(crate) struct Keeper {
    known: Option<(PathBuf, Zeroizing<String>)>,
    reading: u64,
    /// The error that the last poll found, so that it is logged only once.
    problem: Option<String>,
}

/// Why a keyring was not written.
#[derive(Debug, thiserror::Error)]
enum NotKept {
    #[error("the file was modified by another process and has not been reloaded yet")]
    Edited,
    #[error(transparent)]
    Unreadable(#[from] KeyFileError),
    #[error(transparent)]
    Unwritable(#[from] std::io::Error),
}

impl Keeper {
    /// Loads the key file, if one is configured. Blocks.
    pub(in crate::agent) fn load(
        &mut self,
        path: Option<&Path>,
        clock: &Clock,
    ) -> Result<Taken, KeyFileError> {
        let Some(path) = path else {
            self.learn(None);
            let reading = self.reading;
            return Ok(Taken {
                ring: None,
                reading,
            });
        };
        clear_up(path);
        self.accept(path, contents(path)?, clock)
    }

    /// Loads the file if it has changed since `reading`. Blocks.
    ///
    /// Comparing the contents works for every way to replace a file, including a swapped symbolic
    /// link, and on network file systems, where inotify reports nothing.
    fn poll(&mut self, path: &Path, reading: u64, clock: &Clock) -> Option<Taken> {
        let changed = contents(path).and_then(|text| {
            let known = self.known.as_ref().filter(|_| reading == self.reading);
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
    ) -> Result<Taken, KeyFileError> {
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
        self.learn(Some((path.into(), text)));
        Ok(Taken {
            ring: Some(ring),
            reading: self.reading,
        })
    }

    /// The number of external changes seen so far.
    pub(in crate::agent) fn reading(&self) -> u64 {
        self.reading
    }

    fn learn(&mut self, found: Option<(PathBuf, Zeroizing<String>)>) {
        if self.known != found {
            self.known = found;
            self.reading += 1;
        }
    }

    /// Writes a keyring, unless that would overwrite an external change. Blocks.
    fn keep(&mut self, keep: &Keep) -> Result<(), NotKept> {
        let Some(path) = &keep.path else {
            return Ok(());
        };
        let known = self.known.as_ref().filter(|(of, _)| of == path);
        let (Some((_, known)), true) = (known, keep.reading == self.reading) else {
            // The file was reloaded after this keyring was derived from it.
            return Err(NotKept::Edited);
        };
        match contents(path) {
            // Another agent that shares the file may have written the same keys.
            Ok(found) if found != *known && !says_the_same(&found, &keep.text) => {
                return Err(NotKept::Edited);
            }
            Ok(_) => {}
            // A deleted file is recreated.
            Err(error) if error.is_missing() => {}
            Err(error) => return Err(error.into()),
        }
        replace(path, &keep.text)?;
        self.known = Some((path.clone(), keep.text.clone()));
        Ok(())
    }

    /// Starts the task that runs the operations in order, so the file ends up with the last
    /// keyring.
    pub(in crate::agent) fn start(
        self,
        executor: &LocalExecutor<'static>,
        inputs: Sender<Input>,
        clock: &Clock,
    ) -> Sender<Errand> {
        let (sender, errands) = unbounded::<Errand>();
        let (mut keeper, clock) = (self, clock.clone());
        let work = async move {
            while let Ok(errand) = errands.recv().await {
                let clock = clock.clone();
                let done = smol::unblock(move || {
                    let input = keeper.run(errand, &clock);
                    (keeper, input)
                });
                let input;
                (keeper, input) = done.await;
                let _ = inputs.send(input).await;
            }
        };
        executor.spawn(work).detach();
        sender
    }

    fn run(&mut self, errand: Errand, clock: &Clock) -> Input {
        match errand {
            Errand::Keep(keep) => {
                let done = self.keep(&keep);
                let is_kept = done.is_ok();
                tell(&keep, done);
                Input::KeysKept(keep.ticket, is_kept)
            }
            Errand::Load(settings) => {
                let taken = self.load(settings.key_file.as_deref(), clock);
                Input::Loaded(settings, taken)
            }
            Errand::Poll { path, reading } => Input::KeysPolled(self.poll(&path, reading, clock)),
        }
    }
}

fn tell(keep: &Keep, done: Result<(), NotKept>) {
    let Some(path) = &keep.path else {
        return;
    };
    let (path, generation, primary) = (path.display(), keep.generation, keep.primary);
    let error = match done {
        Ok(()) => return tracing::info!(%path, generation, %primary, "keys-kept"),
        Err(error) => error,
    };
    let advice = match &error {
        NotKept::Edited => {
            "run `muster reload`, then repeat the change; the file was not overwritten"
        }
        NotKept::Unreadable(_) => "correct the file, then repeat the change",
        NotKept::Unwritable(_) => {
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
fn says_the_same(one: &str, other: &str) -> bool {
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
