//! Admission control. Every connection counts against the limit of its current [`Usage`], so that
//! no usage can starve another. Each limit has a reserve for clients with few connections, so that
//! no client can starve another.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::ops::{Index, IndexMut};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_swim::limits::LOCKS_WANTED;
use smol::lock::{Semaphore, SemaphoreGuardArc};
use strum::{IntoStaticStr, VariantArray};

/// The reserve is this fraction of a limit, and comes on top of it. Half of it is only for users
/// with few connections, because one user may have many processes.
const RESERVE_DIVISOR: usize = 4;

/// The connections of one usage that a client may have by using the reserve.
const FEW: usize = 8;

/// The share of a limit from which it is reported.
pub(crate) const NEAR_PERCENT: usize = 80;

/// The minimum interval between the warnings about one limit.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// How long a new connection over the idle limit may take to send its request, and the same when
/// such connections use half of their room.
const OVERFLOW_TIMEOUT: Duration = Duration::from_secs(2);
const CROWDED_TIMEOUT: Duration = Duration::from_millis(250);

/// How many clients are remembered for having missed that time.
const SILENT_CLIENTS: usize = 16;

/// What a connection is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Usage {
    /// It has no request in progress.
    Idle,
    /// A short request that needs only read access, or one that will be rejected.
    Read,
    /// An event stream, or a read that waits for a change.
    Watch,
    /// A lock, a shard worker, an attachment, an inbox or a call.
    Session,
    /// Any other request that needs app access.
    App,
    /// A request that needs admin access.
    Admin,
}

/// A value for each usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PerUsage<T>([T; Usage::VARIANTS.len()]);

/// Whom a connection is attributed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Client {
    /// `pid` is 0 for all processes in other PID namespaces.
    Process {
        uid: u32,
        pid: i32,
    },
    Host(IpAddr),
}

/// A limit that is nearly reached, and the client that uses most of it.
#[derive(Debug)]
pub(crate) struct Pressure {
    pub(crate) usage: Usage,
    pub(crate) limit: usize,
    pub(crate) open: usize,
    pub(crate) client: Client,
    pub(crate) of_client: usize,
    /// Those of all processes of the client's user.
    pub(crate) of_user: usize,
}

/// The connections of one listener.
#[derive(Debug)]
pub(crate) struct Slots {
    limits: PerUsage<usize>,
    open: PerUsage<Cell<usize>>,
    clients: RefCell<BTreeMap<Client, PerUsage<usize>>>,
    users: RefCell<BTreeMap<Client, PerUsage<usize>>>,
    logged: PerUsage<Cell<Option<Instant>>>,
    /// For new connections beyond the idle limit, until their request shows what they are for.
    overflow: Arc<Semaphore>,
    overflowing: Cell<usize>,
    /// The clients that have sent no request in time, since the overflow was last empty.
    silent: RefCell<VecDeque<Client>>,
}

/// The right to accept one connection.
pub(crate) struct Permit(Rc<Slots>, SemaphoreGuardArc);

/// One connection's share of the limits.
pub(crate) struct Slot {
    slots: Rc<Slots>,
    client: Client,
    usage: Cell<Option<Usage>>,
    /// Held until the connection has a usage.
    overflow: Cell<Option<SemaphoreGuardArc>>,
}

impl Client {
    /// The same for all processes of a user.
    fn user(self) -> Client {
        match self {
            Client::Process { uid, .. } => Client::Process { uid, pid: 0 },
            Client::Host(_) => self,
        }
    }
}

impl Usage {
    /// The name in logs and in the IDs of problems.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }

    /// A plural noun for messages.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Usage::Idle => "idle connections",
            Usage::Read => "read requests",
            Usage::Watch => "event streams and blocking queries",
            Usage::Session => "requests for locks, shards, apps, inboxes and calls",
            Usage::App => "short requests of apps",
            Usage::Admin => "admin requests",
        }
    }
}

impl PerUsage<usize> {
    /// The socket's limits in a process that may open this many files.
    pub(crate) fn limits(files: usize) -> Self {
        PerUsage(std::array::from_fn(|index| {
            let (most, divisor) = match Usage::VARIANTS[index] {
                Usage::Idle | Usage::App => (512, 16),
                Usage::Read => (256, 16),
                Usage::Watch => (1024, 8),
                Usage::Session => (LOCKS_WANTED, 2),
                Usage::Admin => (128, 16),
            };
            (files / divisor).clamp(1, most)
        }))
    }

    pub(crate) fn divided_by(self, divisor: usize) -> Self {
        PerUsage(self.0.map(|limit| limit.div_ceil(divisor)))
    }
}

impl<T> Index<Usage> for PerUsage<T> {
    type Output = T;

    fn index(&self, usage: Usage) -> &T {
        &self.0[usage as usize]
    }
}

impl<T> IndexMut<Usage> for PerUsage<T> {
    fn index_mut(&mut self, usage: Usage) -> &mut T {
        &mut self.0[usage as usize]
    }
}

impl Slots {
    pub(crate) fn new(limits: PerUsage<usize>) -> Rc<Slots> {
        Rc::new(Slots {
            limits,
            open: PerUsage::default(),
            clients: RefCell::default(),
            users: RefCell::default(),
            logged: PerUsage::default(),
            overflowing: Cell::new(0),
            silent: RefCell::default(),
            overflow: Arc::new(Semaphore::new(limits[Usage::Idle])),
        })
    }

    /// Waits until one more connection can at least be refused. Others stay in the kernel's queue.
    pub(crate) async fn permit(self: &Rc<Slots>) -> Permit {
        Permit(Rc::clone(self), self.overflow.acquire_arc().await)
    }

    pub(crate) fn pressures(&self) -> impl Iterator<Item = Pressure> {
        Usage::VARIANTS
            .iter()
            .filter_map(|usage| self.pressure(*usage))
    }

    fn pressure(&self, usage: Usage) -> Option<Pressure> {
        let (limit, open) = (self.limits[usage], self.open[usage].get());
        if open * 100 < limit * NEAR_PERCENT {
            return None;
        }
        let clients = self.clients.borrow();
        let users = self.users.borrow();
        let (of_user, of_client, client) = clients
            .iter()
            .map(|(client, own)| (users[&client.user()][usage], own[usage], *client))
            .max()?;
        // The connection pools of many healthy clients may fill the idle limit, which is harmless.
        let is_harmless = usage == Usage::Idle && of_client * 2 < limit;
        (!is_harmless).then_some(Pressure {
            usage,
            limit,
            open,
            client,
            of_client,
            of_user,
        })
    }

    fn warn(&self, usage: Usage) {
        if self.logged[usage]
            .get()
            .is_none_or(|at| at.elapsed() >= LOG_INTERVAL)
            && let Some(Pressure {
                limit,
                client,
                of_client,
                ..
            }) = self.pressure(usage)
        {
            self.logged[usage].set(Some(Instant::now()));
            let (uid, pid, from) = match client {
                Client::Process { uid, pid } => (Some(uid), Some(pid), None),
                Client::Host(host) => (None, None, Some(tracing::field::display(host))),
            };
            let (kind, held) = (usage.as_str(), of_client);
            let advice = "check this client for a connection leak";
            tracing::warn!(kind, limit, held, uid, pid, from, advice, "client-limit");
        }
    }
}

impl Permit {
    pub(crate) fn assign(self, client: Client) -> Slot {
        self.0.overflowing.update(|count| count + 1);
        let slot = Slot {
            slots: self.0,
            client,
            usage: Cell::new(None),
            overflow: Cell::new(Some(self.1)),
        };
        if slot.has_room(Usage::Idle) {
            slot.set_idle();
        }
        slot
    }
}

impl Slot {
    /// Counts the connection under `usage`. If that has no room, the error is for the client.
    pub(crate) fn claim(&self, usage: Usage) -> Result<(), String> {
        if self.check_room(usage) {
            self.set(Some(usage));
            return Ok(());
        }
        let (open, noun) = (self.slots.open[usage].get(), usage.noun());
        Err(format!(
            "{open} {noun} are already open; close some and retry. `muster problems` names the \
             client that has most of them"
        ))
    }

    /// Whether `usage` has room for this connection. Logs a warning if it has none.
    pub(crate) fn check_room(&self, usage: Usage) -> bool {
        let has_room = self.has_room(usage);
        if !has_room {
            self.slots.warn(usage);
        }
        has_room
    }

    /// This ignores the limit, which was checked when the response promised to keep the connection.
    pub(crate) fn set_idle(&self) {
        self.set(Some(Usage::Idle));
    }

    pub(crate) fn is_overflow(&self) -> bool {
        self.usage.get().is_none()
    }

    /// How long a connection in the overflow may take to send its request. While the overflow is
    /// full, all new connections wait, so a client that leaks them must not keep it full. One that
    /// has requests in progress is in a burst, and only slow to send the rest.
    pub(crate) fn timeout(&self) -> Duration {
        let has_requests = |own: &PerUsage<usize>| own.0.iter().sum::<usize>() > own[Usage::Idle];
        let is_active = self
            .slots
            .clients
            .borrow()
            .get(&self.client)
            .is_some_and(has_requests);
        if is_active || self.slots.overflowing.get() <= self.slots.limits[Usage::Idle].div_ceil(2) {
            OVERFLOW_TIMEOUT
        } else if self.slots.silent.borrow().contains(&self.client) {
            Duration::ZERO
        } else {
            CROWDED_TIMEOUT
        }
    }

    pub(crate) fn note_timeout(&self) {
        let mut silent = self.slots.silent.borrow_mut();
        silent.retain(|client| *client != self.client);
        silent.truncate(SILENT_CLIENTS - 1);
        silent.push_front(self.client);
        self.slots.warn(Usage::Idle);
    }

    fn has_room(&self, usage: Usage) -> bool {
        let slots = &self.slots;
        let (limit, open) = (slots.limits[usage], slots.open[usage].get());
        let is_few = |own: &PerUsage<usize>| own[usage] < FEW.min(limit);
        let reserve = limit / RESERVE_DIVISOR;
        open < limit
            || open < limit + reserve / 2
                && slots.clients.borrow().get(&self.client).is_none_or(is_few)
            || open < limit + reserve
                && slots
                    .users
                    .borrow()
                    .get(&self.client.user())
                    .is_none_or(is_few)
    }

    fn set(&self, usage: Option<Usage>) {
        let (slots, old) = (&self.slots, self.usage.replace(usage));
        if self.overflow.take().is_some() {
            slots.overflowing.update(|count| count - 1);
            if slots.overflowing.get() == 0 {
                slots.silent.borrow_mut().clear();
            }
        }
        for (usage, change) in [(usage, 1), (old, -1)] {
            let Some(usage) = usage else { continue };
            slots.open[usage].update(|count| count.saturating_add_signed(change));
            for (counts, key) in [
                (&slots.clients, self.client),
                (&slots.users, self.client.user()),
            ] {
                let mut counts = counts.borrow_mut();
                let own = counts.entry(key).or_default();
                own[usage] = own[usage].saturating_add_signed(change);
                if *own == PerUsage::default() {
                    counts.remove(&key);
                }
            }
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.set(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Opens connections until one is refused.
    fn fill(slots: &Rc<Slots>, pid: i32, usage: Usage) -> Vec<Slot> {
        let open = || {
            let slot = smol::block_on(slots.permit()).assign(Client::Process {
                uid: 1 + pid.unsigned_abs() / 10,
                pid,
            });
            slot.claim(usage).ok().map(|()| slot)
        };
        std::iter::from_fn(open).collect()
    }

    #[test]
    fn a_client_that_sends_nothing_keeps_only_half_of_the_overflow() {
        let slots = Slots::new(PerUsage::limits(1024));
        let open = |pid| smol::block_on(slots.permit()).assign(Client::Process { uid: 1, pid });
        let mut leaked = Vec::from_iter((0..64 + 32).map(|_| open(1)));
        assert_eq!(leaked[95].timeout(), OVERFLOW_TIMEOUT);
        assert_eq!(open(1).timeout(), CROWDED_TIMEOUT);
        open(1).note_timeout();
        assert_eq!(open(1).timeout(), Duration::ZERO);
        assert!(!open(2).is_overflow());
        leaked[0].claim(Usage::Session).unwrap();
        leaked.extend([open(1), open(1)]);
        assert_eq!(leaked[97].timeout(), OVERFLOW_TIMEOUT);
        leaked.truncate(64);
        assert!(slots.silent.borrow().is_empty());
    }

    #[test]
    fn a_client_at_the_limit_leaves_a_bounded_reserve_and_is_named() {
        let slots = Slots::new(PerUsage::limits(1024));
        let open = [1, 2, 3, 11, 21].map(|pid| fill(&slots, pid, Usage::Read));
        assert_eq!(open.each_ref().map(Vec::len), [64, 8, 0, 8, 0]);
        assert_eq!(fill(&slots, 1, Usage::App).len(), 64);
        let named = slots
            .pressures()
            .map(|of| (of.client, of.of_client, of.of_user, of.open));
        assert_eq!(
            Vec::from_iter(named),
            [(Client::Process { uid: 1, pid: 1 }, 64, 72, 80)]
        );
        drop(open);
        assert_eq!(slots.pressures().count(), 0);
        assert!(slots.clients.borrow().is_empty());
    }
}
