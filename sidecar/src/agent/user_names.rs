//! The names of local users, which are looked up outside the event loop.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use smol::lock::Mutex;

use super::blocking;
use crate::access::user_name;

/// How long a name is cached. Many cron jobs start together.
const FRESH: Duration = Duration::from_secs(10);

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
        let name = blocking::run(move || user_name(uid)).await;
        let name = name.unwrap_or_else(|| uid.to_string());
        known.insert(uid, (Instant::now(), name.clone()));
        name
    }
}
