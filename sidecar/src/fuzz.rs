//! Entry points for the fuzz targets in `tests/fuzz`. Each accepts arbitrary bytes, and asserts the
//! invariants that must hold for every input.

use std::fs::{File, Permissions};
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;

use muster_swim::{KeyId, KeyInfo, Keyring};
use rustix::fs::{MemfdFlags, memfd_create};

use crate::agent::{KeyFileError, read_keys, render_keys};
use crate::clock::Clock;
use crate::settings::{Flags, Problem, Settings, SettingsError};
use crate::{api, cli};

/// Feeds one connection to the API. The first byte selects the client, and the second selects how
/// the rest is split into chunks.
pub fn http(input: &[u8]) {
    api::fuzz::connection(input);
}

/// Parses and validates a scenario file, without running it.
pub fn scenario(input: &[u8]) {
    let file = MemoryFile::new(input);
    match cli::check_only(&file.path) {
        Ok(scenario) => assert_eq!(scenario.check(), [], "an accepted scenario is valid"),
        Err(problems) => assert_valid_problems(&problems, input),
    }
}

/// Loads an agent's settings file.
pub fn settings(input: &[u8]) {
    let file = MemoryFile::new(input);
    match Settings::load_with(Flags::of_file((&file.path).into()), |_| None) {
        Ok(settings) => {
            assert_eq!(settings.swim.check(), [], "accepted settings are valid");
            settings.doubts();
            let again = settings.reload().expect("the file is the same");
            assert_eq!(format!("{again:?}"), format!("{settings:?}"));
        }
        Err(SettingsError(problems)) => assert_valid_problems(&problems, input),
    }
}

/// Reads a key file, and checks that writing it back preserves the keys.
pub fn key_file(input: &[u8]) {
    let (file, clock) = (MemoryFile::new(input), Clock::start());
    match read_keys(file.path.as_ref(), &clock) {
        Ok(ring) => {
            let text = render_keys(&ring, &clock);
            let file = MemoryFile::new(text.as_bytes());
            let again = read_keys(file.path.as_ref(), &clock).expect("a written key file is valid");
            assert_eq!(outline(&again), outline(&ring));
        }
        Err(
            KeyFileError::Line { line, .. }
            | KeyFileError::Generation { line, .. }
            | KeyFileError::Words { line, .. },
        ) => {
            assert!(line <= input.split(|byte| *byte == b'\n').count());
        }
        Err(KeyFileError::TooLong { .. }) => assert!(input.len() > 16 * 1024),
        Err(
            error @ (KeyFileError::Unreadable { .. }
            | KeyFileError::NoFile { .. }
            | KeyFileError::Open { .. }),
        ) => {
            let is_text = std::str::from_utf8(input).is_ok();
            assert!(!is_text, "valid UTF-8 is readable: {error}");
        }
    }
}

/// The contents of a keyring without its expiry times, which depend on the current time.
fn outline(ring: &Keyring) -> (u64, Vec<(KeyId, bool, bool)>) {
    let key = |info: KeyInfo| (info.id, info.until.is_some(), info.is_new);
    let keys = ring.infos().map(key);
    (ring.generation(), keys.collect())
}

/// Asserts that there is at least one problem, and that every line number is within the file.
fn assert_valid_problems(problems: &[Problem], input: &[u8]) {
    let lines = input.split(|byte| *byte == b'\n').count();
    assert!(!problems.is_empty(), "rejected without a reason");
    for problem in problems {
        let (line, _) = problem.position();
        assert!(line <= lines || line == usize::MAX, "{problem}");
        assert!(!problem.to_string().is_empty());
    }
}

/// An in-memory file.
struct MemoryFile {
    path: String,
    _file: File,
}

impl MemoryFile {
    fn new(text: &[u8]) -> MemoryFile {
        let file = memfd_create("fuzz", MemfdFlags::CLOEXEC).expect("memory for a file");
        let mut file = File::from(file);
        file.write_all(text).expect("memory for a file");
        file.set_permissions(Permissions::from_mode(0o600))
            .expect("the memfd belongs to this process");
        MemoryFile {
            path: format!("/proc/self/fd/{}", file.as_raw_fd()),
            _file: file,
        }
    }
}
