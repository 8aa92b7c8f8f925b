//! Measures how long there is no coordinator after it is killed, powered off or stopped.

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

/// The measurements for one row of a table.
pub(crate) struct Gaps {
    who: String,
    failure: String,
    sorted: Vec<Duration>,
}

impl Gaps {
    pub(crate) fn new(who: &str, end: Failure, gaps: Vec<Duration>) -> Gaps {
        Gaps::of(who, end.words(), gaps)
    }

    fn of(who: &str, failure: &str, mut sorted: Vec<Duration>) -> Gaps {
        sorted.sort();
        let (who, failure) = (who.to_owned(), failure.to_owned());
        let gaps = Gaps {
            who,
            failure,
            sorted,
        };
        // Also print it now, in case the run is interrupted before the final table.
        eprintln!("{}", gaps.row());
        gaps
    }

    pub(crate) fn row(&self) -> String {
        let Gaps {
            who,
            failure,
            sorted,
        } = self;
        let second = |at: usize| sorted.get(at).map_or(f64::NAN, Duration::as_secs_f64);
        let times = sorted.len();
        let (min, median, max) = (
            second(0),
            second(times / 2),
            second(times.saturating_sub(1)),
        );
        format!("| {who} | {failure} | {times} | {min:.3} | {median:.3} | {max:.3} |")
    }

    /// One line for each measurement, with tab-separated fields.
    pub(crate) fn samples(&self, table: &str) -> Vec<String> {
        let Gaps {
            who,
            failure,
            sorted,
        } = self;
        let line = |gap: &Duration| format!("{table}\t{who}\t{failure}\t{:.4}", gap.as_secs_f64());
        sorted.iter().map(line).collect()
    }
}

/// The options of a cluster with this preset, and its name in a table.
pub(crate) fn with_preset(members: usize, preset: &str) -> (Options, String) {
    let name = match preset {
        "lan" => "Muster".to_owned(),
        _ => format!("Muster `{preset}`"),
    };
    (Options::of(members).with(&["--preset", preset]), name)
}

/// Repeatedly fails the coordinator and brings it back. Returns a row of the table.
pub(crate) fn of_muster(members: usize, preset: &str, end: Failure, plan: Plan) -> Gaps {
    let voters = if members < 5 { 3 } else { 5 };
    let (options, name) = with_preset(members, preset);
    let mut cluster = Cluster::formed(options.clone());
    let mut gaps = Vec::new();
    for time in 0..plan.times {
        // A new cluster forms sooner than a host that was cut off is readmitted.
        if end == Failure::Off && time > 0 {
            drop(cluster);
            cluster = Cluster::formed(options.clone());
        }
        cluster.wait_voters(voters);
        plan.idle(time);
        let old = cluster.coordinator();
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
        gaps.push(news.min().expect("a survivor reports the new coordinator"));
        if end == Failure::Killed {
            cluster.start(old);
            cluster.wait_all_see_all();
        }
    }
    Gaps::new(&format!("{name}, {voters} voters"), end, gaps)
}

/// Repeatedly stops the coordinator gracefully, while polling all members for the coordinator.
pub(crate) fn of_stops(members: usize, preset: &str, times: usize) -> Gaps {
    let voters = if members < 5 { 3 } else { 5 };
    let (options, name) = with_preset(members, preset);
    let mut cluster = Cluster::formed(options);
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
    Gaps::of(&format!("{name}, {voters} voters"), &words, gaps)
}

fn mark_of(marks: &[Mark], host: &Host) -> Mark {
    let number: Option<usize> = host.name().get(1..).and_then(|digits| digits.parse().ok());
    marks[number.expect("hosts are called n1, n2…") - 1]
}
