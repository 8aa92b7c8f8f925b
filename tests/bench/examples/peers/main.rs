//! Compares Muster with other programs, using real processes with the same workload.
//! `tests/bench/peers` installs the peers and runs it.

mod batch;
mod cluster;
mod events;
mod figures;
mod peer;
mod report;
mod requests;
mod rows;
mod saturated;
mod stores;

use std::env;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use batch::Batch;
use figures::Figures;
use peer::Peer;
use report::Heading;
use rows::{Row, Run, Spans};

/// Faults are measured only up to this size, or at the smallest size if all are larger.
const FAULT_MEMBERS: usize = 60;

const USAGE: &str = "usage: peers [--quick] [--members N,N] [--rows ROW,ROW] [--peers PEER,PEER] \
                     [--repetitions N] [--seconds N] [--settle SECONDS] [--parallel N] \
                     [--format table|samples] [--output FOLDER]";

struct Options {
    sizes: Vec<usize>,
    rows: Vec<Row>,
    peers: Vec<Peer>,
    repetitions: usize,
    seconds: u64,
    settle: Option<u64>,
    /// How many clusters may run at the same time.
    parallel: usize,
    /// Print each measurement on its own line instead of the table.
    samples: bool,
    quick: bool,
    output: Option<PathBuf>,
}

fn main() -> ExitCode {
    let words: Vec<String> = env::args().skip(1).collect();
    if words.first().is_some_and(|word| word == "ask-serf") {
        return ask_serf(&words[1..]);
    }
    let options = match parse(&words) {
        Ok(options) => options,
        Err(why) => {
            eprintln!("tests/bench/peers: {why}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    match compare(&options, &words) {
        Ok(complete) if complete => ExitCode::SUCCESS,
        Ok(_) => {
            eprintln!("tests/bench/peers: a run did not finish, so the results are incomplete");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("tests/bench/peers: cannot write the results: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse(words: &[String]) -> Result<Options, String> {
    let quick = words.iter().any(|word| word == "--quick");
    let mut options = Options {
        sizes: if quick { vec![5] } else { vec![10, 60, 150] },
        rows: if quick {
            vec![Row::Quiet]
        } else {
            Row::DEFAULT.to_vec()
        },
        peers: Peer::DEFAULT.to_vec(),
        repetitions: if quick { 1 } else { 3 },
        seconds: if quick { 2 } else { 60 },
        settle: None,
        parallel: 1,
        samples: false,
        quick,
        output: None,
    };
    let mut words = words.iter().filter(|word| *word != "--quick");
    while let Some(word) = words.next() {
        let value = words
            .next()
            .ok_or_else(|| format!("{word} needs a value"))?;
        let wrong = || format!("invalid value '{value}' for {word}");
        let number = || value.parse::<usize>().map_err(|_| wrong());
        match word.as_str() {
            "--members" => {
                let sizes = value.split(',').map(|size| size.parse().ok());
                let sizes: Option<Vec<usize>> = sizes.collect();
                options.sizes = sizes.ok_or_else(wrong)?;
                if !options.sizes.iter().all(|size| (5..=240).contains(size)) {
                    return Err(format!("{}: clusters have 5 to 240 members", wrong()));
                }
            }
            "--rows" => {
                let rows: Option<_> = value.split(',').map(Row::named).collect();
                let all = Row::ALL.map(Row::name).join(", ");
                options.rows = rows.ok_or_else(|| format!("{}; choose from {all}", wrong()))?;
            }
            "--peers" => {
                let peers: Option<_> = value.split(',').map(Peer::named).collect();
                let all = Peer::ALL.map(Peer::name).join(", ");
                options.peers = peers.ok_or_else(|| format!("{}; choose from {all}", wrong()))?;
            }
            "--repetitions" => options.repetitions = number()?.max(1),
            "--seconds" => options.seconds = number()?.max(1) as u64,
            "--settle" => options.settle = Some(number()?.max(1) as u64),
            "--parallel" => options.parallel = number()?.max(1),
            "--format" if value == "table" || value == "samples" => {
                options.samples = value == "samples";
            }
            "--format" => return Err(format!("{}; choose from table, samples", wrong())),
            "--output" => options.output = Some(PathBuf::from(value)),
            _ => return Err(format!("unknown option '{word}'")),
        }
    }
    Ok(options)
}

/// Runs all measurements and writes the report. Returns whether all runs finished.
fn compare(options: &Options, words: &[String]) -> io::Result<bool> {
    let peers: Vec<_> = options
        .peers
        .iter()
        .map(|&peer| (peer, peer.version()))
        .collect();
    for (peer, version) in &peers {
        match version {
            Ok(version) if options.samples => println!("version\t{peer}\t{version}"),
            Ok(_) => {}
            Err(why) => eprintln!("skipping {peer}: {why}"),
        }
    }
    let able: Vec<Peer> = peers
        .iter()
        .filter(|(_, version)| version.is_ok())
        .map(|(peer, _)| *peer)
        .collect();
    let spans = Spans {
        settle: Duration::from_secs(options.settle.unwrap_or(options.seconds.min(15))),
        fault: Duration::from_secs(options.seconds),
        requests: Duration::from_secs(if options.quick { 1 } else { 2 }),
    };
    let heading = Heading {
        command: command(words),
        repetitions: options.repetitions,
        seconds: options.seconds,
        peers: peers.clone(),
    };
    let (figures, start, mut formed) = (Mutex::default(), Instant::now(), true);
    let figures = || figures.lock().unwrap_or_else(PoisonError::into_inner);
    for (row, size) in steps(options) {
        let rounds = 0..options.repetitions;
        let runs = rounds.flat_map(|round| able.iter().map(move |&peer| Run { peer, size, round }));
        let runs: Vec<Run> = runs.collect();
        for runs in runs.chunks(if row.runs_alone() {
            1
        } else {
            options.parallel
        }) {
            let names: Vec<_> = runs.iter().map(|run| run.peer.name()).collect();
            let (seconds, names) = (start.elapsed().as_secs(), names.join(", "));
            eprintln!("[{seconds} s] {}, {size} members: {names}", row.name());
            let batch = Batch::new(runs.len());
            let succeeds = |run: Run| {
                row.run(run, spans, &batch, |figure, value| {
                    if options.samples {
                        println!("{figure:?}\t{}\t{size}\t{value:.4}", run.peer);
                    }
                    Figures::add(&mut figures(), figure, size, run.peer, value);
                })
            };
            thread::scope(|scope| {
                let threads = runs.iter().map(|&run| scope.spawn(move || succeeds(run)));
                for thread in threads.collect::<Vec<_>>() {
                    formed &= thread.join().unwrap_or(false);
                }
            });
            // Save after each batch, in case the run is interrupted.
            if let Some(folder) = &options.output {
                fs::create_dir_all(folder)?;
                fs::write(
                    folder.join("results.md"),
                    report::table(&heading, &figures()),
                )?;
            }
        }
    }
    if !options.samples {
        println!("{}", report::table(&heading, &figures()));
    }
    Ok(formed)
}

/// The command line, without the machine-specific `--output`.
fn command(words: &[String]) -> String {
    let mut command = String::from("tests/bench/peers");
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "--output" {
            words.next();
        } else {
            command.push(' ');
            command.push_str(word);
        }
    }
    command
}

/// Rows and sizes, in order.
fn steps(options: &Options) -> Vec<(Row, usize)> {
    let smallest = options.sizes.iter().min().copied().unwrap_or(FAULT_MEMBERS);
    let limit = smallest.max(FAULT_MEMBERS);
    let rows = options.rows.iter();
    let each = rows.flat_map(|&row| options.sizes.iter().map(move |&size| (row, size)));
    each.filter(|(row, size)| row.runs_alone() || *size <= limit)
        .collect()
}

/// The subcommand that runs inside the namespace: `ask-serf ADDRESS MILLISECONDS MEMBERS`.
fn ask_serf(words: &[String]) -> ExitCode {
    let asked = || {
        let span = Duration::from_millis(words.get(1)?.parse().ok()?);
        let members = words.get(2)?.parse().ok()?;
        requests::of_serf(words.first()?.parse().ok()?, span, members).ok()
    };
    match asked() {
        Some(rate) => {
            println!("{rate}");
            ExitCode::SUCCESS
        }
        None => ExitCode::FAILURE,
    }
}
