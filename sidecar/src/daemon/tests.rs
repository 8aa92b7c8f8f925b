use std::cell::RefCell;
use std::fs::Permissions;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args as _, Command as Clap, FromArgMatches as _};
use serde_json::Value;
use smol::channel::Sender;
use smol::io::{AsyncReadExt as _, AsyncWriteExt as _};
use smol::{Async, Task, Timer};
use tempfile::TempDir;

use super::*;
use crate::settings::Flags;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Agents on one executor, with their sockets in a temporary directory.
struct Agents {
    executor: Rc<LocalExecutor<'static>>,
    reactor: Rc<Reactor>,
    folder: TempDir,
}

struct Agent {
    socket: PathBuf,
    signals: Sender<Signal>,
    task: Task<Result<(), DaemonError>>,
}

impl Agents {
    fn run(test: impl AsyncFnOnce(&Agents)) {
        let executor = Rc::new(LocalExecutor::new());
        let folder = TempDir::new().expect("a temporary directory");
        let reactor = Rc::new(Reactor::new().expect("descriptors are available"));
        let agents = Agents {
            executor: Rc::clone(&executor),
            reactor: Rc::clone(&reactor),
            folder,
        };
        reactor.block_on(executor.run(test(&agents)));
    }

    fn start(&self, socket: &str, arguments: &[&str]) -> Agent {
        let socket = self.folder.path().join(socket);
        let path = socket.display().to_string();
        let mut all = vec!["--preset", "local", "--socket", &path];
        if !arguments.contains(&"--bind") {
            all.extend(["--bind", "127.0.0.1:0"]);
        }
        all.extend(arguments);
        let settings = settings_of(&all);
        let (signals, receiver) = bounded(8);
        let (executor, reactor) = (Rc::clone(&self.executor), Rc::clone(&self.reactor));
        let task =
            async move { run_member(settings, executor, &reactor, receiver, None, drop).await };
        Agent {
            socket,
            signals,
            task: self.executor.spawn(async { task.await.map(drop) }),
        }
    }
}

impl Agent {
    async fn get(&self, path: &str) -> Option<Value> {
        request(&self.socket, "GET", path, "").await
    }

    async fn addr(&self) -> String {
        wait(async || {
            self.get("/v1/status").await?["addr"]
                .as_str()
                .map(str::to_owned)
        })
        .await
    }

    /// Waits until the agent shows member `name` in `state`, and returns the member.
    async fn sees(&self, name: &str, state: &str) -> Value {
        wait(async || {
            let member = self.get(&format!("/v1/members/{name}")).await?;
            (member["state"] == state).then_some(member)
        })
        .await
    }

    async fn signal(&self, signal: Signal) {
        self.signals
            .send(signal)
            .await
            .expect("the agent is running");
    }
}

fn settings_of(arguments: &[&str]) -> Settings {
    let command = Flags::augment_args(Clap::new("agent").no_binary_name(true));
    let matches = command
        .try_get_matches_from(arguments)
        .expect("valid flags");
    let flags = Flags::from_arg_matches(&matches).expect("valid flags");
    Settings::load_with(flags, |_| None).expect("valid settings")
}

/// Waits until `condition` returns a value.
async fn wait<T>(condition: impl AsyncFn() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = condition().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out after {TIMEOUT:?}");
        Timer::after(Duration::from_millis(10)).await;
    }
}

/// Sends a request, and returns the body of a successful response.
async fn request(socket: &Path, method: &str, path: &str, body: &str) -> Option<Value> {
    let mut stream = Async::<UnixStream>::connect(socket).await.ok()?;
    let length = body.len();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: muster\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(head.as_bytes()).await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    head.starts_with("HTTP/1.1 2")
        .then(|| serde_json::from_str(body).unwrap_or(Value::Null))
}

#[test]
fn two_agents_exchange_tags_and_leave_messages() {
    Agents::run(async |agents| {
        let file = agents.folder.path().join("b.toml");
        std::fs::write(&file, "[tags]\nzone = \"x\"\n").expect("written");
        let a = agents.start("a.sock", &["--name", "a"]);
        let seed = a.addr().await;
        let config = file.display().to_string();
        let b = agents.start(
            "b.sock",
            &["--name", "b", "--join", &seed, "--config", &config],
        );
        assert_eq!(a.sees("b", "alive").await["tags"]["zone"], "x");
        assert_eq!(b.sees("a", "alive").await["addr"], *seed);

        request(&b.socket, "PUT", "/v1/tags/role", "{\"value\":\"db\"}").await;
        std::fs::write(&file, "[tags]\nzone = \"y\"\n").expect("written");
        b.signal(Signal::Reload).await;
        wait(async || {
            let tags = a.get("/v1/members/b").await?["tags"].clone();
            (tags["zone"] == "y").then_some(())
        })
        .await;

        b.signal(Signal::Terminate).await;
        b.task.await.expect("it left");
        a.sees("b", "left").await;
        assert!(!b.socket.exists(), "the socket file is removed");
        let left = request(&a.socket, "POST", "/v1/leave", "").await;
        assert!(
            left.is_some(),
            "the response is sent before the agent exits"
        );
        a.task.await.expect("it left");
    });
}

#[test]
fn reload_applies_new_keys_and_ignores_an_invalid_file() {
    Agents::run(async |agents| {
        let key = |number: u8| muster_swim::Key::new([number; 32]).reveal().to_string();
        let (keys, config) = (
            agents.folder.path().join("keys"),
            agents.folder.path().join("t"),
        );
        let write = |text: &str, zone: &str| {
            std::fs::write(&keys, text).expect("written");
            std::fs::set_permissions(&keys, Permissions::from_mode(0o600))
                .expect("the test owns the file");
            std::fs::write(&config, format!("[tags]\nzone = \"{zone}\"\n")).expect("written");
        };
        let (keys_path, config_path) = (keys.display().to_string(), config.display().to_string());
        let files = ["--key-file", &keys_path, "--config", &config_path];
        write(&key(1), "1");
        let a = agents.start("a.sock", &[&["--name", "a"][..], &files].concat());
        let seed = a.addr().await;
        let joins = ["--join", &seed];
        let b = agents.start("b.sock", &[&["--name", "b"][..], &joins, &files].concat());
        a.sees("b", "alive").await;
        b.sees("a", "alive").await;
        let reloaded = async |zone: &str| {
            for agent in [&a, &b] {
                agent.signal(Signal::Reload).await;
                wait(async || {
                    let status = agent.get("/v1/members?state=alive").await?;
                    let mut members = status["members"].as_array()?.iter();
                    let own = members.find(|member| member["self"] == true)?;
                    (own["tags"]["zone"] == zone).then_some(())
                })
                .await;
            }
        };
        for (step, zone) in [([1, 2], "2"), ([2, 1], "3")] {
            write(&format!("{}\n{}\n", key(step[0]), key(step[1])), zone);
            reloaded(zone).await;
        }
        // After an invalid key file, the reload applies nothing, not even the tags.
        write("no key at all", "4");
        a.signal(Signal::Reload).await;
        wait(async || a.signals.is_empty().then_some(())).await;
        // Reads and writes of the key file are serialized, so it has been read when this request
        // returns. The request fails, because the agent does not overwrite a file that it rejected.
        let id = muster_swim::Key::new([1; 32]).id();
        let used = request(&a.socket, "PUT", &format!("/v1/keys/{id}/primary"), "").await;
        let left = std::fs::read_to_string(&keys).expect("it exists");
        assert_eq!((used, left.as_str()), (None, "no key at all"));
        assert_eq!(a.sees("a", "alive").await["tags"]["zone"], "3");
        write(&key(2), "5");
        reloaded("5").await;
        // The first key is now rejected, and the second one is accepted.
        let old = agents.folder.path().join("old");
        std::fs::write(&old, key(1)).expect("written");
        std::fs::set_permissions(&old, Permissions::from_mode(0o600))
            .expect("the test owns the file");
        let old = old.display().to_string();
        let late = agents.start(
            "c.sock",
            &["--name", "c", "--join", &seed, "--key-file", &old],
        );
        let error = wait(async || {
            let status = late.get("/v1/status").await?;
            status["seeds"][0]["last_error"].as_str().map(str::to_owned)
        });
        let error = error.await;
        assert!(error.contains("it uses a different key"), "{error}");
        let new = ["--name", "d", "--join", &seed, "--key-file", &keys_path];
        let new = agents.start("d.sock", &new);
        new.sees("a", "alive").await;
        a.sees("d", "alive").await;
        a.sees("b", "alive").await;
        assert!(a.get("/v1/members/c").await.is_none());
    });
}

#[test]
fn second_signal_terminates_immediately() {
    Agents::run(async |agents| {
        let a = agents.start("a.sock", &["--name", "a"]);
        let b = agents.start("b.sock", &["--name", "b", "--join", &a.addr().await]);
        b.sees("a", "alive").await;
        a.sees("b", "alive").await;
        b.signal(Signal::Interrupt).await;
        b.signal(Signal::Terminate).await;
        let error = b.task.await.expect_err("interrupted");
        assert_eq!(error.exit_code(), 143);
    });
}

#[test]
fn repeated_leave_is_still_graceful() {
    Agents::run(async |agents| {
        let a = agents.start("a.sock", &["--name", "a"]);
        let b = agents.start("b.sock", &["--name", "b", "--join", &a.addr().await]);
        b.sees("a", "alive").await;
        a.sees("b", "alive").await;
        b.signal(Signal::Leave).await;
        b.signal(Signal::Leave).await;
        b.task.await.expect("it left gracefully");
        a.sees("b", "left").await;
    });
}

#[test]
fn newer_agent_with_a_duplicate_name_exits_and_names_the_holder() {
    Agents::run(async |agents| {
        let a = agents.start("a.sock", &["--name", "a"]);
        let seed = a.addr().await;
        let old = agents.start("old.sock", &["--name", "twin", "--join", &seed]);
        a.sees("twin", "alive").await;
        let old_addr = old.addr().await;
        let new = agents.start("new.sock", &["--name", "twin", "--join", &seed]);
        let error = new.task.await.expect_err("its name is taken");
        assert_eq!(error.exit_code(), 3);
        let text = error.to_string();
        assert!(
            text.contains("\"twin\" is taken") && text.contains(&old_addr),
            "{text}"
        );
        assert_eq!(a.sees("twin", "alive").await["addr"], *old_addr);
    });
}

#[test]
fn address_or_socket_in_use_is_an_error() {
    Agents::run(async |agents| {
        let a = agents.start("a.sock", &["--name", "a"]);
        let addr = a.addr().await;
        let error = agents
            .start("b.sock", &["--bind", &addr])
            .task
            .await
            .expect_err("in use");
        assert_eq!(error.exit_code(), 1);
        assert!(
            error
                .to_string()
                .starts_with(&format!("{addr} (UDP) is in use")),
            "{error}"
        );
        let error = agents.start("a.sock", &[]).task.await.expect_err("in use");
        assert!(
            matches!(error, DaemonError::LocalSocket(SocketError::InUse { .. })),
            "{error}"
        );
        assert!(
            a.get("/v1/status").await.is_some(),
            "the first agent keeps running"
        );
    });
}

#[test]
fn signal_interrupts_the_wait_for_a_seed_address() {
    Agents::run(async |agents| {
        for signal in [Signal::Terminate, Signal::Interrupt] {
            // An IPv4 socket cannot reach an IPv6 address, so this acts like a name that does not
            // resolve.
            let arguments = [
                "--bind",
                "0.0.0.0:0",
                "--plaintext",
                "send",
                "--join",
                "[2001:db8::5]:7946",
            ];
            let a = agents.start("a.sock", &arguments);
            a.signal(Signal::Reload).await;
            a.signal(signal).await;
            a.task
                .await
                .expect("it has not joined, so stopping is not an error");
            assert!(!a.socket.exists(), "it was not started");
        }
    });
}

#[test]
fn garbage_datagrams_are_only_counted() {
    Agents::run(async |agents| {
        let a = agents.start("a.sock", &["--name", "a"]);
        let addr = a.addr().await;
        let noise = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        // More datagrams than one loop iteration reads, with lengths up to beyond the maximum.
        let sizes: Vec<usize> = (0..200).map(|n| n * 7).collect();
        for size in &sizes {
            noise.send_to(&vec![0xa5; *size], &*addr).expect("sent");
        }
        let dropped = RefCell::new(Value::Null);
        wait(async || {
            let counts = a.get("/v1/status").await?["stats"]["dropped"].clone();
            let sum: u64 = counts.as_object()?.values().filter_map(Value::as_u64).sum();
            *dropped.borrow_mut() = counts;
            (sum == sizes.len() as u64).then_some(())
        })
        .await;
        let too_long = sizes.iter().filter(|size| **size > 1200).count() as u64;
        assert_eq!(dropped.borrow()["too_long"], too_long);
    });
}

/// The next instance may bind the port before the executor has run any other task.
#[test]
fn the_port_is_closed_when_the_event_loop_returns() {
    Agents::run(async |agents| {
        // No other test uses this address, so none can take the port.
        let settings = settings_of(&["--name", "a", "--bind", "127.0.64.1:0"]);
        let sockets = Sockets::open(settings.bind, &agents.reactor).expect("a free port");
        let (addr, clock) = (sockets.addr, Clock::start());
        let identity = agent::identify(&settings, addr).await.expect("an address");
        let (keys, _) = agent::load_keys(&settings, &clock).await.expect("no keys");
        let (memory, store) =
            agent::open_storage(&mut settings.clone(), false).expect("no storage");
        let seed = agent::generate_seed().expect("random numbers");
        let node = Node::new(settings.protocol(), identity, memory, seed, clock.now());
        let (node, events) = (
            node.expect("valid settings"),
            EventLog::new(1, settings.event_buffer),
        );
        let (handle, jobs) = Handle::new(node, events, clock, &agents.executor);
        let features = Rc::new(Features::new(&handle));
        let (executor, (_sender, signals)) = (Rc::clone(&agents.executor), bounded(1));
        let running = EventLoop::new(
            settings, features, executor, sockets, store, jobs, signals, None, keys,
        );
        let end = running
            .expect("it starts")
            .run(Some(Signal::Terminate), Vec::new())
            .await;
        assert!(matches!(end, Ok(End::Stopped)));
        Sockets::open(addr, &agents.reactor).expect("the port is free again");
    });
}
