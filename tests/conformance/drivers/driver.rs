//! The driver of the Rust client. ../README.md describes its protocol.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use std::{env, io, process, thread};

use muster_client::shapes::{Ended, LockLine, Registration};
use muster_client::{
    AsyncClient, Call, Client, Error, LedgerOf, Line, News, OwnedShard, RenewingLines, Request,
    ShardRunner, StreamData, Waited, WantedLock, WantedShards,
};
use smol::future::FutureExt;

/// How often work reports progress, and how often a loop looks for orders.
const STEP: Duration = Duration::from_millis(20);

/// What the standard input has asked for.
struct Orders {
    is_hanging: Mutex<bool>,
    go: Condvar,
    /// Closed by `stop`.
    stop: smol::channel::Receiver<()>,
    /// The orders `check` and `write`.
    others: Mutex<Receiver<String>>,
}

impl Orders {
    fn read() -> Arc<Orders> {
        let ((sender, others), (stopper, stop)) = (mpsc::channel(), smol::channel::bounded(1));
        let orders = Arc::new(Orders {
            is_hanging: Mutex::new(false),
            go: Condvar::new(),
            stop,
            others: Mutex::new(others),
        });
        let shared = Arc::clone(&orders);
        thread::spawn(move || {
            for line in io::stdin().lines().map_while(Result::ok) {
                match line.as_str() {
                    "stop" => drop(stopper.close()),
                    "go" => shared.set_hanging(false),
                    "hang" => {
                        shared.set_hanging(true);
                        println!("hanging");
                    }
                    _ => drop(sender.send(line)),
                }
            }
            process::exit(0);
        });
        orders
    }

    fn set_hanging(&self, is_hanging: bool) {
        *self.is_hanging.lock().expect("no thread panics") = is_hanging;
        self.go.notify_all();
    }

    fn is_hanging(&self) -> bool {
        *self.is_hanging.lock().expect("no thread panics")
    }

    fn wait_while_hanging(&self) {
        let is_hanging = self.is_hanging.lock().expect("no thread panics");
        drop(self.go.wait_while(is_hanging, |is_hanging| *is_hanging));
    }

    fn is_stopped(&self) -> bool {
        self.stop.is_closed()
    }

    /// Waits one step for another order.
    fn next(&self) -> Option<String> {
        let others = self.others.lock().expect("no thread panics");
        others.recv_timeout(STEP).ok()
    }

    /// Runs a future, and drops it on `stop`.
    fn cancel_on_stop(&self, work: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        smol::block_on(work.or(async {
            let _closed = self.stop.recv().await;
            Ok(())
        }))
    }
}

fn main() {
    let orders = Orders::read();
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if let Err(error) = run(&arguments, &orders) {
        println!("error {}", code_of(&error));
        process::exit(1);
    }
    if orders.is_stopped() {
        println!("stopped");
        loop {
            thread::park();
        }
    }
}

fn run(arguments: &[&str], orders: &Orders) -> Result<(), Error> {
    let client = &Client::find(None)?;
    let limit = |rest: &[&str]| rest.first().map(|text| milliseconds(text));
    match *arguments {
        ["members"] => client.members(&[]).map(|list| {
            for member in list.members {
                println!(
                    "member {} {} {}",
                    member.name, member.instance, member.state
                );
            }
        }),
        ["watch"] => watch(client, orders),
        ["attach", app, port] => attach(client, app, port, orders),
        ["service", name] => client.service(name, &[("wait", "20s")]).map(|service| {
            for endpoint in service.endpoints {
                println!("endpoint {} {}", endpoint.member, endpoint.port);
            }
        }),
        ["takeover"] => take_over(client),
        ["lock", name, ref rest @ ..] => lock(client, name, limit(rest), orders),
        ["try-lock", name] => try_lock(client, name),
        ["shards", group, count, ref rest @ ..] => {
            let wanted = WantedShards::new(group, count.parse().expect("a count"));
            shards(client, wanted, limit(rest), orders)
        }
        ["call", target, topic, body, deadline] => {
            let wanted = Call::new(target, topic).with_body(body.as_bytes());
            orders.cancel_on_stop(call(client, &wanted.within(milliseconds(deadline))))
        }
        ["answer", topic] => orders.cancel_on_stop(answer(client, topic, orders)),
        _ => panic!("unknown command {arguments:?}"),
    }
}

fn milliseconds(text: &str) -> Duration {
    Duration::from_millis(text.parse().expect("a number of milliseconds"))
}

fn code_of(error: &Error) -> String {
    if let Error::Refused(problem) = error {
        problem.word().to_owned()
    } else if let Error::NoAgent(_) = error {
        "no-agent".to_owned()
    } else {
        error.to_string()
    }
}

fn watch(client: &Client, orders: &Orders) -> Result<(), Error> {
    let mut events = client.watch(None, &[])?;
    println!("ready");
    while !orders.is_stopped() {
        let Waited::News(News::Event(message)) = events.wait(STEP)? else {
            continue;
        };
        match message.read().expect("a readable event") {
            StreamData::Event(event) => {
                let member = event.member;
                println!("event {} {} {}", event.kind, member.name, member.instance);
            }
            StreamData::Reset(reset) => {
                let names: Vec<_> = reset.members.into_iter().map(|each| each.name).collect();
                println!("reset {}", names.join(" "));
            }
        }
    }
    Ok(())
}

fn attach(client: &Client, app: &str, port: &str, orders: &Orders) -> Result<(), Error> {
    let mut registration = Registration::new(port.parse().expect("a port"));
    registration.check = Some("none".parse().expect("a check"));
    let _attached = client.attach_service(app, &registration)?;
    println!("attached");
    while !orders.is_stopped() {
        let order = orders.next().unwrap_or_default();
        if let Some(body) = order.strip_prefix("write ") {
            match client.write_ledger(app, body.as_bytes(), 2, None) {
                Ok(_) => println!("written"),
                Err(error) => println!("error {}", code_of(&error)),
            }
        }
    }
    client.end_app(app, &Ended::default())
}

fn take_over(client: &Client) -> Result<(), Error> {
    for left in &client.left_ledgers()?.ledgers {
        let of = LedgerOf::from(left);
        let body = client.ledger(&of)?.body;
        let body = String::from_utf8_lossy(&body);
        println!("ledger {} {} {body}", left.member, left.name);
        client.drop_ledger(&of)?;
    }
    Ok(())
}

fn try_lock(client: &Client, name: &str) -> Result<(), Error> {
    let mut lines = client.lock(&WantedLock::new(name).within(Duration::ZERO))?;
    let line = lines.next().expect("a line")?;
    println!("{} {}", line.state, line.token.unwrap_or_default());
    Ok(())
}

fn next_line(lines: &RenewingLines) -> Result<Option<LockLine>, Error> {
    Ok(match lines.try_next()? {
        Some(Line::Is(line)) => Some(serde_json::from_slice(&line).expect("a readable line")),
        Some(Line::End) | None => None,
    })
}

/// Requests the lock once. `None` if that has ended without a valid grant.
fn acquire(client: &Client, name: &str, orders: &Orders) -> Result<Option<Grant>, Error> {
    let request = Request::new("POST", format!("/v1/locks/{name}"));
    let Some(lines) = client.begin_lines(&request)? else {
        return Ok(None);
    };
    let lines = RenewingLines::start(lines)?;
    while !orders.is_stopped() {
        match next_line(&lines)? {
            Some(line) if line.state == "held" && !lines.lease_left().is_zero() => {
                return Ok(line.token.map(|token| (lines, token)));
            }
            Some(line) if ["held", "lost", "refused"].contains(&&*line.state) => break,
            Some(_) => {}
            None => thread::sleep(STEP),
        }
    }
    Ok(None)
}

type Grant = (RenewingLines, u64);

fn lock(
    client: &Client,
    name: &str,
    limit: Option<Duration>,
    orders: &Orders,
) -> Result<(), Error> {
    while !orders.is_stopped() {
        match acquire(client, name, orders) {
            Ok(Some(grant)) => hold(grant, limit, orders),
            Err(error) if !error.is_passing() => return Err(error),
            Ok(None) | Err(_) => thread::sleep(STEP),
        }
    }
    Ok(())
}

fn hold((lines, token): Grant, limit: Option<Duration>, orders: &Orders) {
    println!("held {token}");
    let mut is_lost = false;
    while !orders.is_stopped() {
        if let Some(limit) = limit.filter(|_| !orders.is_hanging()) {
            lines.expect_progress(limit);
        }
        if let Some(reason) = loss(&lines).filter(|_| !is_lost) {
            is_lost = true;
            if reason != "moved" {
                lines.stop_renewing();
            }
            println!("lost {reason}");
        }
        match orders.next() {
            Some(_) if is_lost || lines.lease_left().is_zero() => println!("valid"),
            Some(_) => println!("valid {token}"),
            None => {}
        }
    }
}

/// Reads the available lines, and returns why the lock is lost.
fn loss(lines: &RenewingLines) -> Option<String> {
    let has_expired = lines.lease_left().is_zero();
    loop {
        match next_line(lines).map(|line| line.map(|line| line.reason)) {
            Ok(Some(Some(reason))) => return Some(reason.replace("moving", "moved")),
            Ok(Some(None)) => {}
            Ok(None) if !has_expired => return None,
            Ok(None) if !lines.is_resuming() => return Some("not-renewed".to_owned()),
            Ok(None) | Err(_) => return Some("agent-gone".to_owned()),
        }
    }
}

fn shards(
    client: &Client,
    wanted: WantedShards<'_>,
    limit: Option<Duration>,
    orders: &Orders,
) -> Result<(), Error> {
    let runner = ShardRunner::new(client, wanted)?
        .on_call("token", |shard, _| (0, shard.token().to_string().into()));
    let group = runner.leave_handle();
    // Only a shard's own thread can check it, so each has a channel for the requests to do so.
    let running = Mutex::new(BTreeMap::<_, mpsc::Sender<mpsc::Sender<bool>>>::new());
    let work = |shard: &OwnedShard| {
        let ((sender, checks), key) = (mpsc::channel(), (shard.number(), shard.token()));
        let mut all = running.lock().expect("no thread panics");
        all.insert(key, sender);
        drop(all);
        println!("start {} {}", key.0, key.1);
        let mut has_ended = false;
        while !has_ended || orders.is_hanging() {
            if let Some(limit) = limit.filter(|_| !orders.is_hanging()) {
                shard.expect_progress(limit);
            }
            if let Ok(result) = checks.recv_timeout(STEP) {
                let _ = result.send(!shard.should_stop());
            }
            if !has_ended && shard.should_stop() {
                has_ended = true;
                println!("end {} {}", key.0, key.1);
            }
        }
    };
    let check = || {
        let all = running.lock().expect("no thread panics");
        let valid = all.iter().filter(|(_, checks)| {
            let (sender, result) = mpsc::channel();
            checks.send(sender).is_ok() && result.recv() == Ok(true)
        });
        let numbers: String = valid.map(|((number, _), _)| format!(" {number}")).collect();
        println!("valid{numbers}");
    };
    thread::scope(|scope| {
        let running = scope.spawn(|| runner.run(work));
        while !running.is_finished() {
            if orders.is_stopped() {
                group.leave();
            }
            orders.next().inspect(|_| check());
        }
        running.join().expect("no thread panics")
    })
}

async fn call(client: &Client, call: &Call<'_>) -> Result<(), Error> {
    match AsyncClient::at(client.socket()).call_one(call).await {
        Ok(called) => match (called.status, called.reason) {
            (Some(status), _) => {
                println!("answered {status} {}", called.answer.unwrap_or_default())
            }
            (None, reason) => println!("{} {}", called.outcome, reason.unwrap_or_default()),
        },
        Err(Error::Broken { .. }) => println!("unknown agent-gone"),
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn answer(client: &Client, topic: &str, orders: &Orders) -> Result<(), Error> {
    let client = AsyncClient::at(client.socket());
    loop {
        match consume(&client, topic, orders).await {
            Err(error) if !error.is_passing() => return Err(error),
            Ok(()) | Err(_) => thread::sleep(STEP),
        }
    }
}

async fn consume(client: &AsyncClient, topic: &str, orders: &Orders) -> Result<(), Error> {
    let mut calls = client.consume(topic).await?;
    println!("ready");
    loop {
        let call = calls.next().await?;
        let body = call.body.unwrap_or_default();
        println!("call {body}");
        orders.wait_while_hanging();
        match calls.answer(call.id, 3, body.as_bytes()).await {
            // The caller has stopped waiting.
            Ok(()) | Err(Error::Refused(_)) => {}
            Err(error) => return Err(error),
        }
    }
}
