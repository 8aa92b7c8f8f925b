//! Accepts connections, and enforces the limits on them.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use muster_swim::limits;
use rustix::process::{Resource, getrlimit};
use smol::channel::{Receiver, Sender, bounded};
use smol::future::{or, yield_now};
use smol::{LocalExecutor, Timer};

use super::body::ResponseBody;
use super::listener::hyper_io::HyperIo;
use super::listener::slots::{Slot, Slots, Usage};
use super::listener::tcp::HttpListener;
use super::listener::timer::HeadTimer;
use super::listener::unix::Listener;
use super::listener::{Acceptor, Caller, ListenerName};
use super::problem::{Kind, Problem};
use super::routes::Handler;
use super::state::Shared;
use crate::agent::AcceptErrorLog;
use crate::connection::check_sockets;

/// The server's limits. Each has a test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The limit on connections for short requests, and separately on event streams. Further
    /// requests are rejected, unless their path is in [`ALWAYS_SERVED`].
    pub(super) connections: usize,
    /// Connections that hold a lock, an attachment, an inbox or a call.
    pub(super) sessions: usize,
    /// Connections that clients may keep open between requests. Beyond it, a client is not invited
    /// to keep its connection, and no request is rejected.
    pub(super) reused: usize,
    /// Connections over the limit that are handled at the same time. Others wait in the listen
    /// backlog.
    pub(super) refusals: usize,
    /// How long a connection may be idle, and how long it may take to send the request headers.
    pub(super) head_timeout: Duration,
    /// How long a client may take to send the request body.
    pub(super) body_timeout: Duration,
    /// How long a stream may be idle before a keep-alive is sent.
    pub(super) keep_alive: Duration,
    /// The limit on requests that wait for a future state. It leaves connections for the requests
    /// that do not wait.
    pub(super) waiting: usize,
    /// How long responses in progress may take to finish when the server stops.
    pub(super) stop_timeout: Duration,
}

/// The size limit of the request line and headers, and of the write buffer for a slow client.
const HEAD_BYTES: usize = 16 * 1024;

/// The limit on the number of request headers.
const HEADERS: usize = 64;

/// The paths that are served even over the connection limit, so that many readers cannot make a
/// health check fail and cause a restart.
const ALWAYS_SERVED: [&str; 4] = ["/healthz", "/readyz", "/v1/status", "/metrics"];

/// In a request: the client would like to keep the connection. In a response: it may, and the agent
/// closes it after this many idle seconds.
const REUSE: &str = "muster-reuse";

/// In the request of a call: send the response headers only with the first outcome.
const BUFFER: &str = "muster-buffer";

/// How long a connection over the limit is kept open.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The delay after `accept` fails for lack of file descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            connections: 256,
            sessions: sessions(),
            reused: sessions() / 8,
            refusals: 16,
            head_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(15),
            waiting: 128,
            stop_timeout: Duration::from_secs(1),
        }
    }
}

/// Leaves half of the file descriptors for short requests and the cluster protocol.
fn sessions() -> usize {
    let half = getrlimit(Resource::Nofile).current.map(|files| files / 2);
    let half = half.and_then(|half| usize::try_from(half).ok());
    half.map_or(limits::LOCKS_WANTED, |half| half.min(limits::LOCKS_WANTED))
}

impl Bounds {
    pub(super) fn slots(&self) -> Rc<Slots> {
        Slots::new(self.connections, self.sessions, self.reused, self.refusals)
    }
}

/// Serves until `stop` completes, and then finishes the responses in progress.
pub(super) async fn run(
    socket: Listener,
    http: Option<HttpListener>,
    shared: Shared,
    bounds: Bounds,
    stop: impl Future<Output = ()>,
) {
    let (handle, stopping) = (shared.handle.clone(), shared.stopping.clone());
    let shared = Rc::new(shared);
    let executor = LocalExecutor::new();
    // The first channel closes when the server stops, and the second when the last connection ends.
    let (stop_sender, stopped) = bounded(1);
    let (alive, ended) = bounded::<Infallible>(1);
    let server = |name, hosts, bounds| {
        Server::new(&shared, name, hosts, bounds, stopped.clone(), alive.clone())
    };
    let local = server(ListenerName::Socket, Vec::new(), bounds);
    let hosts = http.as_ref().map(|http| http.hosts.clone());
    let remote = server(
        ListenerName::Http,
        hosts.unwrap_or_default(),
        bounds.for_tcp(),
    );
    drop((stopped, alive));
    let serving = async {
        let accept_local = local.accept(&executor, &socket);
        let accept_remote = async {
            match &http {
                Some(http) => remote.accept(&executor, http).await,
                None => std::future::pending().await,
            }
        };
        or(or(accept_local, accept_remote), stop).await;
        drop((socket, http, local, remote, stop_sender));
        stopping.set(true);
        handle.log().borrow_mut().wake();
        handle.wake();
        let finished = async {
            let _all_ended = ended.recv().await;
        };
        or(finished, wait(bounds.stop_timeout)).await;
    };
    in_turns(&executor, when_woken(serving)).await;
}

impl Bounds {
    /// The TCP listener has lower limits, so that remote clients leave resources for local ones.
    fn for_tcp(self) -> Bounds {
        Bounds {
            connections: self.connections.div_ceil(4),
            waiting: self.waiting.div_ceil(4),
            reused: 0,
            ..self
        }
    }
}

/// Runs `main` and the executor's tasks, yielding to the rest of the thread after each task.
/// `LocalExecutor::run` yields only after 200 steps, which is enough to serialize megabytes for
/// busy clients while the protocol waits.
pub async fn in_turns<T>(executor: &LocalExecutor<'_>, main: impl Future<Output = T>) -> T {
    let tasks = async {
        loop {
            executor.tick().await;
            yield_now().await;
        }
    };
    or(main, tasks).await
}

/// Polls `future` only after its own wakeups, and not after those of the rest of its task.
async fn when_woken<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut known: Option<Arc<WakeFlag>> = None;
    poll_fn(|context| {
        known.take_if(|flag| !flag.task.will_wake(context.waker()));
        let flag = known.get_or_insert_with(|| {
            Arc::new(WakeFlag {
                is_set: AtomicBool::new(true),
                task: context.waker().clone(),
            })
        });
        if !flag.is_set.swap(false, Ordering::SeqCst) {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(flag));
        future.as_mut().poll(&mut Context::from_waker(&waker))
    })
    .await
}

/// Records a wakeup, and passes it on to a task.
struct WakeFlag {
    is_set: AtomicBool,
    task: Waker,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::SeqCst);
        self.task.wake_by_ref();
    }
}

/// The server for one listener.
struct Server {
    handler: Rc<Handler>,
    bounds: Bounds,
    stopped: Receiver<Infallible>,
    alive: Sender<Infallible>,
}

impl Server {
    fn new(
        shared: &Rc<Shared>,
        listener: ListenerName,
        hosts: Vec<String>,
        bounds: Bounds,
        stopped: Receiver<Infallible>,
        alive: Sender<Infallible>,
    ) -> Server {
        let handler = Handler {
            shared: shared.clone(),
            listener,
            hosts,
            keep_alive: bounds.keep_alive,
            body_timeout: bounds.body_timeout,
            waiting: Rc::default(),
            max_waiting: bounds.waiting,
        };
        Server {
            handler: Rc::new(handler),
            bounds,
            stopped,
            alive,
        }
    }

    /// Accepts connections forever.
    async fn accept<'a, D: Acceptor>(&self, executor: &LocalExecutor<'a>, listener: &D) {
        let slots = self.bounds.slots();
        let mut watch = AcceptErrorLog::default();
        loop {
            let slot = slots.reserve().await;
            let stream = match listener.accept().await {
                Ok(stream) => stream,
                Err(error) if is_client_error(&error) => continue,
                Err(error) => {
                    let now = self.handler.handle.clock().now();
                    watch.failed(D::NAME.as_str(), &error, now);
                    wait(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            // A request that the client sent on an earlier connection must be read first, so that
            // its calls are delivered in order.
            check_sockets().await;
            let (stopped, alive) = (self.stopped.clone(), self.alive.clone());
            let (handler, bounds) = (self.handler.clone(), self.bounds);
            // If this pool is full, the request may still fit into another.
            let _ = slot.claim(Usage::Short);
            let task = async move {
                serve::<D>(stream, slot, handler, bounds, stopped).await;
                drop(alive);
            };
            executor.spawn(task).detach();
        }
    }
}

/// Whether the error concerns only one client, so the next can be accepted immediately.
fn is_client_error(error: &io::Error) -> bool {
    let of_client = [
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::InvalidInput,
    ];
    of_client.contains(&error.kind())
}

/// Serves one connection until it closes.
pub(super) async fn serve<D: Acceptor>(
    stream: D::Stream,
    slot: Slot,
    handler: Rc<Handler>,
    bounds: Bounds,
    stopped: Receiver<Infallible>,
) {
    let caller = match D::caller(&stream) {
        Ok(caller) => caller,
        // A TCP client may have disconnected already.
        Err(error) => {
            tracing::debug!(%error, "closing a connection whose client cannot be identified");
            return;
        }
    };
    let _open = OpenConnection::new(&handler);
    let read_check = D::read_check(&stream);
    let has_request = Cell::new(false);
    let service = service_fn(|mut request: Request<Incoming>| {
        has_request.set(true);
        if let Some(read_check) = read_check.clone() {
            request.extensions_mut().insert(read_check);
        }
        let answer = answer(&handler, &caller, &slot, bounds.head_timeout, request);
        async move { Ok::<_, Infallible>(answer.await) }
    });
    let connection = http1::Builder::new()
        .timer(HeadTimer::default())
        .header_read_timeout(bounds.head_timeout)
        .max_buf_size(HEAD_BYTES)
        .max_headers(HEADERS)
        .serve_connection(HyperIo(stream), service);
    let mut connection = pin!(connection);
    let until_end = async { Some(connection.as_mut().await) };
    let until_stop = async {
        let _closed = stopped.recv().await;
        None
    };
    let until_evicted = async {
        if slot.is_overflow() {
            wait(REFUSAL_TIMEOUT).await;
        }
        if !slot.is_overflow() {
            std::future::pending::<()>().await;
        }
        Some(Ok(()))
    };
    let result = match or(until_end, when_woken(or(until_stop, until_evicted))).await {
        Some(result) => result,
        None => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if slot.is_overflow() && !has_request.get() {
        count_refusal(&handler);
    }
    if let Err(error) = result {
        let pid = caller.peer().map(|peer| peer.pid);
        let from = caller.from().map(tracing::field::display);
        tracing::debug!(%error, pid, from, "a connection failed");
    }
}

/// Counts a connection as open until it is dropped.
struct OpenConnection<'a>(&'a Handler);

impl OpenConnection<'_> {
    fn new(handler: &Handler) -> OpenConnection<'_> {
        let open = &handler.traffic().connections;
        open.set(open.get() + 1);
        OpenConnection(handler)
    }
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        let open = &self.0.traffic().connections;
        open.set(open.get() - 1);
    }
}

/// Over the limit, serves only the paths in [`ALWAYS_SERVED`], and then closes the connection.
async fn answer(
    handler: &Handler,
    caller: &Caller,
    slot: &Slot,
    idle_timeout: Duration,
    request: Request<Incoming>,
) -> Response<ResponseBody> {
    let usage = handler.usage(caller, &request);
    let may_reuse = request.headers().get(REUSE).is_some_and(|it| it == "true")
        && (usage == Usage::Short || request.uri().path().starts_with("/v1/calls/"));
    let admitted = match may_reuse && slot.is_reused() {
        true => Ok(()),
        false => slot.claim(usage),
    };
    let Err(detail) = admitted else {
        let buffers = request.headers().get(BUFFER).is_some_and(|it| it == "true");
        let (head, mut body) = request.into_parts();
        let request = Request::from_parts(head, &mut body);
        let mut response = handler.answer(caller, request).await;
        if let ResponseBody::Inbox(inbox) = response.body_mut() {
            inbox.read_answers(body);
            return response;
        }
        // hyper may close a connection whose request body was not read.
        if may_reuse && body.is_end_stream() && slot.claim(Usage::Reused).is_ok() {
            let seconds = HeaderValue::from(idle_timeout.as_secs());
            response.headers_mut().insert(REUSE, seconds);
        }
        if buffers && let ResponseBody::Call(call) = response.body_mut() {
            call.await_first().await;
        }
        return response;
    };
    let mut response = if ALWAYS_SERVED.contains(&request.uri().path()) {
        handler.answer(caller, request).await
    } else {
        count_refusal(handler);
        let problem = Problem::new(Kind::TooManyConnections, detail);
        problem
            .respond(Some(request.uri().path()))
            .map(ResponseBody::Whole)
    };
    let close = HeaderValue::from_static("close");
    response.headers_mut().insert(CONNECTION, close);
    response
}

fn count_refusal(handler: &Handler) {
    let refused = &handler.traffic().refused;
    refused.set(refused.get() + 1);
}

async fn wait(duration: Duration) {
    Timer::after(duration).await;
}
