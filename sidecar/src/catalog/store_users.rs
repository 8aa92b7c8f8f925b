//! The programs that have recently asked this agent for Consul's KV store or sessions.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use xxhash_rust::xxh3::xxh3_64;

/// How long a program counts after its last request. Many read their keys only when they start.
const KEPT: Duration = Duration::from_secs(24 * 3600);

/// The most programs. Further ones are recorded as others expire.
const MOST: usize = 32;

/// What identifies a program: the address, the user agent, and the first part of the key.
type Key = (IpAddr, String, String);

#[derive(Debug, Default)]
pub(crate) struct StoreUsers(Mutex<BTreeMap<Key, StoreUser>>);

#[derive(Clone, Debug)]
pub(crate) struct StoreUser {
    pub(crate) program: String,
    /// The path and the time of its first request.
    pub(crate) path: String,
    pub(crate) since: SystemTime,
    last_request: Instant,
    is_dismissed: bool,
}

impl StoreUser {
    pub(crate) fn new(program: String, path: String) -> StoreUser {
        StoreUser {
            program,
            path,
            since: SystemTime::now(),
            last_request: Instant::now(),
            is_dismissed: false,
        }
    }
}

impl StoreUsers {
    /// Returns whether the program is new, and there is room for it.
    pub(crate) fn note_request(&self, key: &Key) -> bool {
        let mut all = self.current();
        let known = all
            .get_mut(key)
            .map(|user| user.last_request = Instant::now());
        known.is_none() && all.len() < MOST
    }

    pub(crate) fn insert(&self, key: Key, user: StoreUser) {
        let mut all = self.current();
        if all.len() < MOST {
            all.entry(key).or_insert(user);
        }
    }

    /// Those that were not dismissed, each with its ID.
    pub(crate) fn open(&self) -> Vec<(String, StoreUser)> {
        let all = self.current();
        let open = all.iter().filter(|(_, user)| !user.is_dismissed);
        open.map(|(key, user)| (id(key), user.clone())).collect()
    }

    /// Returns whether a program has this ID.
    pub(crate) fn dismiss(&self, wanted: &str) -> bool {
        let mut all = self.current();
        let found = all.iter_mut().find(|(key, _)| id(key) == wanted);
        found.map(|(_, user)| user.is_dismissed = true).is_some()
    }

    fn current(&self) -> MutexGuard<'_, BTreeMap<Key, StoreUser>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, user| user.last_request.elapsed() < KEPT);
        all
    }
}

fn id(key: &Key) -> String {
    format!("{:08x}", xxh3_64(format!("{key:?}").as_bytes()) >> 32)
}
