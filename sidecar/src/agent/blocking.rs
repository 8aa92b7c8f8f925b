//! Runs occasional blocking work on a thread that exits afterwards.
//!
//! The threads of smol's pool never exit, and each wakes twice a second while it is idle. One use
//! of the pool would add a quarter to the CPU time of an idle agent, permanently.

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::{io, thread};

use smol::channel::bounded;

/// Runs `work` on a new thread. The caller must limit the number of concurrent calls.
pub(super) async fn run<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(work: F) -> T {
    // A failed spawn drops its closure, so the work is passed separately.
    let (start, started) = mpsc::channel::<F>();
    let (finish, finished) = bounded(1);
    let thread = thread::Builder::new().name("muster-blocking".to_owned());
    let spawned = thread.spawn(move || {
        if let Ok(work) = started.recv() {
            // The caller may have stopped waiting.
            let _ = finish.try_send(work());
        }
    });
    if spawned.is_err() {
        // The process is at its thread limit. The pool queues the work instead of failing.
        return smol::unblock(work).await;
    }
    start.send(work).expect("the thread waits for its work");
    finished.recv().await.expect("the work does not panic")
}

/// Resolves `host:port`. An IP address needs no thread.
pub(super) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let address = address.to_owned();
    run(move || address.to_socket_addrs().map(Iterator::collect)).await
}
