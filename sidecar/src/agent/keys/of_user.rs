//! The key of agents that have neither a key file nor the setting `plaintext`, and so listen on
//! loopback. Every user of a machine can reach those, so each user has a key of its own.
//!
//! The file is in `/dev/shm`, which does not depend on the environment. A unit with `PrivateTmp`
//! sees it too, and the containers of a pod share it, as they share loopback.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use muster_swim::{Key, Keyring};
use rustix::fs::OFlags;
use rustix::process::geteuid;
use zeroize::Zeroizing;

use crate::atomic_file::Draft;

const DIRECTORY: &str = "/dev/shm";

/// Ample for a key in base64.
const FILE_BYTES: usize = 128;

pub(in crate::agent) struct UserKey {
    key: Key,
    path: PathBuf,
}

impl UserKey {
    /// Reads this user's key, or creates it. Blocks.
    pub(in crate::agent) fn load() -> io::Result<UserKey> {
        UserKey::load_from(Path::new(DIRECTORY), geteuid().as_raw())
    }

    /// If the file is unusable, the agent has a key that nobody shares, and still works alone.
    fn load_from(directory: &Path, user: u32) -> io::Result<UserKey> {
        let mut own = UserKey {
            key: super::generate()?,
            path: directory.join(format!("muster-{user}.key")),
        };
        match own.store().and_then(|()| read(&own.path, user)) {
            Ok(key) => own.key = key,
            Err(error) => tracing::warn!(
                path = %own.path.display(),
                %error,
                consequence = "no other agent can join this one, or be joined",
                advice = "delete that file, or give all agents the same --key-file",
                "user-key-not-shared"
            ),
        }
        Ok(own)
    }

    /// Writes the file unless it exists. systemd deletes it when the user logs out, after which a
    /// new agent would generate another key than the running ones have. Blocks.
    pub(in crate::agent) fn store(&self) -> io::Result<()> {
        if fs::symlink_metadata(&self.path).is_ok() {
            return Ok(());
        }
        let draft = Draft::shared(&self.path, ".muster-")?;
        draft.file().write_all(self.key.reveal().as_bytes())?;
        match draft.publish_new() {
            // Another agent may have been faster.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            result => result,
        }
    }

    pub(in crate::agent) fn ring(&self) -> Keyring {
        let ring = Keyring::new(0, vec![(self.key.clone(), None)]);
        ring.expect("one key is a valid keyring")
    }
}

/// Any user can create a file with this name, and root could read it.
fn read(path: &Path, user: u32) -> io::Result<Key> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits().cast_signed())
        .open(path)?;
    let found = file.metadata()?;
    if !found.is_file() || found.uid() != user || found.mode() & 0o077 != 0 {
        return Err(io::Error::other(format!(
            "it must be a file with mode 0600 that user {user} owns"
        )));
    }
    let mut text = Zeroizing::new(String::with_capacity(2 * FILE_BYTES));
    file.take(FILE_BYTES as u64).read_to_string(&mut text)?;
    Key::parse(&text).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn load(directory: &Path, user: u32) -> UserKey {
        UserKey::load_from(directory, user).expect("there is randomness")
    }

    #[test]
    fn agents_of_one_user_share_a_key_even_after_its_file_was_deleted() {
        let (directory, user) = (tempfile::tempdir().unwrap(), geteuid().as_raw());
        let first = load(directory.path(), user);
        assert_eq!(load(directory.path(), user).key, first.key);
        fs::remove_file(&first.path).unwrap();
        first.store().unwrap();
        assert_eq!(load(directory.path(), user).key, first.key);
    }

    #[test]
    fn a_key_that_another_user_may_know_is_not_used() {
        let (directory, user) = (tempfile::tempdir().unwrap(), geteuid().as_raw());
        let planted = load(directory.path(), user);
        let victims = directory.path().join(format!("muster-{}.key", user + 1));
        fs::copy(&planted.path, victims).unwrap();
        assert_ne!(load(directory.path(), user + 1).key, planted.key);
        fs::set_permissions(&planted.path, fs::Permissions::from_mode(0o644)).unwrap();
        assert_ne!(load(directory.path(), user).key, planted.key);
    }
}
