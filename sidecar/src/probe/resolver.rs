//! Resolves the host names of services and checks. Each lookup has a thread of its own, and a name
//! keeps its last addresses while the resolver is slow or fails, but not once it says that the name
//! does not exist.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use dns_lookup::LookupErrorKind;
use smol::Timer;
use smol::future::or;
use smol::lock::OnceCell;

use super::denial;
use crate::service::Host;

/// How long an answer is used before the resolver is asked again.
pub(crate) const REFRESH: Duration = Duration::from_secs(5);

/// The same for a name that has no address.
pub(crate) const RETRY: Duration = Duration::from_secs(1);

/// How long a caller waits for a new answer before it takes the last one.
const PATIENCE: Duration = Duration::from_millis(50);

/// The most names that are kept, the most lookups at a time, and the most addresses of a name.
const NAMES: usize = 2048;
const LOOKUPS: usize = 128;
const ADDRESSES: usize = 16;

/// The addresses of each name.
pub(crate) type Known = BTreeMap<String, Vec<IpAddr>>;

#[derive(Clone)]
struct Lookup {
    began: Instant,
    /// `None` if the resolver has failed.
    answer: Arc<OnceCell<Option<Vec<IpAddr>>>>,
}

#[derive(Clone, Default)]
struct Entry {
    earlier: Vec<IpAddr>,
    lookup: Option<Lookup>,
}

thread_local! {
    /// An agent and a wrapper each run all their checks on one thread.
    static ENTRIES: RefCell<BTreeMap<String, Entry>> = const { RefCell::new(BTreeMap::new()) };
}

impl Lookup {
    fn start(name: &str) -> Option<Lookup> {
        let lookup = Lookup {
            began: Instant::now(),
            answer: Arc::default(),
        };
        let (name, answer) = (name.to_owned(), Arc::clone(&lookup.answer));
        let work = move || _ = answer.set_blocking(look_up(&name));
        let thread = thread::Builder::new().name("muster-resolver".to_owned());
        thread.spawn(work).ok().map(|_| lookup)
    }
}

/// Blocks. The list is empty if the name has no address, and `None` if that is unknown.
fn look_up(name: &str) -> Option<Vec<IpAddr>> {
    let found = match dns_lookup::lookup_host(name) {
        Ok(found) => found,
        Err(error) => {
            let is_denial = matches!(
                error.kind(),
                LookupErrorKind::NoName | LookupErrorKind::NoData
            );
            return (is_denial && denial::is_confirmed(name)).then(Vec::new);
        }
    };
    let mut found = Vec::from_iter(found.map(|address| address.to_canonical()));
    // A rotated answer is no change. IPv4 comes first.
    found.sort();
    found.dedup();
    found.truncate(ADDRESSES);
    Some(found)
}

impl Entry {
    fn addresses(&self) -> &[IpAddr] {
        let answer = self.lookup.as_ref().and_then(|of| of.answer.get());
        answer.and_then(Option::as_ref).unwrap_or(&self.earlier)
    }

    fn is_pending(&self) -> bool {
        self.lookup
            .as_ref()
            .is_some_and(|of| !of.answer.is_initialized())
    }

    fn is_due(&self) -> bool {
        let pause = if self.addresses().is_empty() {
            RETRY
        } else {
            REFRESH
        };
        !self.is_pending()
            && self
                .lookup
                .as_ref()
                .is_none_or(|of| of.began.elapsed() >= pause)
    }
}

/// The addresses to try, in order. The error is the note of a check.
pub(crate) async fn addresses(host: &Host) -> Result<Vec<IpAddr>, String> {
    let name = match host {
        Host::Ip(address) => return Ok(vec![*address]),
        Host::Loopback(_) => {
            return Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]);
        }
        Host::Name(name) => name,
    };
    let entry = ENTRIES.with_borrow_mut(|entries| refresh(name, entries));
    if let Some(lookup) = &entry.lookup {
        let limit = match entry.earlier.is_empty() {
            true => Timer::never(),
            false => Timer::at(lookup.began + PATIENCE),
        };
        or(async { _ = lookup.answer.wait().await }, async {
            _ = limit.await
        })
        .await;
    }
    match entry.addresses() {
        [] => Err(format!("cannot resolve the host name: {name}")),
        found => Ok(found.to_vec()),
    }
}

fn refresh(name: &str, entries: &mut BTreeMap<String, Entry>) -> Entry {
    let mut entry = entries.remove(name).unwrap_or_default();
    if entry.is_due() && entries.values().filter(|of| of.is_pending()).count() < LOOKUPS {
        entry = Entry {
            earlier: entry.addresses().to_vec(),
            lookup: Lookup::start(name),
        };
    }
    if entries.len() >= NAMES {
        let idle = entries.iter().filter(|(_, of)| !of.is_pending());
        let oldest = idle.min_by_key(|(_, of)| of.lookup.as_ref().map(|of| of.began));
        if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
            entries.remove(&oldest);
        }
    }
    entries.insert(name.to_owned(), entry.clone());
    entry
}

pub(crate) fn known() -> Known {
    ENTRIES.with_borrow(|entries| {
        let resolved = entries.iter().filter(|(_, of)| !of.addresses().is_empty());
        resolved
            .map(|(name, of)| (name.clone(), of.addresses().to_vec()))
            .collect()
    })
}

/// Starts with the addresses from before a restart.
pub(crate) fn restore(known: Known) {
    let entry = |(name, earlier)| {
        (
            name,
            Entry {
                earlier,
                lookup: None,
            },
        )
    };
    ENTRIES.set(known.into_iter().take(NAMES).map(entry).collect());
}
