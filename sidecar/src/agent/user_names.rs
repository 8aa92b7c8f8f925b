//! The names and ids of users and groups, which are looked up outside the event loop.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use smol::Timer;
use smol::future::or;
use smol::lock::Mutex;

use super::blocking;
use crate::access::{CurrentRules, Rules, user_name};

/// How long a name is cached. Many cron jobs start together.
const FRESH: Duration = Duration::from_secs(10);

/// How long a request waits for a directory server, before it is recorded under the user's ID.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the names in the access rules are resolved again.
const REFRESH: Duration = Duration::from_secs(5);

/// Its lock allows one lookup at a time.
#[derive(Debug, Default)]
pub(crate) struct UserNames(Mutex<BTreeMap<u32, (Instant, String)>>);

impl UserNames {
    /// The user's name, or else its ID.
    pub(crate) async fn of(&self, uid: u32) -> String {
        let mut known = self.0.lock().await;
        known.retain(|_, (since, _)| since.elapsed() < FRESH);
        if let Some((_, name)) = known.get(&uid) {
            return name.clone();
        }
        let late = async {
            Timer::after(LOOKUP_TIMEOUT).await;
            None
        };
        let name = or(blocking::run(move || user_name(uid)), late).await;
        let name = name.unwrap_or_else(|| uid.to_string());
        known.insert(uid, (Instant::now(), name.clone()));
        name
    }
}

/// Keeps the ids of the rules current, so that a deleted user loses its access. It never returns.
pub(crate) async fn refresh_ids(current: CurrentRules) {
    loop {
        current.until(Rules::has_names).await;
        Timer::after(REFRESH).await;
        let before = current.get();
        let known = Rules::clone(&before);
        current.update_ids(&before, blocking::run(move || known.refreshed()).await);
    }
}
