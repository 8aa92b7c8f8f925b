//! A scripted mock agent, and a minimal executor.

use std::future::Future;
use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle, Thread};

use tempfile::TempDir;

/// What the mock does with a connection after it has read the request.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Sends this response, and closes the connection.
    Sends(String),
    /// Sends this response one byte at a time, and closes the connection.
    SendsBytewise(String),
    /// Sends this response, and stays silent until the client closes the connection.
    SendsAndWaits(String),
}

/// A mock agent that handles each connection with the next step of its script.
pub(crate) struct Peer {
    folder: TempDir,
    thread: JoinHandle<Vec<String>>,
    closed: Receiver<()>,
}

impl Peer {
    pub(crate) fn new(step: impl IntoIterator<Item = Step>) -> Peer {
        let folder = TempDir::new().expect("create a directory");
        let listener = UnixListener::bind(socket(folder.path())).expect("bind the socket");
        let step: Vec<Step> = step.into_iter().collect();
        let (on_close, closed) = channel();
        let serve = move || {
            step.into_iter()
                .map(|each| serve(&listener, each))
                .inspect(|_| _ = on_close.send(()))
                .collect()
        };
        let thread = thread::spawn(serve);
        Peer {
            folder,
            thread,
            closed,
        }
    }

    /// Waits until the mock has closed one more connection.
    pub(crate) fn await_close(&self) {
        self.closed.recv().expect("the script has another step");
    }

    pub(crate) fn socket(&self) -> PathBuf {
        socket(self.folder.path())
    }

    /// Waits for the script to finish, and returns the requests.
    pub(crate) fn requests(self) -> Vec<String> {
        self.thread.join().expect("join the thread")
    }
}

fn socket(folder: &Path) -> PathBuf {
    folder.join("a.sock")
}

fn serve(listener: &UnixListener, step: Step) -> String {
    let (mut stream, _) = listener.accept().expect("accept a connection");
    let requests = request(&mut stream);
    // The client may close the connection before it has read everything.
    let _ = match &step {
        Step::Sends(answer) | Step::SendsAndWaits(answer) => stream.write_all(answer.as_bytes()),
        Step::SendsBytewise(answer) => {
            let mut bytes = answer.as_bytes().chunks(1);
            bytes.try_for_each(|byte| stream.write_all(byte))
        }
    };
    if matches!(step, Step::SendsAndWaits(_)) {
        let _ = stream.read(&mut [0]);
    }
    requests
}

/// Reads a complete request.
pub(crate) fn request(stream: &mut UnixStream) -> String {
    let (mut bytes, mut buffer) = (Vec::new(), [0; 4096]);
    loop {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head.split("content-length: ").nth(1);
            let length = length.and_then(|rest| rest.lines().next()?.parse().ok());
            if body.len() >= length.unwrap_or(0) {
                return text;
            }
        }
        match stream.read(&mut buffer).expect("read the request") {
            0 => return text,
            count => bytes.extend_from_slice(&buffer[..count]),
        }
    }
}

/// A response with a JSON body.
pub(crate) fn json(status: &str, body: &str) -> String {
    let media_type = match status.starts_with('2') {
        true => "application/json",
        false => "application/problem+json",
    };
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\ncontent-type: {media_type}\r\ncontent-length: {length}\r\n\r\n{body}"
    )
}

/// An error response with a problem document.
pub(crate) fn problem(status: &str, word: &str) -> String {
    let code = &status[..3];
    let body = format!(
        r#"{{"type":"urn:muster:problem:{word}","title":"No","status":{code},"detail":"this is why"}}"#
    );
    json(status, &body)
}

/// Runs a future on this thread, which shows that the client needs no async runtime.
pub(crate) fn block_on<T>(task: impl Future<Output = T>) -> T {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Unpark>) {
            self.0.unpark();
        }
    }
    let mut task = pin!(task);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    loop {
        match task.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}
