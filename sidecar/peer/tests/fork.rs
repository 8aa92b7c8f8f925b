//! What a forked child inherits: of a `ProcessLocal`, and of the Rust client's handles.

#![allow(unsafe_code, reason = "the tests fork")]

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use futures_lite::future::block_on;
use muster_client::{AsyncClient, Client, Error, Request, Waited, WantedLock};
use muster_peer::fork::ProcessLocal;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(20);

/// A forked child. It is killed when dropped.
struct Child(libc::pid_t);

impl Child {
    /// Runs `work` in a child, which then exits.
    fn run(work: impl FnOnce()) -> Child {
        // SAFETY: the child never returns to the test harness.
        let pid = unsafe { libc::fork() };
        assert!(pid >= 0, "{}", io::Error::last_os_error());
        if pid == 0 {
            let failed = catch_unwind(AssertUnwindSafe(work)).is_err();
            // SAFETY: exiting has no preconditions.
            unsafe { libc::_exit(failed.into()) };
        }
        Child(pid)
    }

    /// A child that does nothing, like an idle worker of a process pool.
    fn idle() -> Child {
        Child::run(|| {
            loop {
                thread::park();
            }
        })
    }

    fn assert_success(self) {
        let (pid, mut status) = (self.0, -1);
        std::mem::forget(self);
        // SAFETY: `status` is a valid place for the result.
        unsafe { libc::waitpid(pid, &raw mut status, 0) };
        assert_eq!(status, 0, "the child failed");
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // SAFETY: the process is a child that has not been reaped, and the status may be null.
        unsafe {
            libc::kill(self.0, libc::SIGKILL);
            libc::waitpid(self.0, std::ptr::null_mut(), 0);
        }
    }
}

/// A listener that stands in for the agent.
struct Agent {
    folder: TempDir,
    listener: UnixListener,
}

impl Agent {
    fn new() -> Agent {
        let folder = TempDir::new().expect("a temporary directory");
        let listener = UnixListener::bind(folder.path().join("a.sock")).expect("a socket");
        Agent { folder, listener }
    }

    fn client(&self) -> Client {
        Client::at(self.folder.path().join("a.sock"))
    }

    /// A connection: the client's end, and the agent's.
    fn connect(&self) -> (ProcessLocal<UnixStream>, UnixStream) {
        let path = self.folder.path().join("a.sock");
        let local = ProcessLocal::open(|| UnixStream::connect(path)).expect("a connection");
        (local, self.accept())
    }

    fn accept(&self) -> UnixStream {
        let (stream, _) = self.listener.accept().expect("a connection");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        stream
    }

    /// Answers the request that `open` sends. Returns its handle and the agent's end.
    fn serve<T>(
        &self,
        body: &str,
        open: impl FnOnce(Client) -> Result<T, Error>,
    ) -> (T, UnixStream) {
        thread::scope(|scope| {
            let serving = scope.spawn(|| {
                let mut stream = self.accept();
                let mut request = BufReader::new(&stream).lines();
                assert!(request.any(|line| line.is_ok_and(|line| line.is_empty())));
                write!(stream, "HTTP/1.1 200 OK\r\ncontent-type: {body}").expect("a response");
                stream
            });
            let handle = open(self.client()).expect("the request is accepted");
            (handle, serving.join().expect("the agent does not panic"))
        })
    }
}

const APP: &str = "application/x-ndjson\r\nmuster-app-id: 1.7\r\n\r\n{\"member\":\"n1\",\"name\":\"web\",\"state\":\"up\",\"attachment\":7}\n";
const LOCK: &str =
    "application/x-ndjson\r\n\r\n{\"state\":\"held\",\"token\":7,\"grace_ms\":1000}\n";
const INBOX: &str = "application/x-ndjson\r\n\r\n";
const EVENTS: &str = "text/event-stream\r\n\r\n";

#[track_caller]
fn assert_closed(mut stream: &UnixStream) {
    // Closing a connection with unread data resets it.
    if let Err(error) = stream.read_to_end(&mut Vec::new()) {
        assert_eq!(
            error.kind(),
            io::ErrorKind::ConnectionReset,
            "it is still open"
        );
    }
}

#[track_caller]
fn assert_inherited<T: std::fmt::Debug>(result: Result<T, Error>) {
    let error = result.expect_err("the handle belongs to the parent");
    assert!(
        !error.is_passing() && error.to_string().contains("before a fork"),
        "{error}"
    );
}

fn descriptor_flags(descriptor: RawFd) -> libc::c_int {
    // SAFETY: this command takes no argument.
    unsafe { libc::fcntl(descriptor, libc::F_GETFD) }
}

#[test]
fn a_child_does_not_keep_apps_locks_inboxes_or_streams_open() {
    let agent = Agent::new();
    let (lock, second) = agent.serve(LOCK, |client| client.lock_lines(&WantedLock::new("job")));
    let (inbox, third) = agent.serve(INBOX, |client| client.inbox("stop"));
    let (events, fourth) = agent.serve(EVENTS, |client| client.watch(None, &[]));
    let (app, first) = agent.serve(APP, |client| client.attach("web", None));
    let _child = Child::idle();
    drop((app, lock, inbox, events));
    [first, second, third, fourth]
        .iter()
        .for_each(assert_closed);
}

#[test]
fn inherited_handles_fail_in_the_child_and_keep_working_in_the_parent() {
    let agent = Agent::new();
    let (mut lock, _second) =
        agent.serve(LOCK, |client| client.lock_lines(&WantedLock::new("job")));
    let (mut inbox, _third) = agent.serve(INBOX, |client| client.inbox("stop"));
    let request = Request::new("GET", "/v1/status");
    let body = "application/json\r\ncontent-length: 2\r\n\r\n{}";
    let (pending, _fourth) = agent.serve(body, |client| client.begin(&request));
    let mut pending = pending.expect("the queue has room");
    let (mut app, _first) = agent.serve(APP, |client| client.attach("web", None));
    Child::run(|| {
        assert_inherited(app.check());
        assert_inherited(lock.next().transpose());
        assert_inherited(inbox.next().transpose());
        assert_inherited(pending.take());
    })
    .assert_success();
    assert!(app.check().expect("it is attached").is_none());
    assert_eq!(lock.next().and_then(|line| line.ok()?.token), Some(7));
    assert!(pending.take().expect("it is answered").is_some());
}

#[test]
fn a_child_neither_wakes_a_stream_of_its_parent_nor_takes_its_wakeup() {
    let agent = Agent::new();
    let (mut events, _first) = agent.serve(EVENTS, |client| client.watch(None, &[]));
    let watch = |client: Client| block_on(AsyncClient::from(client).events(None, &[]));
    let (mut async_events, _second) = agent.serve(EVENTS, watch);
    Child::run(|| events.waker().wake()).assert_success();
    assert!(matches!(events.wait(Duration::ZERO), Ok(Waited::Late)));
    events.waker().wake();
    Child::run(|| {
        assert_inherited(events.wait(TIMEOUT));
        assert_inherited(events.try_next());
        assert_inherited(block_on(async_events.next()));
    })
    .assert_success();
    assert!(matches!(events.wait(TIMEOUT), Ok(Waited::Woken)));
}

#[test]
fn a_duplicate_stays_connected_in_the_child() {
    let (local, mut remote) = Agent::new().connect();
    let duplicate = local.as_fd().try_clone_to_owned().expect("a duplicate");
    Child::run(|| {
        assert!((&*local).write_all(b"no").is_err());
        assert_eq!(descriptor_flags(local.as_raw_fd()), libc::FD_CLOEXEC);
        File::from(duplicate)
            .write_all(b"ok")
            .expect("it is connected");
    })
    .assert_success();
    let mut received = [0; 2];
    remote.read_exact(&mut received).expect("the child wrote");
    assert_eq!(&received, b"ok");
}

#[test]
fn a_number_that_the_child_reuses_is_left_alone() {
    let (local, _remote) = Agent::new().connect();
    Child::run(move || {
        let (number, null) = (
            local.as_raw_fd(),
            File::open("/dev/null").expect("it exists"),
        );
        // SAFETY: as a daemon does, the child takes over a number that it inherited.
        let mut own =
            unsafe { File::from(OwnedFd::from_raw_fd(libc::dup2(null.as_raw_fd(), number))) };
        drop(local);
        Child::run(|| assert_eq!(own.read(&mut [0]).ok(), Some(0))).assert_success();
    })
    .assert_success();
}

#[test]
fn descriptors_are_replaced_in_a_process_that_can_open_no_more() {
    Child::run(|| {
        let agent = Agent::new();
        let connections = [agent.connect(), agent.connect()];
        let highest = connections[1]
            .1
            .as_raw_fd()
            .max(connections[1].0.as_raw_fd());
        let count = libc::rlim_t::from(highest.unsigned_abs()) + 1;
        let limit = libc::rlimit {
            rlim_cur: count,
            rlim_max: count,
        };
        // SAFETY: the pointer refers to a limit.
        let status = unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) };
        assert_eq!(status, 0);
        let _rest: Vec<File> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
        Child::run(|| {
            for (local, _) in &connections {
                let error = local.peer_addr().expect_err("it was replaced");
                assert_eq!(error.kind(), io::ErrorKind::NotConnected);
            }
        })
        .assert_success();
    })
    .assert_success();
}

/// Opens and closes descriptors for `file` until `stop` is set.
fn churn(file: &std::path::Path, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        drop(ProcessLocal::open(|| File::open(file)).expect("it exists"));
    }
}

#[test]
fn no_descriptor_escapes_while_another_thread_opens_and_closes() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let file = file.into_temp_path();
    let stop = AtomicBool::new(false);
    let check = || {
        let entries = std::fs::read_dir("/proc/self/fd").expect("/proc is mounted");
        let mut targets = entries.flatten().flat_map(|entry| entry.path().read_link());
        assert!(!targets.any(|target| target == *file));
        ProcessLocal::open(|| File::open(&file)).expect("the registry is unlocked");
    };
    let outcome = thread::scope(|scope| {
        scope.spawn(|| churn(&file, &stop));
        let forks = || (0..300).for_each(|_| Child::run(check).assert_success());
        let outcome = catch_unwind(AssertUnwindSafe(forks));
        stop.store(true, Ordering::Relaxed);
        outcome
    });
    assert!(outcome.is_ok());
}

#[test]
fn a_signal_handler_may_fork_at_any_time() {
    static FORKS: AtomicUsize = AtomicUsize::new(0);
    extern "C" fn fork_and_wait(_: libc::c_int) {
        Child::run(|| ()).assert_success();
        FORKS.fetch_add(1, Ordering::Relaxed);
    }
    Child::run(|| {
        let handler: extern "C" fn(libc::c_int) = fork_and_wait;
        // SAFETY: the signal is only raised below, in a process with one thread. The alarm ends a
        // deadlock.
        let raise = unsafe {
            libc::signal(libc::SIGUSR1, handler as libc::sighandler_t);
            libc::alarm(20);
            || libc::raise(libc::SIGUSR1)
        };
        let opened = ProcessLocal::open(|| {
            raise();
            File::open("/dev/null")
        });
        assert!(opened.is_ok());
        assert_eq!(FORKS.load(Ordering::Relaxed), 1);
    })
    .assert_success();
}
