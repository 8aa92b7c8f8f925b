//! The key file. It is read at startup, on a reload and when it changes, and is rewritten when the
//! cluster's keys change.
//!
//! Each line has one key in base64, and the first key encrypts. A key may be followed by
//! `until=SECONDS`, the Unix time at which it expires, or by `new`, meaning that it was added but
//! has never been used to encrypt, or by `private`, which stops the exchange of keys. Lines that
//! start with `#` are comments, except for `# generation N`, which counts the changes.

pub(super) mod file;
pub(super) mod of_user;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_swim::{Key, KeyError, Keyring, Time};
use zeroize::Zeroizing;

use crate::clock::Clock;

pub(crate) use self::file::read;

const GENERATION: &str = "generation";

/// Why a key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyFileError {
    /// The file cannot be read.
    #[error("cannot read the key file {path}: {error}; {}", advice(.error))]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The path is not a regular file.
    #[error(
        "the key file {path} is {what}: use a regular file, because the agent rereads it and \
         replaces it when the keys change; `muster keys generate FILE` creates one"
    )]
    NoFile {
        /// The path.
        path: PathBuf,
        /// Its file type, such as "a directory".
        what: &'static str,
    },
    /// The file is too large to be a key file.
    #[error("the key file {path} is larger than {} KiB: check that --key-file names the right file", file::FILE_BYTES / 1024)]
    TooLong {
        /// The file.
        path: PathBuf,
    },
    /// The file's permissions are too open.
    #[error(
        "the key file {path} is world-readable or writable by other users (mode {mode:04o}): run \
         `chmod 600` on it, and rotate the keys if someone else may have read it"
    )]
    Open {
        /// The file.
        path: PathBuf,
        /// Its mode.
        mode: u32,
    },
    /// A key or the keyring is invalid. The message never quotes the file's contents.
    #[error("{path}:{line}: {error}")]
    Line {
        /// The file.
        path: PathBuf,
        /// The line number, from 1; 0 for the file as a whole.
        line: usize,
        /// The cause.
        error: KeyError,
    },
    /// The `# generation` line is invalid or repeated. Ignoring it would give the other members'
    /// keyring precedence, and this file's keys would be lost.
    #[error(
        "{path}:{line}: `# generation` must appear only once, followed by a whole number that \
         counts the key changes: restore the line, or delete it to let the other members' keyring \
         take precedence over this one"
    )]
    Generation {
        /// The file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
    },
    /// The system's random number generator failed.
    #[error("cannot generate a key: {0}")]
    Random(io::Error),
    /// A key is followed by unexpected text.
    #[error(
        "{path}:{line}: a key may be followed only by `new`, `private` or `until=SECONDS` (a Unix time)"
    )]
    Words {
        /// The file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
    },
}

/// The next step after a read error. Suggests a new key only if the file does not exist.
fn advice(error: &io::Error) -> &'static str {
    let known = [
        (
            io::ErrorKind::NotFound,
            "copy the key file from another member, or for a new cluster create it with `muster \
             keys generate FILE`",
        ),
        (
            io::ErrorKind::PermissionDenied,
            "make the agent's user its owner, with mode 0600",
        ),
    ];
    let found = known.iter().find(|(kind, _)| *kind == error.kind());
    found.map_or(
        "fix this error, or choose another file with --key-file",
        |(_, words)| words,
    )
}

impl KeyFileError {
    pub(super) fn is_missing(&self) -> bool {
        if let KeyFileError::Unreadable { error, .. } = self {
            return error.kind() == io::ErrorKind::NotFound;
        }
        false
    }
}

/// Generates a random key.
pub(crate) fn generate() -> io::Result<Key> {
    let mut bytes = Zeroizing::new([0; 32]);
    super::fill_random(&mut *bytes)?;
    Ok(Key::new(*bytes))
}

/// The contents of a key file.
pub(crate) struct Parsed {
    pub(crate) ring: Keyring,
    /// The number as written in the file. The keyring caps its own copy.
    pub(crate) generation: u64,
}

/// Parses the text of a key file. `path` is used only in errors.
pub(crate) fn parse(path: &Path, text: &str, clock: &Clock) -> Result<Parsed, KeyFileError> {
    let (mut generation, mut keys, mut new) = (None, Vec::new(), Vec::new());
    let mut private = Vec::new();
    // Some editors put a byte order mark before the first line.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    for (at, line) in text.lines().enumerate() {
        let (line, at) = (line.trim(), at + 1);
        if let Some(number) = generation_in(line) {
            let number = number.parse().ok().filter(|_| generation.is_none());
            generation = Some(number.ok_or_else(|| KeyFileError::Generation {
                path: path.into(),
                line: at,
            })?);
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut words = line.split_whitespace();
        let key = Key::parse(words.next().unwrap_or_default());
        let key = key.map_err(|error| KeyFileError::Line {
            path: path.into(),
            line: at,
            error,
        })?;
        let until = match (words.next(), words.next()) {
            (None, _) => None,
            (Some("new"), None) => {
                new.push(key.id());
                None
            }
            (Some(word), None) if word.eq_ignore_ascii_case("private") => {
                private.push(key.id());
                None
            }
            (Some(word), more) => {
                let until = until(word, clock).filter(|_| more.is_none());
                Some(until.ok_or_else(|| KeyFileError::Words {
                    path: path.into(),
                    line: at,
                })?)
            }
        };
        keys.push((key, until));
    }
    let generation = generation.unwrap_or(0);
    let ring = Keyring::new(generation, keys).map_err(|error| KeyFileError::Line {
        path: path.into(),
        line: 0,
        error,
    })?;
    let ring = ring.with_new(&new).with_private(&private);
    Ok(Parsed { ring, generation })
}

/// The text after `# generation`. Tolerates the variations in case and punctuation of manual edits.
fn generation_in(line: &str) -> Option<&str> {
    let rest = line.strip_prefix('#')?.trim_start();
    let (word, rest) = rest.split_at_checked(GENERATION.len())?;
    let is_whole_word = !rest.starts_with(|next: char| next.is_alphanumeric());
    let matches = word.eq_ignore_ascii_case(GENERATION) && is_whole_word;
    matches.then(|| rest.trim_matches([' ', '\t', ':', '=']))
}

fn until(word: &str, clock: &Clock) -> Option<Time> {
    let seconds = word.strip_prefix("until=")?.parse().ok()?;
    // Rejects times that `SystemTime` cannot represent.
    let wall = UNIX_EPOCH.checked_add(Duration::from_secs(seconds))?;
    Some(to_node_time(wall, clock))
}

/// Converts a wall-clock time to the node's clock. A time in the past becomes now.
fn to_node_time(wall: SystemTime, clock: &Clock) -> Time {
    let left = wall.duration_since(SystemTime::now()).unwrap_or_default();
    clock.now() + left
}

/// Renders a keyring as the text of a key file.
pub(crate) fn render(ring: &Keyring, clock: &Clock) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(file::FILE_BYTES));
    text.push_str("# Cluster keys; the first one encrypts. Written by muster.\n");
    text.push_str(&format!("# {GENERATION} {}\n", ring.generation()));
    for (key, info) in ring.keys().zip(ring.infos()) {
        text.push_str(&key.reveal());
        if let Some(until) = info.until {
            let wall = clock.wall(until).duration_since(UNIX_EPOCH);
            let seconds = wall.unwrap_or_default().as_secs();
            text.push_str(&format!(" until={seconds}"));
        }
        if info.is_new {
            text.push_str(" new");
        }
        if ring.private().contains(&info.id) {
            text.push_str(" private");
        }
        text.push('\n');
    }
    text
}

/// The result of loading the key file.
#[derive(Debug)]
pub(super) struct LoadedKeys {
    /// None if all traffic is plaintext.
    pub(super) ring: Option<Keyring>,
    /// The file's revision: a count of the external changes that the agent has seen.
    pub(super) revision: u64,
}
