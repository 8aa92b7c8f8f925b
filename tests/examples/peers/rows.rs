//! The scenarios of the comparison, and their measurements.

use std::time::{Duration, Instant};

use muster_tests::{Cut, Loopback, wait};
use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::figures::{Figure, Figures};
use crate::peer::{Kind, Peer, socket};
use crate::requests;

/// The timeout for joining and for detection. At 60 members, Serf relies on a full state sync once
/// a minute to repair what its gossip missed.
const TIMEOUT: Duration = Duration::from_secs(150);

/// A scenario, which runs on a fresh cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Row {
    /// Startup, an idle period, API requests, and then three members are killed.
    Quiet,
    /// Three members are isolated, also from each other.
    Cut,
    /// A quarter of all datagrams is lost.
    Loss,
    /// A tenth of the members are repeatedly paused.
    Stopped,
    /// A tenth of the members repeatedly lose all incoming packets.
    Incoming,
    /// A tenth of the members lose most outgoing packets.
    Outgoing,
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
    pub(crate) const ALL: [Row; 6] = [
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
            Row::Cut => "cut",
            Row::Loss => "loss",
            Row::Stopped => "stopped",
            Row::Incoming => "incoming",
            Row::Outgoing => "outgoing",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Row> {
        Row::ALL.into_iter().find(|row| row.name() == name)
    }

    /// Runs the scenario once, and adds its measurements to `figures`.
    pub(crate) fn run(
        self,
        peer: Peer,
        size: usize,
        round: usize,
        spans: Spans,
        figures: &mut Figures,
    ) {
        let mut cluster = Cluster::start(peer, size);
        let joined = cluster.until_all_report(Kind::Known, TIMEOUT);
        let agreed = cluster.until_all_report(Kind::Agreed, TIMEOUT);
        let mut note = |figure, value| figures.add(figure, size, peer, value);
        if !joined.is_finite() {
            eprintln!("  the cluster did not form: skipping this row");
            for member in cluster.ended().iter().take(3) {
                eprintln!("  {member}");
            }
        }
        if self == Row::Quiet {
            note(Figure::Joining, joined);
            note(Figure::Agreed, agreed);
        }
        if !joined.is_finite() {
            return;
        }
        pass(spans.settle);
        let sick = victims(size, (size / 10).max(1), round);
        // Fail only one member of a small cluster, so that a majority of the voters survives.
        let three = victims(size, if size < 10 { 1 } else { 3 }, round);
        match self {
            Row::Quiet => {
                quiet(peer, size, spans, &cluster, &mut note);
                let start = Instant::now();
                cluster.signal(&three, Signal::KILL);
                detection(
                    &cluster,
                    start,
                    &three,
                    [Figure::KillHint, Figure::KillDead],
                    note,
                );
            }
            Row::Cut => {
                let start = Instant::now();
                let (incoming, outgoing) =
                    (Cut::Incoming(three.clone()), Cut::Outgoing(three.clone()));
                cluster.network.impose(&[incoming, outgoing]);
                detection(
                    &cluster,
                    start,
                    &three,
                    [Figure::CutHint, Figure::CutDead],
                    note,
                );
            }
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
                let [well, ill] = deaths(&cluster, start, size, &sick);
                note(Figure::IncomingWell, well);
                note(Figure::IncomingSick, ill);
            }
            Row::Outgoing => {
                let start = Instant::now();
                cluster.network.lose_outgoing(80, &sick);
                pass(spans.fault);
                let [well, ill] = deaths(&cluster, start, size, &sick);
                let lacking = cluster.lacking(start, &sick);
                cluster.network.impose(&[]);
                note(Figure::OutgoingWell, well);
                note(Figure::OutgoingSick, ill);
                // The others have no views.
                if peer == Peer::Muster {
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
    // A kinship member's memory is mostly the Python interpreter's, so it is not comparable.
    if peer != Peer::Kinship {
        note(Figure::Resident, resident);
        note(Figure::Proportional, proportional);
    }
    let asked = match peer {
        Peer::Muster => requests::of_muster(&socket(cluster.folder(), size), spans.requests, size),
        Peer::Serf => Ok(requests::of_serf_at(
            cluster.process_id(size),
            Loopback::address(size),
            spans.requests,
            size,
        )),
        Peer::Kinship | Peer::Foca => return,
    };
    match asked {
        Ok(rate) => note(Figure::Requests, rate),
        Err(error) => eprintln!("  requests: {error}"),
    }
}

fn detection(
    cluster: &Cluster,
    start: Instant,
    gone: &[usize],
    figures: [Figure; 2],
    mut note: impl FnMut(Figure, f64),
) {
    for (figure, kind) in figures.into_iter().zip([Kind::Hint, Kind::Dead]) {
        note(
            figure,
            cluster.until_others_report(start, kind, gone, TIMEOUT),
        );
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
