//! Measures failover times, idle coordinator traffic and rolling restarts with real processes.
//! `tests/bench/failover` runs it.

mod gaps;
mod leading;
mod peers;
mod rolling;
mod servers;

use std::env;
use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use gaps::{Failure, Gaps, Plan};
use muster_tests::{Cluster, Host, Options, wait};
use peers::Peer;
use serde_json::Value;

/// The timeout for each failover.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How long a cluster is idle before it is measured.
const SETTLE: Duration = Duration::from_secs(15);

fn main() -> ExitCode {
    let mut kills = 20;
    let mut ends = Failure::ALL.to_vec();
    let mut calm = SETTLE;
    let mut peers: Vec<Peer> = Vec::new();
    let mut sizes: Vec<usize> = vec![10, 50];
    let mut quiet = Duration::from_secs(60);
    let mut restarts: Vec<usize> = Vec::new();
    let mut locks = 0;
    let mut stops = None;
    let mut presets = vec!["lan".to_owned()];
    let mut voters = vec![3, 5];
    let mut samples = false;
    let mut words = env::args().skip(1);
    while let Some(word) = words.next() {
        let value = words.next();
        let number = value
            .as_deref()
            .and_then(|value| value.parse::<usize>().ok());
        match (word.as_str(), value, number) {
            ("--kills", _, Some(number)) => kills = number,
            ("--seconds", _, Some(number)) => quiet = Duration::from_secs(number as u64),
            ("--calm", _, Some(number)) => calm = Duration::from_secs(number as u64),
            ("--peers", Some(value), _) => {
                peers = value.split(',').filter_map(Peer::named).collect()
            }
            ("--ends", Some(value), _) => ends = Failure::named(&value),
            ("--members", Some(value), _) => sizes = several(&value),
            ("--restarts", Some(value), _) => restarts = several(&value),
            ("--stops", _, Some(number)) => stops = Some(number),
            ("--voters", Some(value), _) if matches!(&*value, "3" | "5" | "3,5") => {
                voters = several(&value)
            }
            ("--presets", Some(value), _) => {
                let named = value.split(',').filter(|name| *name != "none");
                presets = named.map(str::to_owned).collect();
            }
            ("--format", Some(value), _) if value == "samples" => samples = true,
            ("--locks", _, Some(number)) => locks = number,
            _ => {
                eprintln!(
                    "usage: failover [--kills N] [--ends killed,off] [--calm SECONDS] \
                     [--peers etcd,zookeeper,consul] [--presets NAME,NAME|none] [--voters 3,5] \
                     [--members N,N] [--seconds N] [--restarts N,N] [--locks N] [--stops N] \
                     [--format samples]"
                );
                return ExitCode::from(2);
            }
        }
    }
    // Clusters of these sizes have three and five voters.
    let members = voters
        .iter()
        .map(|&voters| if voters == 3 { 4 } else { 10 });
    let clusters = presets
        .iter()
        .flat_map(|preset| members.clone().map(move |size| (size, preset)));
    let (mut coordinators, mut holders) = (Vec::new(), Vec::new());
    let plan = Plan { times: kills, calm };
    for &end in ends.iter().filter(|_| kills > 0) {
        let ours = clusters.clone();
        coordinators.extend(ours.map(|(size, preset)| gaps::of_muster(size, preset, end, plan)));
        coordinators.extend(peers.iter().map(|peer| peers::of_peer(*peer, end, plan)));
    }
    let stops = stops.unwrap_or(kills);
    if stops > 0 {
        coordinators.extend(clusters.map(|(size, preset)| gaps::of_stops(size, preset, stops)));
    }
    let plan = Plan { times: locks, calm };
    for &end in ends.iter().filter(|_| locks > 0) {
        holders.extend(
            presets
                .iter()
                .flat_map(|preset| leading::of_muster(preset, end, plan)),
        );
        holders.extend(
            peers
                .iter()
                .flat_map(|peer| peers::leading(*peer, end, plan)),
        );
    }
    let mut reports = table("coordinator", &coordinators, samples);
    reports.extend(table("lock holder", &holders, samples));
    reports.extend(sizes.into_iter().map(|size| quiet_cluster(size, quiet)));
    if !restarts.is_empty() {
        let head =
            "| members | changes of coordinator | requests refused | share |\n|---|---|---|---|";
        reports.push(head.to_owned());
        reports.extend(restarts.into_iter().map(rolling::restart));
    }
    // Print the results last, after the harness's progress output.
    println!("\n{}", reports.join("\n"));
    ExitCode::SUCCESS
}

/// The lines that report the times without a `role`.
fn table(role: &str, rows: &[Gaps], samples: bool) -> Vec<String> {
    if samples || rows.is_empty() {
        return rows.iter().flat_map(|gaps| gaps.samples(role)).collect();
    }
    let head = format!("| seconds without a {role} | failure | runs | min | median | max |");
    let head = [head, "|---|---|---|---|---|---|".to_owned()];
    head.into_iter().chain(rows.iter().map(Gaps::row)).collect()
}

/// Parses a list of cluster sizes. `0` gives an empty list.
fn several(value: &str) -> Vec<usize> {
    let numbers = value.split(',').map(|size| size.parse().ok());
    numbers.flatten().filter(|size| *size > 1).collect()
}

/// The idle traffic of the coordinator, the other voters and the remaining members.
fn quiet_cluster(members: usize, span: Duration) -> String {
    let cluster = Cluster::formed(Options::of(members));
    cluster.wait_voters(if members < 5 { 3 } else { 5 });
    let quiet = || wait::throughout(SETTLE, || Ok(()));
    quiet().expect("the check never fails");
    let coordinator = cluster.coordinator();
    let voters = cluster.voters(coordinator).expect("a coordinator answers");
    let counts = || -> Vec<[u64; 4]> {
        (1..=members)
            .map(|number| traffic(cluster.host(number)))
            .collect()
    };
    let (start, before) = (Instant::now(), counts());
    wait::throughout(span, || Ok(())).expect("the check never fails");
    let (after, took) = (counts(), start.elapsed().as_secs_f64());
    let rate = |numbers: &[usize]| {
        let total = |at: usize| -> u64 {
            numbers
                .iter()
                .map(|number| after[number - 1][at] - before[number - 1][at])
                .sum()
        };
        let each = |at: usize| total(at) as f64 / took / numbers.len().max(1) as f64;
        format!(
            "{:9.2} {:9.2} {:9.0} {:9.0}",
            each(0),
            each(1),
            each(2),
            each(3)
        )
    };
    let others: Vec<usize> = voters
        .iter()
        .copied()
        .filter(|&voter| voter != coordinator)
        .collect();
    let rest: Vec<usize> = (1..=members)
        .filter(|number| !voters.contains(number))
        .collect();
    let mut report = format!("{members} members, quiet, per member per second:\n");
    let heads = ["sent", "received", "bytes out", "bytes in"];
    let _ = writeln!(
        report,
        "{:20} {:>9} {:>9} {:>9} {:>9}",
        "", heads[0], heads[1], heads[2], heads[3]
    );
    let rows = [
        ("coordinator", vec![coordinator]),
        ("other voters", others),
        ("non-voting", rest),
    ];
    for (who, numbers) in rows {
        let _ = writeln!(report, "{who:20} {}", rate(&numbers));
    }
    cluster.wait_all_agree();
    report
}

/// Datagrams sent and received, bytes sent and received.
fn traffic(host: &Host) -> [u64; 4] {
    let status = host.status().expect("a member of a quiet cluster answers");
    let fields = [
        "datagrams_sent",
        "datagrams_received",
        "bytes_sent",
        "bytes_received",
    ];
    fields.map(|field| {
        status["stats"][field]
            .as_u64()
            .unwrap_or_else(|| missing(field, &status))
    })
}

fn missing(field: &str, status: &Value) -> u64 {
    panic!("no {field} in {status}")
}
