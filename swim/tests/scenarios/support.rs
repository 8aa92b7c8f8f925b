//! Helpers shared by the scenarios.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use muster_swim::sim::{Cluster, Keeping, Launch, Options, Pid};
use muster_swim::{EventKind, Instance, State, Time};

/// How long a member on a network waits before it forms a cluster without `expect`.
pub(crate) const FOUNDING_WAIT: Duration = secs(4);

pub(crate) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(crate) const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(crate) const HOUR: Duration = secs(3600);

/// The first tenth of `range`, rounded up, or all of it with `MUSTER_SIM_FULL=1`. `MUSTER_SIM_SEED`
/// overrides both. A seed that has once failed belongs outside the range, so that it always runs.
pub(crate) fn seeds(range: Range<u64>) -> Vec<u64> {
    seeds_for_cases(range, 1)
}

/// Like [`seeds`], for a test in which `seed % cases` selects the case. Each case gets a seed.
pub(crate) fn seeds_for_cases(range: Range<u64>, cases: usize) -> Vec<u64> {
    let count = match setting::<u8>("MUSTER_SIM_FULL") {
        Some(1) => usize::MAX,
        _ => range.clone().count().div_ceil(10).max(cases),
    };
    requested_seeds().unwrap_or_else(|| range.take(count).collect())
}

/// Like [`seeds`], for a test of a statistic, which needs the whole range.
pub(crate) fn all_seeds(range: Range<u64>) -> Vec<u64> {
    requested_seeds().unwrap_or_else(|| range.collect())
}

fn requested_seeds() -> Option<Vec<u64>> {
    let asked = setting::<String>("MUSTER_SIM_SEED").map(|asked| {
        let (first, end) = asked.split_once("..").unwrap_or((&asked, ""));
        let first = first
            .parse()
            .expect("MUSTER_SIM_SEED is SEED or FIRST..END");
        first..end.parse().unwrap_or(first + 1)
    });
    asked.map(Iterator::collect)
}

pub(crate) fn options() -> Options {
    Options {
        trace_lines: setting("MUSTER_SIM_TRACE").unwrap_or(0),
        says_hash: setting("MUSTER_SIM_HASH").unwrap_or(false),
        ..Options::default()
    }
}

#[allow(
    clippy::disallowed_methods,
    reason = "environment variables select the seed of a failing test"
)]
pub(crate) fn setting<T: FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

/// Member number `at`, configured never to vote. A cluster of these has hints but no verdicts.
pub(crate) fn non_voting(at: usize) -> Launch {
    Launch {
        keeping: Keeping::Nothing,
        ..Launch::numbered(at)
    }
}

/// A cluster of `count` non-voting members that agree and have been running for a while.
pub(crate) fn settled(seed: u64, count: usize) -> (Cluster, Vec<Pid>) {
    settled_with(seed, options(), count, non_voting)
}

pub(crate) fn settled_with(
    seed: u64,
    options: Options,
    count: usize,
    launch: impl Fn(usize) -> Launch,
) -> (Cluster, Vec<Pid>) {
    let mut cluster = Cluster::new(seed, options);
    let pids = cluster.grow(count, launch);
    must(
        &mut cluster,
        secs(30),
        "the members find each other",
        Cluster::agrees,
    );
    cluster.run_for(secs(12));
    assert!(cluster.agrees(), "an idle cluster stays in agreement");
    (cluster, pids)
}

/// Advances the time until the condition holds, and returns the elapsed time. Panics if it does not
/// hold within `limit`.
pub(crate) fn must(
    cluster: &mut Cluster,
    limit: Duration,
    what: &str,
    condition: impl Fn(&Cluster) -> bool,
) -> Duration {
    let took = cluster.run_until(limit, condition);
    took.unwrap_or_else(|| panic!("expected within {limit:?}: {what}"))
}

/// The times since `since` at which `at` emitted an event of this kind about `of`.
pub(crate) fn event_times(
    cluster: &Cluster,
    at: Pid,
    of: Pid,
    kind: &str,
    since: Time,
) -> Vec<Time> {
    let name = &cluster.launched(of).name;
    let events = cluster.events(at).iter();
    events
        .filter(|event| event.time >= since)
        .filter(|event| event.member.name == *name && event.kind.as_str() == kind)
        .map(|event| event.time)
        .collect()
}

/// Whether every observer has every subject in `state`.
pub(crate) fn all_see_state(
    cluster: &Cluster,
    observers: &[Pid],
    subjects: &[Pid],
    state: State,
) -> bool {
    let mut pairs = observers
        .iter()
        .flat_map(|at| subjects.iter().map(move |of| (*at, *of)));
    pairs.all(|(at, of)| at == of || cluster.state(at, of) == Some(state))
}

/// The instances of a member whose removal a process has reported since its own admission. Before
/// that, it catches up with earlier views.
pub(crate) fn reported_removals(cluster: &Cluster, at: Pid, of: Pid) -> Vec<Instance> {
    let events = cluster.events(at).iter();
    events
        .skip_while(|event| !(event.kind == EventKind::Up && event.member.is_self))
        .filter(|event| matches!(event.kind, EventKind::Dead { .. } | EventKind::Left))
        .filter(|event| event.member.name == cluster.launched(of).name)
        .map(|event| event.member.instance)
        .collect()
}

/// All events of a kind since `since`, each with the running process that emitted it.
pub(crate) fn all_events(cluster: &Cluster, kind: &str, since: Time) -> Vec<(Pid, String)> {
    let up = cluster.up();
    let events = up
        .iter()
        .flat_map(|pid| cluster.events(*pid).iter().map(|event| (*pid, event)));
    events
        .filter(|(_, event)| event.time >= since && event.kind.as_str() == kind)
        .map(|(pid, event)| (pid, format!("{event:?}")))
        .collect()
}

/// The `member-suspect` events since `since` in which `by` is the accuser.
pub(crate) fn accusations_by(cluster: &Cluster, by: Pid, since: Time) -> Vec<String> {
    let accuser = &cluster.launched(by).name;
    let up = cluster.up();
    let events = up.iter().flat_map(|pid| cluster.events(*pid).iter());
    events
        .filter(|event| event.time >= since)
        .filter(|event| matches!(&event.kind, EventKind::Suspect { by, .. } if by == accuser))
        .map(|event| format!("{event:?}"))
        .collect()
}
