//! Simulates three hosts being cut off, and breaks down the detection time by phase.

use std::process::ExitCode;
use std::time::Duration;

use muster_benches::rows::Options;
use muster_swim::sim::{self, Cluster, Launch, Pid};
use muster_swim::{DeadCause, Event, EventKind, Name, Role, State, Time};

const SIZES: [usize; 4] = [10, 60, 150, 1_000];

const CUT_OFF: usize = 3;

const RUNS: u64 = 50;

/// The timeline of the host that was detected last, in seconds from the failure.
struct Timeline {
    /// The duration of the first failed probe round. Its start is known only if a buddy ran it.
    round: Option<f64>,
    suspected: f64,
    convicted: f64,
    committed: f64,
    known: f64,
}

/// An event, and the time since which the reporter's pings to that member have gone unanswered.
struct Observation {
    event: Event,
    unanswered: Option<Time>,
}

fn main() -> ExitCode {
    let options = match Options::parse() {
        Ok(options) => options,
        Err(error) => {
            eprintln!("bench-phases: {error}");
            return ExitCode::FAILURE;
        }
    };
    if !options.wants("hosts cut off") {
        return ExitCode::SUCCESS;
    }
    let (sizes, runs) = match options.smoke {
        true => (&SIZES[..1], 5),
        false => (&SIZES[..], RUNS),
    };
    println!("{CUT_OFF} hosts are cut off: mean seconds of each part, in {runs} simulated runs");
    println!(
        "| members | next exchange | timeout | corroboration | commit | spread | all: median | worst |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for members in options
        .only_members()
        .map_or(sizes.to_vec(), |only| vec![only.max(SIZES[0])])
    {
        let timelines = (1..=runs).map(|seed| timeline(members, seed)).collect();
        println!("| {members} | {} |", figures(timelines).join(" | "));
    }
    ExitCode::SUCCESS
}

fn figures(mut timelines: Vec<Timeline>) -> [String; 7] {
    timelines.sort_by(|one, other| one.known.total_cmp(&other.known));
    let mean = |part: fn(&Timeline) -> Option<f64>| {
        let parts: Vec<f64> = timelines.iter().filter_map(part).collect();
        parts.iter().sum::<f64>() / parts.len() as f64
    };
    let round = mean(|timeline| timeline.round);
    let seconds = [
        mean(|timeline| Some(timeline.suspected)) - round,
        round,
        mean(|timeline| Some(timeline.convicted - timeline.suspected)),
        mean(|timeline| Some(timeline.committed - timeline.convicted)),
        mean(|timeline| Some(timeline.known - timeline.committed)),
        timelines[timelines.len() / 2].known,
        timelines[timelines.len() - 1].known,
    ];
    seconds.map(|seconds| format!("{seconds:.3}"))
}

fn timeline(members: usize, seed: u64) -> Timeline {
    let mut cluster = calm(members, seed);
    let mut others = cluster.up();
    others.retain(|pid| cluster.node(*pid).agreement(cluster.now()).role == Role::NonVoting);
    let gone = cluster.dice().sample(&others, CUT_OFF);
    gone.iter().for_each(|pid| cluster.crash_host(*pid));
    let cut = cluster.now();
    let observed = until_known(&mut cluster, &gone);
    let is_death = |observed: &&Observation| matches!(observed.event.kind, EventKind::Dead { .. });
    let last = &observed
        .iter()
        .rfind(is_death)
        .expect("they are dead")
        .event;
    // Among the members removed in the last view, the one suspected last delayed the others.
    let deaths = observed
        .iter()
        .filter(is_death)
        .map(|observed| &observed.event);
    let (death, first) = deaths
        .filter(|death| death.member.view == last.member.view)
        .map(|death| (death, first_of(&observed, &death.member.name)))
        .min_by_key(|(_, first)| std::cmp::Reverse(first.event.time))
        .expect("there is the last one");
    let EventKind::Dead {
        cause: DeadCause::Convicted { evidence },
    } = &death.kind
    else {
        panic!("the coordinator has the evidence: {death:?}")
    };
    let seconds = |at: Time| at.since(cut).as_secs_f64();
    let suspected = seconds(first.event.time);
    Timeline {
        round: first.unanswered.map(|since| suspected - seconds(since)),
        suspected,
        convicted: suspected + f64::from(evidence.took_ms) / 1000.0,
        committed: seconds(death.time),
        known: seconds(last.time),
    }
}

/// A cluster whose probe schedule has settled.
fn calm(members: usize, seed: u64) -> Cluster {
    let options = sim::Options {
        watch: false,
        news: true,
        ..sim::Options::default()
    };
    let mut cluster = Cluster::new(seed, options);
    for at in 0..members {
        cluster.launch(Launch::numbered(at));
    }
    cluster.form();
    cluster.run_for(Duration::from_secs(60));
    cluster.take_news();
    cluster
}

/// Collects all events until every survivor sees these members as dead.
fn until_known(cluster: &mut Cluster, gone: &[Pid]) -> Vec<Observation> {
    let (up, mut observed) = (cluster.up(), Vec::new());
    let limit = cluster.now() + Duration::from_secs(60);
    for (at, of) in up.iter().flat_map(|at| gone.iter().map(|of| (*at, *of))) {
        while cluster.state(at, of) != Some(State::Dead) {
            assert!(cluster.now() < limit, "all know within a minute");
            // Short steps, because the verdict soon removes the member from its buddies' contacts.
            cluster.run_for(Duration::from_millis(2));
            for (reporter, event) in cluster.take_news() {
                let mut buddies = cluster.node(reporter).contacts().into_iter();
                let buddy = buddies.find(|buddy| buddy.name == event.member.name);
                let unanswered = buddy.and_then(|buddy| buddy.unanswered);
                observed.push(Observation { event, unanswered });
            }
        }
    }
    observed
}

fn first_of<'a>(observed: &'a [Observation], name: &Name) -> &'a Observation {
    let first = observed
        .iter()
        .find(|observed| observed.event.member.name == *name);
    first.expect("the member has an event")
}
