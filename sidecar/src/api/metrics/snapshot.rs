//! A consistent snapshot of the values that the metrics report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use muster_client::shapes::OpenProblem;
use muster_client::shapes::{ENDPOINT_EVENT_TYPES, SHARD_EVENT_TYPES};
use muster_swim::{Agreement, App, LinkState, MemberInfo, Node, ShardStats, Stats, Time};
use strum::IntoEnumIterator;

use super::process;
use crate::agent::StoreMetrics;
use crate::api::listener::{ListenerName, Traffic};
use crate::api::routes::problems::open_problems;
use crate::api::state::Shared;
use crate::api::state::client_limits;
use crate::api::state::readiness::why_not_ready;
use crate::catalog::SharedCatalog;
use crate::shapes::{EVENT_TYPES, RESET, STATES, is_removed};

#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) cluster: String,
    pub(super) name: String,
    pub(super) zone: String,
    pub(super) instance: u64,
    pub(super) incarnation: u32,
    /// The number of members in each state.
    pub(super) states: BTreeMap<&'static str, u64>,
    /// The number of dead members that an operator has removed.
    pub(super) removed: u64,
    pub(super) agreement: Agreement,
    pub(super) is_coordinator: bool,
    pub(super) fault_tolerance: usize,
    pub(super) is_ready: bool,
    pub(super) is_stuck: bool,
    pub(super) health: u8,
    pub(super) loss_percent: u8,
    /// The smoothed round-trip times to all measured members, in ascending order.
    pub(super) round_trips: Vec<Duration>,
    pub(super) buddies: usize,
    pub(super) links: Vec<(&'static str, usize)>,
    pub(super) apps: usize,
    pub(super) is_draining: bool,
    pub(super) shards: ShardStats,
    pub(super) problems: Vec<OpenProblem>,
    /// Its counters are not part of the snapshot, because other threads update them.
    pub(super) catalog: Arc<SharedCatalog>,
    pub(super) seeds: usize,
    pub(super) failing_seeds: usize,
    pub(super) stats: Stats,
    pub(super) events: Vec<(&'static str, u64)>,
    pub(super) kept_events: usize,
    pub(super) kept_event_bytes: usize,
    pub(super) subscribers: usize,
    pub(super) listeners: Vec<(ListenerName, TrafficSnapshot)>,
    pub(super) store: Option<StoreMetrics>,
    pub(super) start: Duration,
    pub(super) cpu_seconds: f64,
    pub(super) resident_bytes: Option<u64>,
    pub(super) open_descriptors: Option<u64>,
    pub(super) max_descriptors: Option<u64>,
}

/// A snapshot of one listener's counters.
#[derive(Debug)]
pub(super) struct TrafficSnapshot {
    pub(super) connections: usize,
    pub(super) refused: u64,
    pub(super) answers: Vec<(&'static str, u64)>,
}

impl Snapshot {
    pub(super) fn take(shared: &Shared) -> Snapshot {
        let clock = shared.handle.clock();
        let now = clock.now();
        let start = clock
            .wall(Time::ZERO)
            .duration_since(SystemTime::UNIX_EPOCH);
        let log = shared.handle.log().borrow();
        let (kept_events, kept_event_bytes) = log.kept();
        let kinds = EVENT_TYPES.into_iter().filter(|kind| *kind != RESET);
        let kinds = kinds.chain(SHARD_EVENT_TYPES).chain(ENDPOINT_EVENT_TYPES);
        let events = kinds.map(|kind| (kind, log.published(kind))).collect();
        let listeners =
            ListenerName::iter().map(|name| (name, shared.listeners.traffic(name).into()));
        let not_alive: Vec<_> = shared
            .handle
            .read(|node| node.members_not_alive().collect());
        let conditions = shared.features.history.known_conditions();
        let pressures = shared.listeners.pressures();
        let of_clients = pressures
            .iter()
            .map(|of| client_limits::problem(of, "a client"))
            .collect();
        let problems = open_problems(shared, &not_alive, Some(conditions), of_clients);
        let ready = shared.handle.waits_for().is_none();
        shared.handle.read(|node| Snapshot {
            is_ready: ready && why_not_ready(node, now).is_none(),
            is_stuck: shared.handle.is_stuck(),
            events,
            kept_events,
            kept_event_bytes,
            subscribers: log.readers(),
            listeners: listeners.collect(),
            store: shared.info.store.clone(),
            problems: problems.problems,
            catalog: Arc::clone(shared.features.services.catalog()),
            start: start.unwrap_or_default(),
            cpu_seconds: process::cpu_seconds(),
            resident_bytes: process::resident_bytes(),
            open_descriptors: process::open_descriptors(),
            max_descriptors: process::max_descriptors(),
            ..Snapshot::of_node(node, &not_alive, now)
        })
    }

    /// Fills in the values that come from the node.
    fn of_node(node: &Node, not_alive: &[MemberInfo], now: Time) -> Snapshot {
        let me = node.me();
        let agreement = node.agreement(now);
        let mut states: BTreeMap<_, _> = STATES.into_iter().map(|state| (state, 0)).collect();
        let (mut alive, mut removed) = (node.remembered() as u64, 0);
        for member in not_alive {
            alive -= 1;
            *states.entry(member.state.as_str()).or_default() += 1;
            removed += u64::from(is_removed(member, node));
        }
        states.insert(muster_swim::State::Alive.as_str(), alive);
        let mut round_trips: Vec<_> = node.round_trips().collect();
        round_trips.sort_unstable();
        let is_coordinator = agreement.lease_left.is_some();
        Snapshot {
            cluster: node.identity().cluster.to_string(),
            name: me.name.to_string(),
            zone: me.tags.value("zone").unwrap_or_default().to_owned(),
            instance: me.instance.0,
            incarnation: me.incarnation.0,
            states,
            removed,
            is_coordinator,
            fault_tolerance: node.fault_tolerance(now),
            agreement,
            is_ready: false,
            is_stuck: false,
            health: node.health(),
            loss_percent: node.loss(me.name.as_str()).map_or(0, |loss| loss.percent),
            round_trips,
            buddies: buddies(node),
            links: links(node),
            apps: node
                .apps()
                .iter()
                .filter(|(_, app)| App::is_up(app))
                .count(),
            is_draining: node.services().is_draining(),
            shards: node.shards().stats(),
            problems: Vec::new(),
            catalog: Arc::new(SharedCatalog::new(0)),
            seeds: node.seeds().len(),
            failing_seeds: node
                .seed_errors()
                .filter(|(_, error)| error.is_some())
                .count(),
            stats: node.stats().clone(),
            events: Vec::new(),
            kept_events: 0,
            kept_event_bytes: 0,
            subscribers: 0,
            listeners: Vec::new(),
            store: None,
            start: Duration::ZERO,
            cpu_seconds: 0.0,
            resident_bytes: None,
            open_descriptors: None,
            max_descriptors: None,
        }
    }

    /// The name and the count of each problem of a type.
    pub(super) fn problems_of<'a>(&'a self, what: &'a str) -> impl Iterator<Item = (&'a str, u64)> {
        let own = self
            .problems
            .iter()
            .filter(move |problem| problem.what == what);
        own.map(|problem| (problem.name.as_deref().unwrap_or_default(), problem.count))
    }

    /// The same for the first `most` by name, whose alerts thus stay, and for as many of the
    /// newest, so that a new failure raises one.
    pub(super) fn named_problems(
        &self,
        what: &str,
        most: usize,
    ) -> impl Iterator<Item = (&str, u64)> {
        let own: Vec<_> = self.problems.iter().filter(|of| of.what == what).collect();
        let mut newest = own.clone();
        newest.sort_by(|one, other| other.since.cmp(&one.since));
        let mut named = BTreeMap::new();
        for order in [own, newest] {
            let mut seen = std::collections::BTreeSet::new();
            let all = order
                .into_iter()
                .map(|of| (of.name.as_deref().unwrap_or_default(), of.count));
            named.extend(all.filter(|(name, _)| seen.insert(*name)).take(most));
        }
        named.into_iter()
    }

    /// The given quantile, from 0 to 1, of the round-trip times.
    pub(super) fn round_trip(&self, part: f64) -> Option<Duration> {
        let last = self.round_trips.len().checked_sub(1)?;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            clippy::cast_precision_loss,
            reason = "the result is an index into a short list"
        )]
        let at = (last as f64 * part).round() as usize;
        self.round_trips.get(at).copied()
    }
}

fn buddies(node: &Node) -> usize {
    let places = node.rings();
    let neighbours = places
        .iter()
        .flat_map(|place| [&place.predecessor, &place.successor])
        .flatten();
    let mut names: Vec<_> = neighbours.map(|member| &member.name).collect();
    names.sort_unstable();
    names.dedup();
    names.len()
}

fn links(node: &Node) -> Vec<(&'static str, usize)> {
    let mut counts = [("opening", 0), ("up", 0), ("down", 0)];
    for link in node.links() {
        let [(_, opening), (_, up), (_, down)] = &mut counts;
        match link.state {
            LinkState::Opening => *opening += 1,
            LinkState::Up => *up += 1,
            LinkState::Down { .. } => *down += 1,
        }
    }
    counts.into()
}

impl From<&Traffic> for TrafficSnapshot {
    fn from(traffic: &Traffic) -> TrafficSnapshot {
        let counts = traffic.answers.iter().map(std::cell::Cell::get);
        TrafficSnapshot {
            connections: traffic.connections.get(),
            refused: traffic.refused.get(),
            answers: Traffic::CLASSES.into_iter().zip(counts).collect(),
        }
    }
}
