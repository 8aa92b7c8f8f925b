//! The key with which an agent signs what its clients present to its next process.
//!
//! It is private to this host. Unlike the cluster key, it exists without encryption and is not
//! rotated, so no change of the keyring can cost a holder its lock.

use std::io;
use std::path::{Path, PathBuf};

use blake2::Blake2sMac256;
use blake2::digest::{KeyInit, Mac};
use zeroize::Zeroizing;

use super::state_file::{Found, Location};
use super::{blocking, fill_random};
use crate::atomic_file::{self, Lasts};

const NAME: &str = "resume-key";

const KEY_BYTES: usize = 32;

pub(crate) const SIGNATURE_BYTES: usize = 16;

/// `None` if the kernel has provided no random numbers. No signature is valid then.
pub(crate) struct ResumeKey(Option<Zeroizing<[u8; KEY_BYTES]>>);

impl ResumeKey {
    /// A key that only this process knows.
    pub(crate) fn generate() -> ResumeKey {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        ResumeKey(fill_random(&mut *key).ok().map(|()| key))
    }

    /// Reads the key of the earlier processes, or creates one. It is kept in both places, because
    /// a service manager may delete the socket's directory, and an operator the data directory.
    pub(crate) async fn load(socket: PathBuf, data_dir: Option<PathBuf>) -> ResumeKey {
        let (key, failure) = blocking::run(move || load(&socket, data_dir.as_deref())).await;
        if let Some(error) = failure {
            let consequence = "holders of locks and shards will lose them if this agent restarts";
            tracing::warn!(%error, consequence, "resume-key-not-stored");
        }
        key
    }

    /// `subject` keeps a signature from being valid for anything else.
    pub(crate) fn sign(&self, subject: &str, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
        let mut signature = [0; SIGNATURE_BYTES];
        if let Some(mac) = self.mac(subject, message) {
            signature.copy_from_slice(&mac.finalize().into_bytes()[..SIGNATURE_BYTES]);
        }
        signature
    }

    pub(crate) fn verifies(&self, subject: &str, message: &[u8], signature: &[u8]) -> bool {
        let is_valid = |mac: Blake2sMac256| mac.verify_truncated_left(signature).is_ok();
        signature.len() == SIGNATURE_BYTES && self.mac(subject, message).is_some_and(is_valid)
    }

    fn mac(&self, subject: &str, message: &[u8]) -> Option<Blake2sMac256> {
        let mac = Blake2sMac256::new((&**self.0.as_ref()?).into());
        let length = (subject.len() as u64).to_le_bytes();
        Some(
            mac.chain_update(length)
                .chain_update(subject)
                .chain_update(message),
        )
    }
}

/// Also returns an error if the key is stored nowhere.
fn load(socket: &Path, data_dir: Option<&Path>) -> (ResumeKey, Option<io::Error>) {
    let places = [
        Some(Location::NextToSocket(socket)),
        data_dir.map(Location::DataDirectory),
    ];
    let found: Vec<_> = places
        .into_iter()
        .flatten()
        .map(|place| (place, read(place)))
        .collect();
    let known = found.iter().find_map(|(_, key)| key.clone());
    let Some(key) = known.or_else(|| ResumeKey::generate().0) else {
        return (
            ResumeKey(None),
            Some(io::Error::other("cannot generate random numbers")),
        );
    };
    let (mut is_stored, mut failure) = (false, None);
    for (place, stored) in found {
        let path = place.path(NAME);
        // No client outlasts a reboot, so the file needs no sync.
        let result = match stored.as_ref() == Some(&key) {
            true => Ok(()),
            false => atomic_file::replace(&path, &*key, Lasts::UntilReboot),
        };
        match result {
            Ok(()) => is_stored = true,
            Err(error) => failure = Some(io::Error::other(format!("{}: {error}", path.display()))),
        }
    }
    (ResumeKey(Some(key)), failure.filter(|_| !is_stored))
}

/// A key that another user has planted would let that user sign, so it counts as missing.
fn read(place: Location<'_>) -> Option<Zeroizing<[u8; KEY_BYTES]>> {
    let Ok(Found::Bytes(bytes)) = place.read(NAME, KEY_BYTES as u64 + 1) else {
        return None;
    };
    Some(Zeroizing::new(Zeroizing::new(bytes)[..].try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_key_is_private_and_survives_the_loss_of_either_copy() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("muster.sock");
        let load = || load(&socket, Some(dir.path())).0;
        let signature = load().sign("lock", b"db");
        let copies = ["muster.sock.resume-key", "resume-key"].map(|name| dir.path().join(name));
        for copy in &copies {
            assert_eq!(
                fs::metadata(copy).unwrap().permissions().mode() & 0o777,
                0o600
            );
            fs::write(copy, "").unwrap();
            assert!(
                load().verifies("lock", b"db", &signature),
                "without {copy:?}"
            );
        }
        assert!(!load().verifies("worker", b"db", &signature));
        assert!(!load().verifies("lock", b"db", &signature[..1]));
        copies
            .iter()
            .for_each(|copy| fs::remove_file(copy).unwrap());
        assert!(!load().verifies("lock", b"db", &signature));
    }
}
