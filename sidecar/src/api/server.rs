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
use hyper::header::HeaderValue;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, Version};
use rustix::process::{Resource, getrlimit};
use smol::channel::{Receiver, Sender, bounded};
use smol::future::{or, yield_now};
use smol::{LocalExecutor, Timer};

use super::body::ResponseBody;
use super::error::{ApiError, Kind};
use super::listener::admission::AdmittedBody;
use super::listener::hyper_io::HyperIo;
use super::listener::slot_body::SlotBody;
use super::listener::slots::{PerUsage, Permit, Slot, Slots, Usage};
use super::listener::tcp::{HttpListener, TcpListeners};
use super::listener::timer::HeadTimer;
use super::listener::unix::Listener;
use super::listener::{Acceptor, Caller, ListenerName, last_response};
use super::routes::Handler;
use super::state::Shared;
use crate::agent::AcceptErrorLog;
use crate::connection::check_sockets;

/// The server's limits. Each has a test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// Requests beyond these limits are rejected, unless their path is in [`ALWAYS_SERVED`].
    pub(super) connections: PerUsage<usize>,
    /// How long a connection may be idle, and how long it may take to send the request headers.
    pub(super) head_timeout: Duration,
    /// How long a client may take to send the request body.
    pub(super) body_timeout: Duration,
    /// How long a stream may be idle before a keep-alive is sent.
    pub(super) keep_alive: Duration,
    /// How long responses in progress may take to finish when the server stops. Some never do, and
    /// a restart must fit into the outage tolerance together with this time.
    pub(super) stop_timeout: Duration,
}

/// The size limit of the request line and headers, and of the write buffer for a slow client.
const HEAD_BYTES: usize = 16 * 1024;

/// The limit on the number of request headers.
const HEADERS: usize = 64;

/// The paths that are served even over the connection limit, so that many readers cannot make a
/// health check fail and cause a restart, or hide who they are.
const ALWAYS_SERVED: [&str; 5] = [
    "/healthz",
    "/readyz",
    "/v1/status",
    "/v1/problems",
    "/metrics",
];

/// In a request: the client would like to keep the connection. In a response: it may, and the agent
/// closes it after this many idle seconds.
const REUSE: &str = "muster-reuse";

/// In the request of a call: send the response headers only with the first outcome.
const BUFFER: &str = "muster-buffer";

/// The most connections that are accepted before the open ones are served. A flood then waits in
/// the listen backlog. In the queue of tasks, it would delay the renewals of leases.
const ACCEPT_BATCH: usize = 8;

/// The delay after `accept` fails for lack of file descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            connections: PerUsage::limits(open_file_limit()),
            head_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(15),
            stop_timeout: Duration::from_millis(100),
        }
    }
}

fn open_file_limit() -> usize {
    let files = getrlimit(Resource::Nofile).current;
    files
        .and_then(|files| files.try_into().ok())
        .unwrap_or(usize::MAX)
}

/// Serves until `stop` completes, and then finishes the responses in progress.
pub(super) async fn run(
    socket: Listener,
    tcp: TcpListeners,
    shared: Shared,
    bounds: Bounds,
    stop: impl Future<Output = ()>,
) {
    let (handle, stopping) = (shared.handle.clone(), shared.stopping.clone());
    let shared = Rc::new(shared);
    let executor = LocalExecutor::new();
    let _receipts = executor.spawn(shared.receipts.collect());
    // The first channel closes when the server stops, and the second when the last connection ends.
    let (stop_sender, stopped) = bounded(1);
    let (alive, ended) = bounded::<Infallible>(1);
    let server = |name, bounds| Server::new(&shared, name, bounds, stopped.clone(), alive.clone());
    let local = server(ListenerName::Socket, bounds);
    let remote = |name, listener| (server(name, bounds.for_tcp()), listener);
    let http = (tcp.http).map(|listener| remote(ListenerName::Http, listener));
    let monitoring = (tcp.monitoring).map(|listener| remote(ListenerName::Monitoring, listener));
    drop((stopped, alive));
    let serving = async {
        let accept_local = local.accept(&executor, &socket);
        let accept_remote = async |remote: &Option<(Server, HttpListener)>| match remote {
            Some((server, listener)) => server.accept(&executor, listener).await,
            None => std::future::pending().await,
        };
        let accept_remote = or(accept_remote(&http), accept_remote(&monitoring));
        or(or(accept_local, accept_remote), stop).await;
        drop((socket, local, http, monitoring, stop_sender));
        stopping.set(true);
        handle.log().borrow_mut().wake();
        handle.wake();
        let finished = async {
            let _all_ended = ended.recv().await;
        };
        or(finished, wait(bounds.stop_timeout)).await;
        // Even on a busy host, every connection gets a turn to end its response.
        executor.spawn(async {}).await;
    };
    in_turns(&executor, when_woken(serving)).await;
}

impl Bounds {
    /// A TCP listener has lower limits, so that remote clients leave resources for local ones.
    fn for_tcp(self) -> Bounds {
        Bounds {
            connections: self.connections.divided_by(4),
            ..self
        }
    }
}

/// Runs `main` and the executor's tasks, yielding to the rest of the thread after each task.
/// `LocalExecutor::run` yields only after 200 steps, which is enough to serialize megabytes for
/// busy clients while the protocol waits.
pub(crate) async fn in_turns<T>(executor: &LocalExecutor<'_>, main: impl Future<Output = T>) -> T {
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
        bounds: Bounds,
        stopped: Receiver<Infallible>,
        alive: Sender<Infallible>,
    ) -> Server {
        let handler = Handler {
            shared: shared.clone(),
            listener,
            keep_alive: bounds.keep_alive,
            body_timeout: bounds.body_timeout,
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
        let slots = &self.handler.traffic().slots;
        let slots = slots.get_or_init(|| Slots::new(self.bounds.connections));
        let mut watch = AcceptErrorLog::default();
        let mut accepted = 0;
        loop {
            let permit = slots.permit().await;
            let stream = match listener.accept().await {
                Ok(stream) => stream,
                Err(error) if is_client_error(&error) => continue,
                Err(error) => {
                    let now = self.handler.handle.clock().now();
                    watch.failed(self.handler.listener.as_str(), &error, now);
                    wait(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            // A request that the client sent on an earlier connection must be read first, so that
            // its calls are delivered in order.
            check_sockets().await;
            let (stopped, alive) = (self.stopped.clone(), self.alive.clone());
            let (handler, bounds) = (self.handler.clone(), self.bounds);
            let task = async move {
                serve::<D>(stream, permit, handler, bounds, stopped).await;
                drop(alive);
            };
            executor.spawn(task).detach();
            accepted = (accepted + 1) % ACCEPT_BATCH;
            if accepted == 0 {
                // Tasks run in order, so this waits until all that are ready have had a turn.
                executor.spawn(async {}).await;
            }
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
    mut stream: D::Stream,
    permit: Permit,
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
    let slot = Rc::new(permit.assign(caller.client()));
    let exchange = Box::pin(serve_requests::<D>(
        &mut stream,
        (&handler, &caller, &slot),
        bounds,
        &stopped,
    ));
    let result = match exchange.await {
        Ok(None) => Ok(()),
        Ok(Some(lock)) => {
            // The response ends when it is next polled.
            let wake_at_stop = async {
                let _closed = stopped.recv().await;
                std::future::pending().await
            };
            or(last_response::send(stream, lock), when_woken(wake_at_stop)).await
        }
        Err(error) => Err(io::Error::other(error)),
    };
    if let Err(error) = result {
        let pid = caller.peer().map(|peer| peer.pid);
        let from = caller.from().map(tracing::field::display);
        tracing::debug!(%error, pid, from, "a connection failed");
    }
}

/// Answers a connection's requests. If the first is for a lock, its response is returned unsent.
async fn serve_requests<D: Acceptor>(
    stream: &mut D::Stream,
    (handler, caller, slot): (&Handler, &Caller, &Rc<Slot>),
    bounds: Bounds,
    stopped: &Receiver<Infallible>,
) -> hyper::Result<Option<Response<SlotBody<AdmittedBody>>>> {
    let read_check = D::read_check(stream);
    let (has_request, lock) = (Cell::new(false), &Cell::new(None));
    let service = service_fn(|mut request: Request<Incoming>| {
        // hyper may still have a part of an earlier response.
        let may_take_over = !has_request.replace(true) && request.version() == Version::HTTP_11;
        if let Some(read_check) = read_check.clone() {
            request.extensions_mut().insert(read_check);
        }
        // hyper keeps room for this future until the connection closes.
        Box::pin(async move {
            let response = answer(handler, caller, slot, bounds.head_timeout, request).await;
            if may_take_over && matches!(response.body().inner().body, ResponseBody::Lock(_)) {
                lock.set(Some(response));
                return std::future::pending().await;
            }
            Ok::<_, Infallible>(response)
        })
    });
    let connection = http1::Builder::new()
        .timer(HeadTimer::default())
        .header_read_timeout(bounds.head_timeout)
        .max_buf_size(HEAD_BYTES)
        .max_headers(HEADERS)
        .serve_connection(HyperIo(stream), service);
    let mut connection = pin!(connection);
    let outcome = |polled: Poll<hyper::Result<()>>| match lock.take() {
        Some(response) if polled.is_pending() => Poll::Ready(Ok(Some(response))),
        Some(_) | None => polled.map_ok(|()| None),
    };
    let until_end = poll_fn(|context| outcome(connection.as_mut().poll(context)).map(Some));
    let until_stop = async {
        let _closed = stopped.recv().await;
        None
    };
    let until_evicted = async {
        if slot.is_overflow() {
            wait(slot.timeout()).await;
        }
        if !slot.is_overflow() {
            std::future::pending::<()>().await;
        }
        slot.note_timeout();
        Some(Ok(None))
    };
    let result = match or(until_end, when_woken(or(until_stop, until_evicted))).await {
        Some(result) => result,
        None => {
            connection.as_mut().graceful_shutdown();
            poll_fn(|context| outcome(connection.as_mut().poll(context))).await
        }
    };
    if slot.is_overflow() && !has_request.get() {
        count_refusal(handler);
    }
    result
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

/// Admits and answers a request, and decides whether its connection stays open afterwards.
async fn answer(
    handler: &Handler,
    caller: &Caller,
    slot: &Rc<Slot>,
    idle_timeout: Duration,
    request: Request<Incoming>,
) -> Response<SlotBody<AdmittedBody>> {
    let (usage, path) = (handler.usage(caller, &request), request.uri().path());
    let admitted = slot.claim(usage);
    if let Err(detail) = &admitted
        && !ALWAYS_SERVED.contains(&path)
    {
        count_refusal(handler);
        let kind = match usage == Usage::Watch && path != "/v1/events" {
            true => Kind::TooManyWaiting,
            false => Kind::TooManyConnections,
        };
        let response = ApiError::new(kind, detail.clone()).respond(Some(path));
        return SlotBody::then_close(
            response
                .map(ResponseBody::Whole)
                .map(AdmittedBody::permanent),
        );
    }
    let is_set = |name| request.headers().get(name).is_some_and(|it| it == "true");
    let is_stream =
        path == "/v1/events" || (usage == Usage::Session && !path.starts_with("/v1/calls/"));
    let mut may_reuse = is_set(REUSE) && !is_stream && caller.peer().is_some();
    let buffers = is_set(BUFFER);
    let (head, mut body) = request.into_parts();
    let is_lasting = matches!(usage, Usage::Watch | Usage::Session);
    let admission = is_lasting
        .then(|| handler.admission(caller, &head))
        .flatten();
    let mut response = handler
        .answer(caller, Request::from_parts(head, &mut body))
        .await;
    // hyper may close a connection whose request body was not read.
    may_reuse &= body.is_end_stream();
    if let ResponseBody::Inbox(inbox) = response.body_mut() {
        inbox.read_answers(body);
    } else if buffers && let ResponseBody::Call(call) = response.body_mut() {
        call.await_first().await;
    }
    let is_whole = matches!(
        response.body(),
        ResponseBody::Whole(_) | ResponseBody::Chunked(_)
    );
    let mut response = match admission.filter(|_| response.status().is_success()) {
        // A blocking query may have waited for longer than its client had access.
        Some(admission) if is_whole => match admission.check(&handler.rules()) {
            Ok(()) => response,
            Err(error) => error.respond(None).map(ResponseBody::Whole),
        }
        .map(AdmittedBody::permanent),
        Some(admission) => {
            let current = handler.features.rules.clone();
            response.map(|body| AdmittedBody::revocable(body, admission, current))
        }
        None => response.map(AdmittedBody::permanent),
    };
    // Closing an idle connection later could lose a request that is being sent on it.
    if admitted.is_err() || !slot.check_room(Usage::Idle) {
        return SlotBody::then_close(response);
    }
    if may_reuse {
        let seconds = HeaderValue::from(idle_timeout.as_secs());
        response.headers_mut().insert(REUSE, seconds);
    }
    SlotBody::then_idle(response, slot)
}

fn count_refusal(handler: &Handler) {
    let refused = &handler.traffic().refused;
    refused.set(refused.get() + 1);
}

async fn wait(duration: Duration) {
    Timer::after(duration).await;
}
