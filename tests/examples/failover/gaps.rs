//! Measures how long there is no coordinator after it is killed, powered off or stopped.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_tests::{Cluster, Cut, Host, Mark, Options, wait};

use crate::TIMEOUT;

/// How the coordinator fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Its process is killed.
    Killed,
    /// Its host is powered off, so it sends nothing.
    Off,
}

impl Failure {
    pub(crate) const ALL: [Failure; 2] = [Failure::Killed, Failure::Off];

    /// Parses a comma-separated list of `killed` and `off`.
    pub(crate) fn named(value: &str) -> Vec<Failure> {
        let names = ["killed", "off"];
        let is_named = |name: &str| value.split(',').any(|word| word == name);
        let ends = names.into_iter().zip(Failure::ALL);
        ends.filter(|(name, _)| is_named(name))
            .map(|(_, end)| end)
            .collect()
    }

    fn words(self) -> &'static str {
        match self {
            Failure::Killed => "process killed",
            Failure::Off => "host off",
        }
    }
}

/// How many failures to inject, and how long the cluster is idle before each. The idle time lets
/// leases shrink to what the network allows, as in most real failures.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) times: usize,
    pub(crate) calm: Duration,
}

impl Plan {
    /// Idles for a different fraction of a second each time. With a fixed time, the failure would
    /// always hit the same point between two lease renewals.
    pub(crate) fn idle(self, time: usize) {
        let part = Duration::from_secs_f64(time as f64 / self.times as f64);
        wait::throughout(self.calm + part, || Ok(())).expect("the check never fails");
    }
}

/// The current Unix time.
pub(crate) fn unix_time() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.expect("it is later than 1970")
}

/// A line of the table.
pub(crate) fn line(who: &str, end: Failure, gaps: Vec<Duration>) -> String {
    line_of(who, end.words(), gaps)
}

fn line_of(who: &str, words: &str, mut gaps: Vec<Duration>) -> String {
    gaps.sort();
    let second = |at: usize| gaps.get(at).map_or(f64::NAN, Duration::as_secs_f64);
    let (median, last) = (second(gaps.len() / 2), second(gaps.len().saturating_sub(1)));
    let times = gaps.len();
    let line = format!(
        "| {who} | {words} | {times} | {:.3} | {median:.3} | {last:.3} |",
        second(0)
    );
    // Also print it now, in case the run is interrupted before the final table.
    eprintln!("{line}");
    line
}

/// Repeatedly fails the coordinator and brings it back. Returns a row of the table.
pub(crate) fn of_muster(members: usize, end: Failure, plan: Plan) -> String {
    let voters = if members < 5 { 3 } else { 5 };
    let mut cluster = Cluster::formed(Options::of(members));
    let mut gaps = Vec::new();
    let mut removed = BTreeSet::new();
    for time in 0..plan.times {
        // The readmission delay grows with each removal, so start a new cluster instead.
        if end == Failure::Off && removed.contains(&cluster.coordinator()) {
            drop(cluster);
            cluster = Cluster::formed(Options::of(members));
            removed.clear();
        }
        cluster.wait_voters(voters);
        plan.idle(time);
        let old = cluster.coordinator();
        removed.insert(old);
        let before = cluster.wait_all_agree();
        let marks = cluster.marks();
        let others: Vec<usize> = (1..=members).filter(|number| *number != old).collect();
        let ended = SystemTime::now();
        match end {
            Failure::Killed => cluster.host_mut(old).kill(),
            Failure::Off => cluster
                .network()
                .impose(&[Cut::Between(vec![old], others.clone())]),
        }
        cluster.wait(TIMEOUT, "the old one is dead", |cluster| {
            let decides = |number: &usize| cluster.host(*number).coordinator();
            let answers: Result<Vec<_>, String> = others.iter().map(decides).collect();
            if answers?.iter().any(|new| new.epoch <= before.epoch) {
                return Err("there is no new epoch".to_owned());
            }
            cluster.others_agree(&[old], "dead")
        });
        let news = others.iter().filter_map(|number| {
            let host = cluster.host(*number);
            let events = host.events(mark_of(&marks, host)).into_iter();
            let mut news = events.filter(|line| line.kind == "coordinator-changed");
            news.next()?.time()?.duration_since(ended).ok()
        });
        gaps.extend(news.min());
        match end {
            Failure::Killed => cluster.start(old),
            Failure::Off => cluster.network().heal(),
        }
        cluster.wait_all_see_all();
    }
    line(&format!("Muster, {voters} voters"), end, gaps)
}

/// Repeatedly stops the coordinator gracefully, while polling all members for the coordinator.
pub(crate) fn of_stops(members: usize, times: usize) -> String {
    let voters = if members < 5 { 3 } else { 5 };
    let mut cluster = Cluster::formed(Options::of(members));
    let (mut gaps, mut refused) = (Vec::new(), 0);
    while gaps.len() < times {
        cluster.wait_voters(voters);
        let old = cluster.coordinator();
        let handover = cluster.stop_coordinator();
        gaps.push(handover.gap.expect("two coordinators never overlap"));
        refused += handover.refusals.len();
        cluster.start(old);
        cluster.wait_all_see_all();
    }
    let words = format!("graceful stop, {refused} requests refused");
    line_of(&format!("Muster, {voters} voters"), &words, gaps)
}

fn mark_of(marks: &[Mark], host: &Host) -> Mark {
    let number: Option<usize> = host.name().get(1..).and_then(|digits| digits.parse().ok());
    marks[number.expect("hosts are called n1, n2…") - 1]
}
