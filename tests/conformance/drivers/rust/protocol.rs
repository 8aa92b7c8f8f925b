//! The input and output that both Rust drivers share. ../../README.md describes it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::time::Duration;
use std::{env, io, process, thread};

use muster_client::shapes::{Endpoint, Member, Registration};
use muster_client::{Call, Error, Outcome, OwnedShard, StreamData, WantedLock, WantedShards};
use smol::channel::{Receiver, Sender, unbounded};

/// How often work reports progress, and how often a loop looks for `stop`.
pub(crate) const STEP: Duration = Duration::from_millis(20);

static IS_HANGING: AtomicBool = AtomicBool::new(false);

/// The orders `check` and `write`. `stop` closes the channel.
static ORDERS: LazyLock<(Sender<String>, Receiver<String>)> = LazyLock::new(unbounded);

static SHARDS: Mutex<Vec<Weak<OwnedShard>>> = Mutex::new(Vec::new());

pub(crate) fn main(run: impl FnOnce(&[&str]) -> Result<(), Error>) {
    let input = thread::spawn(read_orders);
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let Err(error) = run(&Vec::from_iter(arguments.iter().map(String::as_str))) {
        print_error(&error);
        process::exit(1);
    }
    if is_stopped() {
        println!("stopped");
        drop(input.join());
    }
}

fn read_orders() {
    for line in io::stdin().lines().map_while(Result::ok) {
        match line.as_str() {
            "stop" => _ = ORDERS.0.close(),
            "go" => IS_HANGING.store(false, Ordering::SeqCst),
            "hang" => {
                IS_HANGING.store(true, Ordering::SeqCst);
                println!("hanging");
            }
            _ => drop(ORDERS.0.try_send(line)),
        }
    }
    process::exit(0);
}

pub(crate) fn is_hanging() -> bool {
    IS_HANGING.load(Ordering::SeqCst)
}

pub(crate) fn is_stopped() -> bool {
    ORDERS.0.is_closed()
}

/// Waits for `check`, or for the body of a `write`. Returns `None` after `stop`.
pub(crate) async fn next_order() -> Option<String> {
    let order = ORDERS.1.recv().await.ok()?;
    Some(order.trim_start_matches("write ").to_owned())
}

fn milliseconds(text: &str) -> Duration {
    Duration::from_millis(text.parse().expect("a number of milliseconds"))
}

pub(crate) fn wanted_lock<'a>(name: &'a str, progress: &[&str]) -> WantedLock<'a> {
    let limits = progress.iter().copied().map(milliseconds);
    let priority = std::env::var("PRIORITY").map_or(0, |it| it.parse().expect("a priority"));
    limits.fold(
        WantedLock::new(name).with_priority(priority),
        WantedLock::with_progress_timeout,
    )
}

pub(crate) fn wanted_shards<'a>(
    group: &'a str,
    count: &str,
    progress: &[&str],
) -> WantedShards<'a> {
    let wanted = WantedShards::new(group, count.parse().expect("a count"));
    let limits = progress.iter().copied().map(milliseconds);
    limits.fold(wanted, WantedShards::with_progress_timeout)
}

pub(crate) fn call(target: &str, topic: &str, body: &str, deadline: &str) -> Call<'static> {
    let call = Call::new(target.to_owned(), topic.to_owned());
    call.with_body(Vec::from(body))
        .within(milliseconds(deadline))
}

pub(crate) fn registration(port: &str) -> Registration {
    let mut registration = Registration::new(port.parse().expect("a port"));
    registration.check = Some("none".parse().expect("a check"));
    registration
}

/// Announces a shard, and includes it in each `check` until it is dropped.
pub(crate) fn start(shard: OwnedShard) -> Arc<OwnedShard> {
    let shard = Arc::new(shard);
    (SHARDS.lock().expect("no thread panics")).push(Arc::downgrade(&shard));
    println!("start {} {}", shard.number(), shard.token());
    shard
}

pub(crate) fn check_shards() {
    let all = SHARDS.lock().expect("no thread panics");
    let valid = all
        .iter()
        .filter_map(Weak::upgrade)
        .filter(|shard| !shard.should_stop());
    let mut numbers = Vec::from_iter(valid.map(|shard| shard.number()));
    numbers.sort_unstable();
    print_words("valid", numbers);
}

pub(crate) fn print_words(first: &str, words: impl IntoIterator<Item = impl std::fmt::Display>) {
    let words = String::from_iter(words.into_iter().map(|word| format!(" {word}")));
    println!("{first}{words}");
}

pub(crate) fn print_error(error: &Error) {
    if let Error::Refused(problem) = error {
        println!("error {}", problem.word());
    } else if matches!(error, Error::NoAgent(_)) && error.is_passing() {
        println!("error no-agent");
    } else {
        println!("error {error}");
    }
}

pub(crate) fn print_write<T>(result: Result<T, Error>) {
    result.map_or_else(|error| print_error(&error), |_| println!("written"));
}

pub(crate) fn print_member(member: &Member) {
    println!(
        "member {} {} {}",
        member.name, member.instance, member.state
    );
}

pub(crate) fn print_endpoint(endpoint: &Endpoint) {
    println!("endpoint {} {}", endpoint.member, endpoint.port);
}

pub(crate) fn name(member: &Member) -> String {
    member.name.clone()
}

pub(crate) fn address(endpoint: &Endpoint) -> String {
    format!("{}:{}", endpoint.member, endpoint.port)
}

pub(crate) fn print_event(data: &StreamData) {
    match data {
        StreamData::Event(event) => {
            let member = &event.member;
            println!("event {} {} {}", event.kind, member.name, member.instance);
        }
        StreamData::Reset(reset) => print_words("reset", reset.members.iter().map(name)),
    }
}

pub(crate) fn print_outcome(outcome: &Outcome) {
    match outcome {
        Outcome::Answered { status, body } => {
            println!("answered {status} {}", String::from_utf8_lossy(body));
        }
        Outcome::Delivered => println!("told"),
        Outcome::NotDone(reason) => println!("not-done {reason}"),
        Outcome::Unknown(reason) => println!("unknown {reason}"),
    }
}
