//! A thread that serves a public listener, away from the event loop.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::net::TcpListener;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::process::{Resource, getrlimit};
use smol::channel::{Sender, bounded};
use smol::future::or;
use smol::{Async, LocalExecutor, Task, Timer};

use crate::connection::{ConnectedHosts, Connection};

/// The pause after `accept` fails, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The minimum interval between `connection-evicted` warnings.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Dropping it stops the thread, and waits until its sockets are closed.
#[derive(Debug)]
pub(crate) struct ListenerThread(Option<(Sender<Infallible>, JoinHandle<()>)>);

impl ListenerThread {
    pub(crate) fn start(
        name: &str,
        work: impl AsyncFnOnce() + Send + 'static,
    ) -> io::Result<ListenerThread> {
        let (stop, stopped) = bounded(1);
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                let stopped = async { _ = stopped.recv().await };
                smol::block_on(or(stopped, work()));
            })?;
        Ok(ListenerThread(Some((stop, thread))))
    }
}

impl Drop for ListenerThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // A panic was reported when it happened.
            let _ = thread.join();
        }
    }
}

/// Serves connections forever. Beyond `most`, or an eighth of the file descriptors, the oldest is
/// closed: slow clients then cannot lock out new ones.
pub(crate) async fn serve_connections(
    listener: &Async<ProcessLocal<TcpListener>>,
    most: usize,
    hosts: &ConnectedHosts,
    serve: impl AsyncFn(Connection<std::net::TcpStream>),
) {
    let share = getrlimit(Resource::Nofile)
        .current
        .and_then(|files| usize::try_from(files / 8).ok());
    let most = share.map_or(most, |share| share.clamp(1, most));
    hosts.limit.get_or_init(|| most);
    let executor = LocalExecutor::new();
    let accept = async {
        let mut open: VecDeque<Task<()>> = VecDeque::new();
        let mut logged: Option<Instant> = None;
        loop {
            let Ok(stream) =
                Connection::accept(listener, |listener| Ok(listener.accept()?.0)).await
            else {
                Timer::after(ACCEPT_PAUSE).await;
                continue;
            };
            // This fails only for a connection that is closed already.
            let _ = stream.socket().set_nodelay(true);
            open.retain(|task| !task.is_finished());
            if open.len() >= most {
                open.pop_front();
                if logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
                    logged = Some(Instant::now());
                    let addr = stream
                        .socket()
                        .local_addr()
                        .ok()
                        .map(tracing::field::display);
                    let advice = "check the clients of this address for a connection leak";
                    tracing::warn!(addr, limit = most, advice, "connection-evicted");
                }
            }
            let from = stream.socket().peer_addr().ok();
            let counted = from.map(|from| hosts.add(from.ip().to_canonical()));
            let serve = &serve;
            open.push_back(executor.spawn(async move {
                serve(stream).await;
                drop(counted);
            }));
            smol::future::yield_now().await;
        }
    };
    let run = async {
        loop {
            executor.tick().await;
            smol::future::yield_now().await;
        }
    };
    or(accept, run).await
}
