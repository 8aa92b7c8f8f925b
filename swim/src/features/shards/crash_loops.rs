//! Holds back a worker that keeps crashing, so that its group does not rebalance each time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::Time;
use crate::members::Name;

/// A worker that has run this long is not in a crash loop.
const STABLE: Duration = Duration::from_secs(30);

/// This many consecutive crashes cause no delay.
const TOLERATED: u32 = 2;

/// The delay doubles this often. It is then longer than [`STABLE`], so the moves stop.
const DOUBLINGS: u32 = 5;

/// A series of crashes is forgotten this long after the last one.
const REMEMBERED: Duration = Duration::from_secs(90);

/// Maximum number of series per group.
const SERIES: usize = 1024;

/// The number of consecutive crashes and the time of the last, by worker name (`true`) or member.
#[derive(Debug, Default)]
pub(super) struct CrashLoops(BTreeMap<(bool, Name), (u32, Time)>);

impl CrashLoops {
    /// Records that a worker has stopped without leaving.
    pub(super) fn record(&mut self, key: (bool, Name), joined: Time, now: Time) {
        self.0.retain(|_, (_, last)| now.since(*last) < REMEMBERED);
        if now.since(joined) >= STABLE {
            self.0.remove(&key);
        } else if self.0.len() < SERIES || self.0.contains_key(&key) {
            let (crashes, last) = self.0.entry(key).or_insert((0, joined));
            // Workers of one member that ran at the same time count once.
            *crashes += u32::from(joined >= *last);
            *last = now;
        }
    }

    /// How long a worker that joins now is held back.
    pub(super) fn delay(&self, key: &(bool, Name), now: Time) -> Duration {
        match self.0.get(key) {
            Some((crashes, last)) if *crashes > TOLERATED && now.since(*last) < REMEMBERED => {
                Duration::from_secs(1 << (crashes - TOLERATED).min(DOUBLINGS))
            }
            Some(_) | None => Duration::ZERO,
        }
    }
}
