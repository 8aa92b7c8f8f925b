//! Benchmarks the local API: listing many members, and streaming events to many clients.
//!
//! The clients run in a child process, so that memory and CPU time are the server's alone. A 1 ms
//! timer stands in for the protocol: its lateness shows how long the API blocks the protocol.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use muster_benches::crowd::{self, Crowd};
use muster_benches::rows::Options;
use muster_sidecar::internal::ApiServer;
use muster_swim::{Config, Epoch, Event, EventKind, Node, Time, View};
use rustix::time::{ClockId, clock_gettime};
use smol::Timer;
use smol::channel::{Receiver, bounded};
use smol::future::or;
use tempfile::TempDir;

const LIST: &str = "list of all members";
const EVENTS: &str = "events to subscribers";

/// The default size of the event buffer.
const BUFFER: usize = 65_536;

/// The most events that one late tick publishes.
const BURST: usize = 10_000;

const BEAT: Duration = Duration::from_millis(1);

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().collect();
    let words: Vec<&str> = arguments.iter().skip(1).map(String::as_str).collect();
    let result = match words[..] {
        ["ask", socket, times] => ask(Path::new(socket), number(times)),
        ["subscribe", socket, count, rate, events] => subscribe(
            Path::new(socket),
            number(count),
            number(rate),
            number(events),
        ),
        _ => measure(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench-socket: {error}");
            ExitCode::FAILURE
        }
    }
}

fn number(text: &str) -> usize {
    text.parse().expect("the parent process passes numbers")
}

fn measure() -> io::Result<()> {
    let options = Options::parse().map_err(io::Error::other)?;
    if options.wants(EVENTS) && options.only_members().is_none() {
        println!("\n/v1/events: each subscriber gets all, in order");
        println!(
            "{:>7} {:>9} {:>9} {:>7} {:>9} {:>10} {:>9} {:>9} {:>12} {:>8}",
            "clients",
            "events/s",
            "published",
            "resets",
            "late ms",
            "late worst",
            "cpu %",
            "us/event",
            "beat late ms",
            "RSS MB"
        );
        let cases: &[(usize, usize, usize)] = if options.smoke {
            &[(10, 1_000, 500)]
        } else {
            &[
                (1, 10_000, 50_000),
                (10, 10_000, 50_000),
                (100, 1_000, 5_000),
                (100, 10_000, 50_000),
            ]
        };
        for (clients, rate, events) in cases.iter().copied() {
            fan_out(clients, rate, events)?;
        }
    }
    if options.wants(LIST) {
        println!("\nGET /v1/members, one client, one request after the other");
        println!(
            "{:>7} {:>9} {:>9} {:>9} {:>9} {:>12}",
            "members", "KB", "ms least", "ms median", "ms most", "beat late ms"
        );
        for members in options.sizes() {
            list(members, if options.smoke { 3 } else { 50 })?;
        }
    }
    Ok(())
}

/// An API server for a member of a cluster of a given size.
struct World {
    server: ApiServer,
    event: Event,
    folder: TempDir,
}

impl World {
    fn new(members: usize) -> World {
        let node = Crowd::new(members).informed_member(0, members, Config::lan());
        World {
            event: some_event(&node),
            server: ApiServer::new(node, BUFFER),
            folder: TempDir::new().expect("a temporary folder"),
        }
    }

    /// Serves as the agent does until the client exits, calling `beat` every millisecond. Returns
    /// the worst lateness of `beat`, and the client's output.
    fn serve(&self, client: &mut Client, mut beat: impl FnMut()) -> io::Result<(Duration, String)> {
        let worst = Cell::new(Duration::ZERO);
        let beats = async {
            // Missed ticks are skipped.
            let mut due = Instant::now();
            loop {
                due = due.max(Instant::now()) + BEAT;
                Timer::at(due).await;
                worst.set(worst.get().max(due.elapsed()));
                beat();
            }
        };
        let socket = self.socket();
        let done = async {
            let ended = client.start(&socket)?;
            ended.recv().await.map_err(io::Error::other)?
        };
        let text = self.server.serve_during(&socket, or(done, beats))??;
        Ok((worst.get(), text))
    }

    fn socket(&self) -> std::path::PathBuf {
        self.folder.path().join("s")
    }
}

/// The client process.
struct Client {
    words: Vec<String>,
}

impl Client {
    fn start(&mut self, socket: &Path) -> io::Result<Receiver<io::Result<String>>> {
        let mut child = self.spawn(socket)?;
        let (sender, ended) = bounded(1);
        thread::spawn(move || {
            let mut text = String::new();
            let read = child
                .stdout
                .take()
                .map(|mut pipe| pipe.read_to_string(&mut text));
            let status = child.wait();
            let result = match (read, status) {
                (Some(Ok(_)), Ok(status)) if status.success() => Ok(text),
                (_, status) => Err(io::Error::other(format!("the clients failed: {status:?}"))),
            };
            // The receiver lives as long as the client runs.
            let _ = sender.send_blocking(result);
        });
        Ok(ended)
    }

    fn spawn(&self, socket: &Path) -> io::Result<Child> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg(&self.words[0])
            .arg(socket)
            .args(&self.words[1..]);
        command.stdout(Stdio::piped()).spawn()
    }
}

fn list(members: usize, times: usize) -> io::Result<()> {
    let world = World::new(members);
    let mut client = Client {
        words: vec!["ask".into(), times.to_string()],
    };
    let (worst, text) = world.serve(&mut client, || {})?;
    println!("{members:>7} {} {:>12.2}", text.trim_end(), millis(worst));
    Ok(())
}

/// Requests the list repeatedly, and prints its size and the response times.
fn ask(socket: &Path, times: usize) -> io::Result<()> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    for _ in 0..times {
        let start = Instant::now();
        let mut stream = UnixStream::connect(socket)?;
        stream.write_all(b"GET /v1/members HTTP/1.1\r\nHost: m\r\nConnection: close\r\n\r\n")?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        taken.push(start.elapsed());
        bytes = answer.len();
        if !answer.starts_with(b"HTTP/1.1 200 ") {
            return Err(io::Error::other("the list was refused"));
        }
    }
    taken.sort_unstable();
    let (least, most) = (taken[0], taken[taken.len() - 1]);
    let median = taken[taken.len() / 2];
    println!(
        "{:>9} {:>9.2} {:>9.2} {:>9.2}",
        bytes / 1000,
        millis(least),
        millis(median),
        millis(most)
    );
    Ok(())
}

fn fan_out(clients: usize, rate: usize, events: usize) -> io::Result<()> {
    let world = World::new(10);
    let publish = world.server.publisher(&world.event);
    let numbers = [clients, rate, events].map(|number| number.to_string());
    let mut client = Client {
        words: [vec!["subscribe".to_owned()], numbers.to_vec()].concat(),
    };
    let go = world.folder.path().join("s.go");
    let mut start: Option<(Instant, Duration)> = None;
    let mut published = 0;
    let cpu = Cell::new(Duration::ZERO);
    let (worst, text) = world.serve(&mut client, || {
        let (start, before) = match start {
            Some(start) => start,
            // Start measuring when the clients signal that all have subscribed.
            None if go.exists() => *start.insert((Instant::now(), processor_time())),
            None => return,
        };
        let due = (start.elapsed().as_secs_f64() * rate as f64) as usize;
        let until = due.min(events).min(published + BURST);
        for _ in published..until {
            publish();
        }
        published = published.max(until);
        cpu.set(processor_time() - before);
    })?;
    let took = start.map_or(Duration::ZERO, |(start, _)| start.elapsed());
    let share = cpu.get().as_secs_f64() / took.as_secs_f64();
    let each = cpu.get().as_secs_f64() * 1e6 / (events * clients) as f64;
    println!(
        "{clients:>7} {rate:>9} {published:>9} {} {:>9.0} {each:>9.2} {:>12.2} {:>8.1}",
        text.trim_end(),
        share * 100.0,
        millis(worst),
        resident_mb()
    );
    Ok(())
}

/// Runs one subscriber per thread. Prints the number of resets, and the median and worst event
/// delay. Fails if an event is out of order, or missing without a reset.
fn subscribe(socket: &Path, count: usize, rate: usize, events: usize) -> io::Result<()> {
    let mut streams = Vec::new();
    for _ in 0..count {
        let mut stream = UnixStream::connect(socket)?;
        stream.write_all(b"GET /v1/events HTTP/1.1\r\nHost: m\r\n\r\n")?;
        let mut reader = BufReader::with_capacity(128 * 1024, stream);
        let mut line = String::new();
        // The preamble ends with the cursor.
        while !line.starts_with("id: ") {
            line.clear();
            if reader.read_line(&mut line)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        streams.push(reader);
    }
    let start = monotonic();
    std::fs::write(socket.with_extension("go"), "")?;
    let readers = streams.into_iter().map(|stream| {
        thread::spawn(move || read_all(stream, events, |seq, now| lateness(start, rate, seq, now)))
    });
    let readers: Vec<_> = readers.collect();
    let (mut late, mut resets) = (Vec::new(), 0);
    for reader in readers {
        let (own, lost) = reader.join().expect("readers do not panic")?;
        late.extend(own);
        resets += lost;
    }
    late.sort_unstable();
    let at = |place: usize| late.get(place).copied().unwrap_or_default();
    println!(
        "{resets:>7} {:>9.1} {:>10.1}",
        millis(at(late.len() / 2)),
        millis(at(late.len().saturating_sub(1)))
    );
    Ok(())
}

/// The delay of an event from its scheduled publication time.
fn lateness(start: Duration, rate: usize, seq: usize, now: Duration) -> Duration {
    now.saturating_sub(start + Duration::from_secs_f64(seq as f64 / rate as f64))
}

fn read_all(
    mut stream: BufReader<UnixStream>,
    events: usize,
    late: impl Fn(usize, Duration) -> Duration,
) -> io::Result<(Vec<Duration>, usize)> {
    let (mut seen, mut resets, mut found) = (0, 0, Vec::new());
    let (mut line, mut cursor) = (Vec::new(), 0);
    while seen < events {
        line.clear();
        if stream.read_until(b'\n', &mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(id) = line.strip_prefix(b"id: ") {
            let text = String::from_utf8_lossy(id);
            let seq = text.trim_end().rsplit('.').next().map(str::parse);
            cursor = seq.and_then(Result::ok).unwrap_or(0);
        } else if line.starts_with(b"event: ") {
            let is_reset = line.starts_with(b"event: reset");
            if !is_reset && cursor != seen + 1 {
                let what = format!("event {cursor} came after {seen}");
                return Err(io::Error::other(what));
            }
            resets += usize::from(is_reset);
            seen = cursor;
            if seen % 100 == 0 {
                found.push(late(seen, monotonic()));
            }
        }
    }
    Ok((found, resets))
}

fn some_event(node: &Node) -> Event {
    let event = Event {
        time: Time::ZERO,
        member: node.me(),
        kind: EventKind::Updated,
        view: View(1),
        epoch: Epoch(1),
    };
    assert_eq!(event.member.name, crowd::name(0));
    event
}

fn monotonic() -> Duration {
    spent(ClockId::Monotonic)
}

/// The CPU time of this thread, which runs the server.
fn processor_time() -> Duration {
    spent(ClockId::ThreadCPUTime)
}

fn spent(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    let (seconds, nanos) = (u64::try_from(time.tv_sec), u32::try_from(time.tv_nsec));
    Duration::new(seconds.unwrap_or(0), nanos.unwrap_or(0))
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

fn resident_mb() -> f64 {
    let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = text.lines().find(|line| line.starts_with("VmRSS:"));
    let kb = line.and_then(|line| line.split_whitespace().nth(1));
    kb.and_then(|kb| kb.parse::<f64>().ok()).unwrap_or(0.0) / 1e3
}
