//! Collects round-trip times for local clients: one collection at a time, with a cache, so that
//! readers cannot cause a flood.

mod selection;

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use muster_client::shapes::Rtt;
use muster_swim::{LatencyRow, LatencyTicket, Name, Node, State, Time};
use smol::Timer;
use smol::lock::Mutex;

use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::Reply;
use crate::shapes;
use selection::Candidate;

pub(crate) use selection::Selection;

/// How long a result is served.
const CACHED: Duration = Duration::from_secs(10);

/// The least time between the starts of two collections.
const INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of different selections that wait for a collection.
const QUEUED: usize = 4;

/// Serves the clients that ask for round-trip times.
#[derive(Clone)]
pub(crate) struct Latency {
    handle: Handle,
    state: Rc<RefCell<Collections>>,
}

#[derive(Default)]
struct Collections {
    pending: BTreeMap<LatencyTicket, Reply<Vec<LatencyRow>>>,
    cache: BTreeMap<Selection, (Time, Rc<Rtt>)>,
    /// The requests that wait for a selection keep its entry alive.
    queued: BTreeMap<Selection, Weak<()>>,
    /// Held during a collection. It guards the earliest time of the next one.
    turn: Rc<Mutex<Time>>,
}

impl Collections {
    fn cached(&mut self, selection: &Selection, now: Time) -> Option<Rc<Rtt>> {
        self.cache.retain(|_, (at, _)| now < *at + CACHED);
        self.cache.get(selection).map(|(_, rtt)| Rc::clone(rtt))
    }

    /// A place in the queue, which lasts until it is dropped.
    fn enqueue(&mut self, selection: &Selection) -> Result<Rc<()>, CommandError> {
        self.queued.retain(|_, place| place.strong_count() > 0);
        if let Some(place) = self.queued.get(selection).and_then(Weak::upgrade) {
            return Ok(place);
        }
        if self.queued.len() >= QUEUED {
            return Err(CommandError::Busy);
        }
        let place = Rc::new(());
        self.queued.insert(selection.clone(), Rc::downgrade(&place));
        Ok(place)
    }
}

impl Latency {
    pub(super) fn new(handle: Handle) -> Latency {
        Latency {
            handle,
            state: Rc::default(),
        }
    }

    fn state(&self) -> RefMut<'_, Collections> {
        self.state.borrow_mut()
    }

    pub(super) fn deliver(&self) {
        while let Some((ticket, rows)) = self.handle.change(Node::poll_latency) {
            if let Some(reply) = self.state().pending.remove(&ticket) {
                reply.send(Ok(rows));
            }
        }
    }

    /// The round-trip times between the selected members, measured now or a moment ago.
    pub(crate) async fn rtt(&self, selection: Selection) -> Result<Rc<Rtt>, CommandError> {
        let cached = || self.state().cached(&selection, self.handle.clock().now());
        if let Some(rtt) = cached() {
            return Ok(rtt);
        }
        let _place = self.state().enqueue(&selection)?;
        let turn = Rc::clone(&self.state().turn);
        let mut earliest = turn.lock().await;
        if let Some(rtt) = cached() {
            return Ok(rtt);
        }
        Timer::after(earliest.since(self.handle.clock().now())).await;
        *earliest = self.handle.clock().now() + INTERVAL;
        let (total, members) = selection.sample(self.handle.read(candidates));
        let rows = self.collect(members.iter().map(|(name, _)| name.clone()).collect());
        let rows = rows.await?;
        let (mut rtt, now) = (shapes::rtt(members, rows), self.handle.clock().now());
        (rtt.total, rtt.measured) = (total as u64, shapes::rfc3339(self.handle.clock().wall(now)));
        let rtt = Rc::new(rtt);
        let entry = (now, Rc::clone(&rtt));
        self.state().cache.insert(selection, entry);
        Ok(rtt)
    }

    async fn collect(&self, members: Vec<Name>) -> Result<Vec<LatencyRow>, CommandError> {
        let latency = self.clone();
        let start = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.measure_latency(&members, now));
            latency.state().pending.insert(ticket, reply);
            Ok(())
        };
        self.handle.start_in_loop(start).await
    }
}

fn candidates(node: &Node) -> Vec<Candidate> {
    let candidates = node.members().map(|member| Candidate {
        zone: member.tags.value("zone").map(str::to_owned),
        rtt: member.rtt,
        is_running: !matches!(member.state, State::Dead | State::Left),
        name: member.name,
    });
    candidates.collect()
}
