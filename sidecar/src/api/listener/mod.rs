//! The API's listeners, the UNIX socket and the TCP addresses: who their clients are, what those
//! may do, and the traffic counters.

pub(super) mod admission;
pub(super) mod hyper_io;
pub(super) mod last_response;
pub(super) mod slot_body;
pub(super) mod slots;
pub(super) mod tcp;
pub(super) mod timer;
pub(super) mod unix;

use std::cell::{Cell, OnceCell};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use smol::io::{AsyncRead, AsyncWrite};
use strum::{EnumIter, IntoStaticStr};

use self::slots::{Client, Pressure, Slots};
use self::tcp::HttpListener;
use self::unix::Listener;
use super::error::{ApiError, Kind};
use crate::access::{Class, Peer, Rules};
use crate::connection::Connection;

/// A listener that the server can accept connections from.
pub(crate) trait Acceptor {
    type Stream: AsyncRead + AsyncWrite + Unpin + 'static;

    async fn accept(&self) -> io::Result<Self::Stream>;

    /// Identifies the client.
    fn caller(stream: &Self::Stream) -> io::Result<Caller>;

    /// Returns a way to check whether the client is reading, if the kernel can report that.
    fn read_check(stream: &Self::Stream) -> Option<ReadCheck>;
}

/// Checks whether a client is reading its connection. A lock is renewed only while it is.
#[derive(Clone, Debug)]
pub(crate) struct ReadCheck(Connection<UnixStream>);

impl ReadCheck {
    /// Whether the client has read everything that was written.
    pub(crate) fn is_read(&self) -> bool {
        muster_peer::unread(&self.0).is_ok_and(|bytes| bytes == 0)
    }

    /// Whether it is certain that some of what was written is still unread.
    pub(crate) fn has_unread(&self) -> bool {
        muster_peer::unread(&self.0).is_ok_and(|bytes| bytes > 0)
    }

    /// Whether the client has closed the connection without reading the last write.
    pub(crate) fn is_reset(&self) -> bool {
        self.0.is_reset()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum ListenerName {
    Socket,
    Http,
    /// A TCP listener that serves only the health checks and the metrics.
    Monitoring,
}

/// The client of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A local process, identified by the kernel.
    Local(Peer),
    /// An unauthenticated client of the TCP listener.
    Remote(SocketAddr),
}

/// The counters of one listener.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// Connections that are currently open.
    pub(crate) connections: Cell<usize>,
    /// Connections that were rejected because too many were open.
    pub(crate) refused: Cell<u64>,
    /// Responses with a status of 2xx, 4xx and 5xx.
    pub(crate) answers: [Cell<u64>; 3],
    /// Set when the listener starts to accept connections.
    pub(crate) slots: OnceCell<Rc<Slots>>,
}

/// The counters of all listeners.
#[derive(Debug, Default)]
pub(crate) struct ListenerTraffic {
    pub(crate) socket: Traffic,
    pub(crate) http: Traffic,
    pub(crate) monitoring: Traffic,
}

impl Acceptor for Listener {
    type Stream = Connection<UnixStream>;

    async fn accept(&self) -> io::Result<Connection<UnixStream>> {
        Connection::accept(&self.inner, |listener| Ok(listener.accept()?.0)).await
    }

    fn caller(stream: &Connection<UnixStream>) -> io::Result<Caller> {
        Peer::of(stream).map(Caller::Local)
    }

    fn read_check(stream: &Connection<UnixStream>) -> Option<ReadCheck> {
        Some(ReadCheck(stream.clone()))
    }
}

impl Acceptor for HttpListener {
    type Stream = Connection<TcpStream>;

    async fn accept(&self) -> io::Result<Connection<TcpStream>> {
        let stream = Connection::accept(&self.inner, |listener| Ok(listener.accept()?.0)).await?;
        // Nagle's algorithm would delay a response until the client's acknowledgement arrives.
        stream.socket().set_nodelay(true)?;
        Ok(stream)
    }

    fn caller(stream: &Connection<TcpStream>) -> io::Result<Caller> {
        stream.socket().peer_addr().map(Caller::Remote)
    }

    fn read_check(_: &Connection<TcpStream>) -> Option<ReadCheck> {
        None
    }
}

impl ListenerName {
    /// The name in metrics and logs.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Caller {
    /// Rejects a local client that is not in `class`, and a cross-site request over TCP.
    pub(crate) fn admit(&self, head: &Parts, class: Class, rules: &Rules) -> Result<(), ApiError> {
        match self {
            Caller::Local(_) => self.require(class, rules, &head.method),
            Caller::Remote(_) => tcp::check(head, &rules.lists.http_hosts),
        }
    }

    /// Rejects a client that is not in this class or a higher one.
    pub(crate) fn require(
        &self,
        class: Class,
        rules: &Rules,
        method: &Method,
    ) -> Result<(), ApiError> {
        let limit = match self {
            Caller::Local(peer) if rules.grants(peer, class) => return Ok(()),
            Caller::Local(peer) => return Err(ApiError::not_allowed(peer, class)),
            Caller::Remote(_) if class == Class::Read => return Ok(()),
            Caller::Remote(_) if method.is_safe() => "does not serve keys or ledgers",
            Caller::Remote(_) => "is read-only",
        };
        let detail =
            format!("the TCP listener {limit}; send this request to the agent's UNIX socket");
        Err(ApiError::new(Kind::ReadOnly, detail))
    }

    /// The client's highest class, once it has been admitted.
    pub(crate) fn class(&self, rules: &Rules) -> Class {
        let is_granted = |class: &Class| self.peer().is_some_and(|peer| rules.grants(peer, *class));
        let higher = [Class::Admin, Class::App].into_iter().find(is_granted);
        higher.unwrap_or(Class::Read)
    }

    pub(crate) fn client(&self) -> Client {
        match self {
            Caller::Local(peer) => Client::Process {
                uid: peer.uid,
                pid: peer.pid,
            },
            Caller::Remote(from) => Client::Host(from.ip()),
        }
    }

    /// The client's process, for the log.
    pub(crate) fn peer(&self) -> Option<&Peer> {
        match self {
            Caller::Local(peer) => Some(peer),
            Caller::Remote(_) => None,
        }
    }

    /// The client's address, for the log.
    pub(crate) fn from(&self) -> Option<SocketAddr> {
        match self {
            Caller::Local(_) => None,
            Caller::Remote(from) => Some(*from),
        }
    }
}

impl Traffic {
    pub(crate) const CLASSES: [&str; 3] = ["2xx", "4xx", "5xx"];

    pub(crate) fn count(&self, status: StatusCode) {
        let [succeeded, refused, failed] = &self.answers;
        let counter = if status.is_server_error() {
            failed
        } else if status.is_client_error() {
            refused
        } else {
            succeeded
        };
        counter.set(counter.get() + 1);
    }
}

impl ListenerTraffic {
    /// The limits that are nearly reached.
    pub(crate) fn pressures(&self) -> Vec<Pressure> {
        let slots = [&self.socket, &self.http, &self.monitoring]
            .into_iter()
            .filter_map(|of| of.slots.get());
        slots.flat_map(|slots| slots.pressures()).collect()
    }

    pub(crate) fn traffic(&self, name: ListenerName) -> &Traffic {
        match name {
            ListenerName::Socket => &self.socket,
            ListenerName::Http => &self.http,
            ListenerName::Monitoring => &self.monitoring,
        }
    }
}
