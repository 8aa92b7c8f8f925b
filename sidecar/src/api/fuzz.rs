//! A fuzz target that feeds its input to the server as the bytes of one connection.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context as Poller, Poll, Wake, Waker};

use muster_swim::{
    Action, Config, Identity, Instance, Name, Node, PersistentState, Tags, VoterKey,
};
use smol::channel::bounded;
use smol::io::{AsyncRead, AsyncWrite};

use super::listener::slots::Slots;
use super::listener::{self, Acceptor, Caller, ListenerName};
use super::routes::Handler;
use super::server::{Bounds, serve};
use super::state::Shared;
use crate::access::{Access, Lists, Peer, Rules};
use crate::agent::events::EventLog;
use crate::agent::{Features, Handle, JobQueue};
use crate::clock::Clock;
use crate::shapes;

/// The capacity of the event log. It is small, so that cursors can also be too old.
const EVENTS: usize = 4;

/// The limit on how often the connection is polled.
const TURNS: usize = 2_000;

/// The user IDs with write access, with read access, and with no access.
const WRITER: u32 = 1001;
const READER: u32 = 1002;
const NO_ACCESS: u32 = 1003;

/// Chooses the client from the first byte of the input.
fn caller(byte: u8) -> (Caller, ListenerName) {
    let uid = match byte % 4 {
        0 => WRITER,
        1 => READER,
        2 => NO_ACCESS,
        _ => {
            let from = SocketAddr::from((Ipv4Addr::LOCALHOST, 4711));
            return (Caller::Remote(from), ListenerName::Http);
        }
    };
    let peer = Peer {
        pid: 0,
        uid,
        gid: uid,
        groups: Vec::new(),
    };
    (Caller::Local(peer), ListenerName::Socket)
}

/// A member that forms a cluster by itself.
struct Member {
    handle: Handle,
    features: Rc<Features>,
    jobs: JobQueue,
}

/// Serves one connection. The first byte selects the client, and the second the size of the chunks
/// in which the rest arrives.
pub(crate) fn connection(input: &[u8]) {
    let [who, chunk_size, rest @ ..] = input else {
        return;
    };
    let (caller, listener) = caller(*who);
    let mut member = Member::new();
    let handler = Rc::new(member.handler(listener));
    let connection = FakeConnection {
        caller: caller.clone(),
        input: rest.to_vec(),
        chunk_size: usize::from(*chunk_size).max(1),
        state: Rc::default(),
    };
    let state = connection.state.clone();
    let (_keep, stopped) = bounded(1);
    let bounds = Bounds::default();
    let permit = smol::future::block_on(Slots::new(bounds.connections).permit());
    let serving = serve::<FakeListener>(connection, permit, handler.clone(), bounds, stopped);
    let requested = member.run(serving, &state);
    let output = state.output.borrow();
    assert!(
        !output.starts_with(b"HTTP/1.1 500"),
        "the server returned status 500"
    );
    let [succeeded, ..] = &handler.traffic().answers;
    let uid = caller.peer().map(|peer| peer.uid);
    if uid != Some(WRITER) {
        assert!(!requested.changed, "{caller:?} may not change things");
        let has = |method: &[u8]| rest.windows(method.len()).any(|text| text == method);
        let reads = has(b"GET ") || has(b"HEAD ");
        assert!(reads || !requested.has_job, "{caller:?} may only read");
    }
    if uid == Some(NO_ACCESS) {
        assert_eq!(succeeded.get(), 0, "{caller:?} may not read");
    }
}

/// What the connection requested from the agent's loop.
#[derive(Default)]
struct Requested {
    has_job: bool,
    changed: bool,
}

impl Member {
    fn new() -> Member {
        let clock = Clock::start();
        let name = |text| Name::new(text).expect("a valid name");
        let identity = Identity {
            cluster: name("muster"),
            name: name("n0"),
            addr: SocketAddr::from((Ipv4Addr::LOCALHOST, 7946)),
            instance: Instance(1_767_322_645_123_456),
            tags: Tags::new([("zone", "west")]).expect("a valid tag"),
        };
        let log = EventLog::new(identity.instance.0, EVENTS);
        let memory = PersistentState::volatile(VoterKey::from_seed(&[1; 32]));
        let node = Node::new(Config::local(), identity, memory, 1, clock.now());
        let node = node.expect("settings within their ranges");
        // The executor is dropped, so the features start no tasks.
        let (handle, jobs) = Handle::new(node, log, clock, &Rc::default());
        let features = Rc::new(Features::new(&handle));
        let member = Member {
            handle,
            features,
            jobs,
        };
        for number in 0..2 * EVENTS {
            let now = member.handle.clock().now();
            let value = number.to_string();
            let set = |node: &mut Node| node.set_tag("n", &value, now);
            member.handle.change(set).expect("a valid tag");
            member.drain();
            member.handle.change(|node| node.handle_timeout(now));
            member.drain();
        }
        member
    }

    fn handler(&self, listener: ListenerName) -> Handler {
        let access = Access {
            allow_users: vec![WRITER.to_string()],
            read_users: vec![READER.to_string()],
            ..Access::default()
        };
        self.features.rules.replace(Rules::new(Lists {
            access,
            http_hosts: vec!["muster.example".to_owned()],
            ..Lists::default()
        }));
        let bounds = Bounds::default();
        Handler {
            shared: Rc::new(Shared::new(
                Rc::clone(&self.features),
                super::AgentInfo::default(),
            )),
            listener,
            keep_alive: bounds.keep_alive,
            body_timeout: bounds.body_timeout,
        }
    }

    /// Drains the node's outputs, as the agent does after each call.
    fn drain(&self) {
        let mut buffer = Vec::new();
        self.handle
            .change(|node| while node.poll_transmit(&mut buffer).is_some() {});
        while let Some(action) = self.handle.change(Node::poll_action) {
            if let Action::Answered { ticket, answer } = action {
                self.features.cluster.on_answered(ticket, answer);
            }
        }
        while let Some(event) = self.handle.change(Node::poll_event) {
            let event = shapes::event(&event, self.handle.clock());
            self.handle.log().borrow_mut().publish(event);
        }
        self.features.deliver();
        self.handle.wake_if_changed();
    }

    /// Serves the connection until it makes no more progress, and then closes the client's end.
    fn run(&mut self, serving: impl Future<Output = ()>, state: &State) -> Requested {
        let woken = Arc::new(Woken(AtomicBool::new(true)));
        let waker = Waker::from(woken.clone());
        let mut poller = Poller::from_waker(&waker);
        let (mut serving, mut requested) = (pin!(serving), Requested::default());
        for _ in 0..TURNS {
            let progress = state.progress();
            if serving.as_mut().poll(&mut poller).is_ready() {
                break;
            }
            let executed = self.run_jobs(&mut requested);
            let has_progressed =
                woken.0.swap(false, Ordering::Relaxed) || state.progress() != progress;
            if !executed && !has_progressed && state.ended.replace(true) {
                break;
            }
        }
        requested
    }

    /// Runs the pending jobs. Returns whether there were any.
    fn run_jobs(&mut self, requested: &mut Requested) -> bool {
        let (mut any, mut poller) = (false, Poller::from_waker(Waker::noop()));
        while let Poll::Ready(job) = self.jobs.poll_next(&mut poller) {
            any = true;
            let before = self.handle.read(Node::me);
            job(self.handle.clock().now());
            self.drain();
            let (after, control) = (self.handle.read(Node::me), &self.features.control);
            requested.changed |= before.tags.iter().ne(after.tags.iter())
                || before.apps != after.apps
                || control.take_leave_request()
                || control.take_reload_request().is_some();
        }
        requested.has_job |= any;
        any
    }
}

/// Records whether a future was woken.
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Woken>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A listener that never accepts, because the fuzz target creates the connection itself.
struct FakeListener;

/// An in-memory connection.
pub(super) struct FakeConnection {
    caller: Caller,
    input: Vec<u8>,
    chunk_size: usize,
    state: Rc<State>,
}

/// The connection's progress.
#[derive(Default)]
struct State {
    read: Cell<usize>,
    output: RefCell<Vec<u8>>,
    /// Whether the client has closed its end.
    ended: Cell<bool>,
}

impl State {
    fn progress(&self) -> (usize, usize) {
        (self.read.get(), self.output.borrow().len())
    }
}

impl Acceptor for FakeListener {
    type Stream = FakeConnection;

    async fn accept(&self) -> io::Result<FakeConnection> {
        std::future::pending().await
    }

    fn caller(stream: &FakeConnection) -> io::Result<Caller> {
        Ok(stream.caller.clone())
    }

    fn read_check(_: &FakeConnection) -> Option<listener::ReadCheck> {
        None
    }
}

impl AsyncRead for FakeConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Poller<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let rest = &self.input[self.state.read.get()..];
        let count = rest.len().min(self.chunk_size).min(buffer.len());
        if count == 0 && !self.state.ended.get() {
            return Poll::Pending;
        }
        buffer[..count].copy_from_slice(&rest[..count]);
        self.state.read.set(self.state.read.get() + count);
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for FakeConnection {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Poller<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.state.output.borrow_mut().extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Poller<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Poller<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
