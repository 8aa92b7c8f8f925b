//! The scenarios of the comparison, and their measurements.

use std::time::{Duration, Instant};

use muster_tests::{Cut, loopback, wait};
use rustix::process::Signal;

use crate::batch::Batch;
use crate::cluster::Cluster;
use crate::figures::Figure;
use crate::peer::{Kind, Peer, Program, socket};
use crate::{requests, saturated};

/// The timeout for joining and for detection. At 60 members, Serf relies on a full state sync once
/// a minute to repair what its gossip missed.
const TIMEOUT: Duration = Duration::from_secs(150);

/// How long a cluster of a batch may delay the start of the next one.
const START_TURN: Duration = Duration::from_secs(8);

/// How long a failure may delay the one in the next cluster of a batch. Only programs that need
/// longer than this to detect a failure overlap with others.
const FAILURE_TURN: Duration = Duration::from_millis(1500);

/// The pause between two failures in one cluster, in which gossip about the first ends.
const RECOVERY: Duration = Duration::from_secs(3);

/// A scenario, which runs on a fresh cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Row {
    /// Startup, an idle period, API requests, and then three members are killed.
    Quiet,
    /// The same as `Quiet`, but no member is killed.
    Idle,
    /// Three members are isolated, also from each other.
    Cut,
    /// The same as `Cut`, and then three other members are killed.
    CutKill,
    /// A quarter of all datagrams is lost.
    Loss,
    /// A tenth of the members are repeatedly paused.
    Stopped,
    /// A tenth of the members repeatedly lose all incoming packets.
    Incoming,
    /// A tenth of the members lose most outgoing packets.
    Outgoing,
    /// All cores are saturated while a lock is held. Only for Muster.
    Saturated,
}

/// One repetition of a scenario.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run {
    pub(crate) peer: Peer,
    pub(crate) size: usize,
    pub(crate) round: usize,
}

/// How members fail.
#[derive(Clone, Copy, Debug)]
enum Failure {
    Kill,
    Cut,
}

/// The durations of the phases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spans {
    /// The pause between joining and measuring.
    pub(crate) settle: Duration,
    /// The duration of the idle period and of each fault.
    pub(crate) fault: Duration,
    /// How long API requests are sent.
    pub(crate) requests: Duration,
}

impl Row {
    pub(crate) const ALL: [Row; 9] = [
        Row::Quiet,
        Row::Idle,
        Row::Cut,
        Row::CutKill,
        Row::Loss,
        Row::Stopped,
        Row::Incoming,
        Row::Outgoing,
        Row::Saturated,
    ];

    /// The rows that run without `--rows`.
    pub(crate) const DEFAULT: [Row; 6] = [
        Row::Quiet,
        Row::Cut,
        Row::Loss,
        Row::Stopped,
        Row::Incoming,
        Row::Outgoing,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Row::Quiet => "quiet",
            Row::Idle => "idle",
            Row::Cut => "cut",
            Row::CutKill => "cut-kill",
            Row::Saturated => "saturated",
            Row::Loss => "loss",
            Row::Stopped => "stopped",
            Row::Incoming => "incoming",
            Row::Outgoing => "outgoing",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Row> {
        Row::ALL.into_iter().find(|row| row.name() == name)
    }

    /// Whether other clusters would distort the measurements.
    pub(crate) fn runs_alone(self) -> bool {
        matches!(self, Row::Quiet | Row::Idle | Row::Saturated)
    }

    /// Runs the scenario once, and passes its measurements to `note`. Returns whether the cluster
    /// formed.
    pub(crate) fn run(
        self,
        run: Run,
        spans: Spans,
        batch: &Batch,
        mut note: impl FnMut(Figure, f64),
    ) -> bool {
        let started = batch.start(|| {
            let cluster = Cluster::start(run.peer, run.size);
            // Serf starts quickly, but its gossip often misses a join.
            let turn = match run.peer.program == Program::Serf {
                true => START_TURN / 2,
                false => START_TURN,
            };
            let measures_joining = matches!(self, Row::Quiet | Row::Idle);
            if cluster.until_all_report(Kind::Agreed, turn).is_infinite() && !measures_joining {
                cluster.repair(run.peer);
            }
            cluster
        });
        let Some(mut cluster) = started else {
            batch.finish(|| ());
            return false;
        };
        let joined = cluster.until_all_report(Kind::Known, TIMEOUT);
        let agreed = cluster.until_all_report(Kind::Agreed, TIMEOUT);
        if matches!(self, Row::Quiet | Row::Idle) {
            note(Figure::Joining, joined);
            note(Figure::Agreed, agreed);
        }
        if !joined.is_finite() {
            eprintln!("  {}: the cluster did not form", run.peer);
            for member in cluster.ended().iter().take(3) {
                eprintln!("  {member}");
            }
            batch.finish(|| ());
            return false;
        }
        let measured = batch.finish(|| self.measure(run, spans, &cluster, batch, note));
        measured.is_some()
    }

    fn measure(
        self,
        Run { peer, size, round }: Run,
        spans: Spans,
        cluster: &Cluster,
        batch: &Batch,
        mut note: impl FnMut(Figure, f64),
    ) {
        // Gossip about the joins ends within the first half.
        pass(spans.settle / 2);
        let settled = cluster.counters();
        pass(spans.settle / 2);
        let sick = victims(size, (size / 10).max(1), round);
        // Fail only one member of a small cluster, so that a majority of the voters survives.
        let three = |round| victims(size, if size < 10 { 1 } else { 3 }, round);
        match self {
            Row::Idle => quiet(peer, size, spans, cluster, &mut note),
            Row::Quiet => {
                quiet(peer, size, spans, cluster, &mut note);
                fail(cluster, batch, Failure::Kill, &three(round), &[], note);
            }
            Row::Cut | Row::CutKill => {
                note(Figure::CutPackets, cluster.cost_since(&settled).packets);
                let cut = three(round);
                fail(cluster, batch, Failure::Cut, &cut, &[], &mut note);
                if self == Row::CutKill {
                    pass(RECOVERY);
                    fail(cluster, batch, Failure::Kill, &three(round + 1), &cut, note);
                }
            }
            Row::Saturated if peer.program == Program::Muster => {
                saturated::run(cluster, size, spans.fault, note);
            }
            Row::Saturated => eprintln!("  {peer}: this row is only for Muster"),
            Row::Loss => {
                let start = Instant::now();
                cluster.network.impose(&[Cut::UdpLoss(25)]);
                pass(spans.fault);
                cluster.network.impose(&[]);
                let count = |kind| cluster.count(start, kind, &[], |_| true) as f64;
                note(Figure::LossHint, count(Kind::Hint));
                note(Figure::LossDead, count(Kind::Dead));
            }
            Row::Stopped => {
                let start = Instant::now();
                while start.elapsed() < spans.fault {
                    cluster.signal(&sick, Signal::STOP);
                    pass(Duration::from_secs(2));
                    cluster.signal(&sick, Signal::CONT);
                    pass(Duration::from_millis(500));
                }
                let count = |kind| cluster.count(start, kind, &[], |_| true) as f64;
                note(Figure::StoppedHint, count(Kind::Hint));
                note(Figure::StoppedDead, count(Kind::Dead));
            }
            Row::Incoming => {
                let start = Instant::now();
                let part = spans.fault / 3;
                for _ in 0..3 {
                    cluster.network.impose(&[Cut::Incoming(sick.clone())]);
                    pass(part);
                    cluster.network.impose(&[]);
                    pass(part);
                }
                let [well, ill] = deaths(cluster, start, size, &sick);
                note(Figure::IncomingWell, well);
                note(Figure::IncomingSick, ill);
            }
            Row::Outgoing => {
                let start = Instant::now();
                cluster
                    .network
                    .impose(&[Cut::OutgoingLoss(sick.clone(), 80)]);
                pass(spans.fault);
                let [well, ill] = deaths(cluster, start, size, &sick);
                let lacking = cluster.lacking(start, &sick);
                cluster.network.impose(&[]);
                note(Figure::OutgoingWell, well);
                note(Figure::OutgoingSick, ill);
                // The others have no views.
                if peer.program == Program::Muster {
                    note(Figure::OutgoingLacking, lacking as f64);
                }
            }
        }
    }
}

fn quiet(
    peer: Peer,
    size: usize,
    spans: Spans,
    cluster: &Cluster,
    note: &mut impl FnMut(Figure, f64),
) {
    let before = cluster.counters();
    pass(spans.fault);
    let cost = cluster.cost_since(&before);
    note(Figure::Packets, cost.packets);
    note(Figure::Bytes, cost.bytes);
    note(Figure::Cpu, cost.cpu_ms);
    let (resident, proportional) = cluster.memory();
    // The memory of a Python member is mostly the interpreter's, so it is not comparable.
    if !matches!(
        peer.program,
        Program::Kinship | Program::Etcd | Program::Zookeeper
    ) {
        note(Figure::Resident, resident);
        note(Figure::Proportional, proportional);
    }
    let asked = match peer.program {
        Program::Muster => {
            requests::of_muster(&socket(cluster.folder(), size), spans.requests, size)
        }
        Program::Serf => Ok(requests::of_serf_at(
            cluster.process_id(size),
            loopback::address(size),
            spans.requests,
            size,
        )),
        Program::Consul | Program::Etcd | Program::Zookeeper | Program::Kinship | Program::Foca => {
            return;
        }
    };
    match asked {
        Ok(rate) => note(Figure::Requests, rate),
        Err(error) => eprintln!("  requests: {error}"),
    }
}

/// Fails the members `gone`, and measures the time until all others know, except those that failed
/// `earlier`.
fn fail(
    cluster: &Cluster,
    batch: &Batch,
    failure: Failure,
    gone: &[usize],
    earlier: &[usize],
    mut note: impl FnMut(Figure, f64),
) {
    let turn = batch.turn();
    let start = Instant::now();
    let figures = match failure {
        Failure::Kill => {
            cluster.signal(gone, Signal::KILL);
            [Figure::KillHint, Figure::KillDead]
        }
        Failure::Cut => {
            let cuts = [Cut::Incoming(gone.to_vec()), Cut::Outgoing(gone.to_vec())];
            cluster.network.impose(&cuts);
            [Figure::CutHint, Figure::CutDead]
        }
    };
    let until = |kind, timeout| cluster.until_others_report(start, kind, gone, earlier, timeout);
    until(Kind::Dead, FAILURE_TURN);
    drop(turn);
    for (figure, kind) in figures.into_iter().zip([Kind::Hint, Kind::Dead]) {
        note(figure, until(kind, TIMEOUT));
    }
}

/// The deaths that healthy members reported: the total for healthy members, and the mean per
/// observer for each faulty one.
fn deaths(cluster: &Cluster, start: Instant, size: usize, sick: &[usize]) -> [f64; 2] {
    let is_sick = |number| sick.contains(&number);
    let well = cluster.count(start, Kind::Dead, sick, |number| !is_sick(number)) as f64;
    let ill = cluster.count(start, Kind::Dead, sick, is_sick) as f64;
    [well, ill / ((size - sick.len()) * sick.len()) as f64]
}

/// Evenly spaced members, which change with each round and never include the seed.
fn victims(size: usize, count: usize, round: usize) -> Vec<usize> {
    let place = |index: usize| (index * (size - 1) / count + round) % (size - 1);
    (0..count).map(|index| 2 + place(index)).collect()
}

fn pass(span: Duration) {
    wait::throughout(span, || Ok(())).expect("the check never fails");
}

#[cfg(test)]
mod tests {
    use super::victims;

    #[test]
    fn victims_are_different_members_and_not_the_seed() {
        for (size, count) in [(5, 3), (10, 1), (60, 6), (150, 15)] {
            for round in 0..size {
                let mut chosen = victims(size, count, round);
                chosen.sort_unstable();
                chosen.dedup();
                assert_eq!(chosen.len(), count, "{size} {count} {round}");
                assert!(chosen[0] > 1 && chosen[count - 1] <= size);
            }
        }
    }
}
