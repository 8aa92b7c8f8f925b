//! The DNS listener: services and members as an authoritative zone, over UDP and TCP.
//!
//! `zone` decides what a name means, `message` reads queries and writes responses, and `udp`
//! handles the datagram socket. All of it runs on a thread of its own.

mod message;
#[cfg(test)]
mod tests;
mod udp;
mod zone;

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use muster_peer::fork::ProcessLocal;
use smol::future::{or, yield_now};
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, Timer};

pub(crate) use self::message::{Responder, Transport};
pub(crate) use self::zone::Zone;
use crate::catalog::SharedCatalog;
use crate::connection::Connection;
use crate::listener_thread::{ListenerThread, serve_connections};

/// The most TCP connections.
const CONNECTIONS: usize = 128;

/// How long a TCP client may take to send a query and to read its response.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest query. A real one has a name of at most 255 bytes and a few options.
const QUERY_BYTES: usize = 4096;

/// How often port 0 is tried, in case the chosen UDP port is taken for TCP.
const BIND_ATTEMPTS: usize = 16;

/// The bound sockets.
#[derive(Debug)]
pub(crate) struct Listener {
    udp: udp::Socket,
    tcp: Async<ProcessLocal<TcpListener>>,
    pub(crate) addr: SocketAddr,
}

impl Listener {
    pub(crate) fn bind(addr: SocketAddr) -> io::Result<Listener> {
        let attempt = || {
            let udp = udp::Socket::bind(addr)?;
            let addr = udp.local_addr()?;
            let tcp = Async::new(ProcessLocal::open(|| TcpListener::bind(addr))?)?;
            Ok(Listener { udp, tcp, addr })
        };
        let retries = if addr.port() == 0 { BIND_ATTEMPTS } else { 0 };
        (0..retries).fold(attempt(), |bound, _| bound.or_else(|_| attempt()))
    }

    /// Serves until the result is dropped.
    pub(crate) fn start(
        self,
        zone: Zone,
        catalog: Arc<SharedCatalog>,
    ) -> io::Result<ListenerThread> {
        ListenerThread::start("muster-dns", async move || {
            let responder = Responder { zone, catalog };
            let hosts = &responder.catalog.counters.dns_hosts;
            let tcp = serve_connections(&self.tcp, CONNECTIONS, hosts, async |stream| {
                // An error ends only this connection.
                let _ = serve_tcp(stream, &responder).await;
            });
            or(self.udp.serve(&responder), tcp).await;
        })
    }
}

async fn serve_tcp(mut stream: Connection<TcpStream>, responder: &Responder) -> io::Result<()> {
    loop {
        let exchange = async {
            let mut length = [0; 2];
            stream.read_exact(&mut length).await?;
            let length = usize::from(u16::from_be_bytes(length));
            if length > QUERY_BYTES {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let mut query = vec![0; length];
            stream.read_exact(&mut query).await?;
            let response = responder
                .respond(&query, Transport::Tcp)
                .ok_or(io::ErrorKind::InvalidData)?;
            let length = u16::try_from(response.len()).expect("a response is limited to that");
            stream
                .write_all(&[&length.to_be_bytes(), &response[..]].concat())
                .await
        };
        let late = async {
            Timer::after(TCP_TIMEOUT).await;
            Err(io::ErrorKind::TimedOut.into())
        };
        or(exchange, late).await?;
        yield_now().await;
    }
}
