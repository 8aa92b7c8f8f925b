//! Counts a listener's connections by host, for other threads.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

#[derive(Debug, Default)]
pub(crate) struct ConnectedHosts {
    /// Set when the listener starts.
    pub(crate) limit: OnceLock<usize>,
    counts: Mutex<BTreeMap<IpAddr, usize>>,
}

/// Counts one connection until it is dropped.
pub(crate) struct Counted<'a>(&'a ConnectedHosts, IpAddr);

impl ConnectedHosts {
    pub(crate) fn add(&self, host: IpAddr) -> Counted<'_> {
        *self.counts().entry(host).or_default() += 1;
        Counted(self, host)
    }

    /// The host with the most connections, their number, and the number of all.
    pub(crate) fn largest(&self) -> Option<(IpAddr, usize, usize)> {
        let counts = self.counts();
        let (host, own) = counts.iter().max_by_key(|(_, count)| **count)?;
        Some((*host, *own, counts.values().sum()))
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<IpAddr, usize>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let mut counts = self.0.counts();
        if let Some(count @ 2..) = counts.remove(&self.1) {
            counts.insert(self.1, count - 1);
        }
    }
}
