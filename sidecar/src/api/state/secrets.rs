//! Signs and verifies what a client presents to resume a lock, a worker or an app.
//!
//! A restarted agent and a new coordinator know nothing else about the earlier holders, so they
//! must believe it.

use std::collections::BTreeSet;
use std::time::Duration;

use base64ct::{Base64UrlUnpadded, Encoding};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::agent::resume_key::{ResumeKey, SIGNATURE_BYTES};

/// The last byte of a signed secret.
const SIGNED: u8 = 0xff;

/// The number of the optional field that has the signature (design: Releases).
const FIELD: u8 = 1;

/// What follows the terms: their length, the signature and [`SIGNED`].
const SUFFIX_BYTES: usize = 2 + SIGNATURE_BYTES + 1;

/// The last parameter of an app's `resume` value.
const APP_SIGNATURE: &str = "&signature=";

pub(crate) struct Secrets {
    key: ResumeKey,
    /// Distinguishes this process from the others that use the key.
    issuer: u64,
}

/// What kind of lease a secret is for.
#[derive(Clone, Copy, Debug, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum LeaseKind {
    Lock,
    Worker,
}

/// What a client held when it was sent a secret.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Held {
    /// The end of its lease, on this process's `CLOCK_BOOTTIME`.
    pub(crate) until: Duration,
    pub(crate) shards: BTreeSet<u32>,
}

/// The encoding of [`Held`].
#[derive(Serialize, Deserialize)]
struct Terms {
    issuer: u64,
    /// On the host's clock, because the next process may be in another time namespace.
    until_nanos: i128,
    /// One bit for each shard, so that all shards of the largest group fit into a field.
    shards: Vec<u8>,
}

impl LeaseKind {
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Secrets {
    pub(crate) fn new(key: ResumeKey) -> Secrets {
        let issuer = fastrand::u64(..);
        Secrets { key, issuer }
    }

    /// Appends a field to the core's secret, whose parser ignores it.
    pub(crate) fn sign_lease(&self, kind: LeaseKind, secret: &str, held: &Held) -> String {
        let mut shards = vec![0; held.shards.last().map_or(0, |last| *last as usize / 8 + 1)];
        for shard in &held.shards {
            shards[*shard as usize / 8] |= 1 << (shard % 8);
        }
        let mut field = encode(&Terms {
            issuer: self.issuer,
            until_nanos: held.until.as_nanos() as i128 - muster_peer::boot_clock_offset(),
            shards,
        });
        field.extend((field.len() as u16).to_le_bytes());
        field.extend([SIGNED; SIGNATURE_BYTES + 1]);
        let mut bytes = Base64UrlUnpadded::decode_vec(secret).expect("a secret is in base64url");
        bytes.extend(encode(&encode(&(FIELD, field))));
        let signed_bytes = bytes.len() - SIGNATURE_BYTES - 1;
        let (message, rest) = bytes.split_at_mut(signed_bytes);
        rest[..SIGNATURE_BYTES].copy_from_slice(&self.key.sign(kind.as_str(), message));
        Base64UrlUnpadded::encode_string(&bytes)
    }

    /// `None` unless an earlier process of this agent has signed the secret.
    pub(crate) fn verify_lease(&self, kind: LeaseKind, secret: &str) -> Option<Held> {
        let bytes = Base64UrlUnpadded::decode_vec(secret).ok()?;
        if bytes.last() != Some(&SIGNED) {
            return None;
        }
        let end = bytes.len().checked_sub(SUFFIX_BYTES)?;
        let (message, rest) = bytes.split_at(end + 2);
        if !self
            .key
            .verifies(kind.as_str(), message, &rest[..SIGNATURE_BYTES])
        {
            return None;
        }
        let length = u16::from_le_bytes([message[end], message[end + 1]]);
        let terms = &message[end.checked_sub(length.into())?..end];
        let terms: Terms = postcard::from_bytes(terms).ok()?;
        // A lease from this process is either still in use, or was released with its connection.
        // A new coordinator would believe the claim of the former holder.
        if terms.issuer == self.issuer {
            return None;
        }
        let until_nanos = terms.until_nanos + muster_peer::boot_clock_offset();
        let is_set = |shard: &u32| terms.shards[*shard as usize / 8] & (1 << (shard % 8)) != 0;
        Some(Held {
            until: Duration::from_nanos(until_nanos.try_into().unwrap_or_default()),
            shards: (0..terms.shards.len() as u32 * 8).filter(is_set).collect(),
        })
    }

    /// Appends a parameter to the `resume` value of this app.
    pub(crate) fn sign_app(&self, app: &str, value: &str) -> String {
        let signature = self.key.sign(&app_subject(app), value.as_bytes());
        let signature = Base64UrlUnpadded::encode_string(&signature);
        format!("{value}{APP_SIGNATURE}{signature}")
    }

    pub(crate) fn verify_app(&self, app: &str, signed: &str) -> bool {
        let Some((value, signature)) = signed.split_once(APP_SIGNATURE) else {
            return false;
        };
        let signature = Base64UrlUnpadded::decode_vec(signature).unwrap_or_default();
        self.key
            .verifies(&app_subject(app), value.as_bytes(), &signature)
    }
}

fn app_subject(app: &str) -> String {
    format!("app {app}")
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("it serializes into memory")
}

#[cfg(test)]
mod tests {
    use muster_swim::{WorkerSecret, limits};

    use super::*;

    fn restarted(secrets: Secrets) -> Secrets {
        Secrets::new(secrets.key)
    }

    /// The secret of a worker as the core issues it.
    fn unsigned() -> String {
        let secret = (7u64, 9u64, 1u64, "m1", "orders", limits::GROUP_SHARDS);
        Base64UrlUnpadded::encode_string(&encode(&secret))
    }

    #[test]
    fn only_the_next_process_accepts_a_secret_and_only_unchanged() {
        let (issuer, kind) = (Secrets::new(ResumeKey::generate()), LeaseKind::Worker);
        let held = Held {
            until: Duration::from_millis(86_400_123),
            shards: [0, 9, limits::GROUP_SHARDS - 1].into(),
        };
        let signed = issuer.sign_lease(kind, &unsigned(), &held);
        assert_eq!(issuer.verify_lease(kind, &signed), None);
        let other_host = Secrets::new(ResumeKey::generate());
        assert_eq!(other_host.verify_lease(kind, &signed), None);

        let next = restarted(issuer);
        assert_eq!(next.verify_lease(kind, &signed), Some(held));
        assert_eq!(next.verify_lease(LeaseKind::Lock, &signed), None);
        assert_eq!(next.verify_lease(kind, &unsigned()), None);
        let bytes = Base64UrlUnpadded::decode_vec(&signed).unwrap();
        for at in 0..bytes.len() {
            let mut edited = bytes.clone();
            edited[at] ^= 1;
            for forged in [&edited[..], &bytes[at + 1..]] {
                let verified = next.verify_lease(kind, &Base64UrlUnpadded::encode_string(forged));
                assert_eq!(verified, None, "byte {at}");
            }
        }
    }

    #[test]
    fn the_core_reads_a_signed_secret_with_all_shards_of_the_largest_group() {
        let held = Held {
            until: Duration::from_secs(u32::MAX.into()),
            shards: (0..limits::GROUP_SHARDS).collect(),
        };
        let secrets = Secrets::new(ResumeKey::generate());
        let signed = secrets.sign_lease(LeaseKind::Worker, &unsigned(), &held);
        assert_eq!(
            signed.parse::<WorkerSecret>().unwrap().to_string(),
            unsigned()
        );
    }

    #[test]
    fn the_value_of_an_app_is_valid_only_unchanged_and_for_that_app() {
        let secrets = Secrets::new(ResumeKey::generate());
        let signed = secrets.sign_app("web", "owners=7.1");
        assert!(secrets.verify_app("web", &signed));
        assert!(!secrets.verify_app("web", "owners=7.1"));
        for (app, forged) in [
            ("db", signed.clone()),
            ("web", signed.replace("7.1", "7.2")),
            ("web", format!("{signed}&owners=7.2")),
        ] {
            assert!(!secrets.verify_app(app, &forged), "{forged}");
        }
    }
}
