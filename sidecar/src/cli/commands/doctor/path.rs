//! Probes the network path to a buddy: TCP connectivity and the path MTU.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use muster_swim::limits;
use nix::sys::socket::{getsockopt, sockopt};
use rustix::io::Errno;
use rustix::net::sockopt::{
    Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery, ip_mtu, ipv6_mtu, set_ip_mtu_discover,
    set_ipv6_mtu_discover,
};

use super::finding::Finding;

/// The connect timeout, long enough for another continent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for an ICMP response to a datagram.
const ICMP_TIMEOUT: Duration = Duration::from_millis(300);

/// The discard port (RFC 863), which is normally closed. The ICMP port unreachable response proves
/// that the datagram arrived.
const DISCARD_PORT: u16 = 9;

const UDP_HEADER: u32 = 8;

/// The TCP header with the timestamp option.
const TCP_HEADER: u32 = 20 + 12;

/// The result of opening a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Connected {
    /// Connected, with this maximum segment size.
    Yes { segment: Option<u32> },
    /// The host refused the connection.
    Refused,
    /// This host has no address of that family, or no route.
    NoRoute,
    /// Any other error.
    Failed(String),
}

/// What is known about the path to a buddy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path {
    pub(super) connected: Connected,
    /// The path MTU in bytes, including headers, as far as this host knows it.
    pub(super) mtu: Option<u32>,
    /// Whether datagrams of Muster's maximum size arrive.
    pub(super) large: Large,
}

/// The result of sending large datagrams with the don't-fragment flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Large {
    /// One arrived.
    Arrives,
    /// None arrived, although small ones do.
    Lost,
    /// The host responds to neither size, or the large ones exceeded the known MTU.
    Unknown,
}

impl Path {
    /// A path that could not be probed.
    pub(super) fn unknown() -> Path {
        Path {
            connected: Connected::Failed("the check did not finish".to_owned()),
            mtu: None,
            large: Large::Unknown,
        }
    }
}

/// Probes the path to an address. Takes at most [`CONNECT_TIMEOUT`] plus three times
/// [`ICMP_TIMEOUT`], and the `round_trip` of a slow link.
pub(super) fn check(to: SocketAddr, round_trip: Duration) -> Path {
    let connected = connect(to, CONNECT_TIMEOUT + round_trip);
    let (known, large) = discover(to.ip()).unwrap_or((None, Large::Unknown));
    let of_segments = match connected {
        Connected::Yes { segment } => segment.map(|bytes| bytes + TCP_HEADER + ip_header(to.ip())),
        Connected::Refused | Connected::NoRoute | Connected::Failed(_) => None,
    };
    Path {
        connected,
        mtu: [known, of_segments].into_iter().flatten().min(),
        large,
    }
}

fn connect(to: SocketAddr, timeout: Duration) -> Connected {
    if !has_route(to.ip()) {
        return Connected::NoRoute;
    }
    match TcpStream::connect_timeout(&to, timeout) {
        Ok(stream) => Connected::Yes {
            segment: getsockopt(&stream, sockopt::TcpMaxSeg).ok(),
        },
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Connected::Refused,
        Err(error) => Connected::Failed(error.to_string()),
    }
}

/// Whether the kernel has a route to `to`. No packet is sent.
fn has_route(to: IpAddr) -> bool {
    let lacks = [Errno::NETUNREACH, Errno::AFNOSUPPORT, Errno::ADDRNOTAVAIL];
    let tried = UdpSocket::bind((any(to), 0)).and_then(|socket| socket.connect((to, DISCARD_PORT)));
    let error = tried.err().and_then(|error| Errno::from_io_error(&error));
    !error.is_some_and(|error| lacks.contains(&error))
}

/// The wildcard address of the same family.
fn any(to: IpAddr) -> IpAddr {
    match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// Runs path MTU discovery: sends a datagram of Muster's maximum size with the don't-fragment flag,
/// and a small one for comparison. Returns the MTU that the kernel knows afterwards, and whether
/// the large datagram arrived.
fn discover(to: IpAddr) -> io::Result<(Option<u32>, Large)> {
    let socket = UdpSocket::bind((any(to), 0))?;
    match to {
        IpAddr::V4(_) => set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::DO)?,
        IpAddr::V6(_) => set_ipv6_mtu_discover(&socket, Ipv6PathMtuDiscovery::DO)?,
    }
    socket.connect((to, DISCARD_PORT))?;
    socket.set_read_timeout(Some(ICMP_TIMEOUT))?;
    let answered = |bytes: &[u8]| {
        let sent = socket.send(bytes).is_ok();
        let response = socket.recv(&mut [0]);
        sent && response.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    };
    // An oversized datagram shows in the MTU below. Try twice, because any packet can be lost.
    let large = [0; limits::DATAGRAM_BYTES];
    let large = if answered(&large) {
        Large::Arrives
    } else if answered(&[0]) && !answered(&large) {
        Large::Lost
    } else {
        Large::Unknown
    };
    let known = match to {
        IpAddr::V4(_) => ip_mtu(&socket),
        IpAddr::V6(_) => ipv6_mtu(&socket),
    };
    Ok((known.ok(), large))
}

/// The size of an IP packet to `to` that carries the largest datagram.
fn needed(to: IpAddr) -> u32 {
    let body = u32::try_from(limits::DATAGRAM_BYTES).unwrap_or(u32::MAX);
    body + UDP_HEADER + ip_header(to)
}

fn ip_header(of: IpAddr) -> u32 {
    match of {
        IpAddr::V4(_) => 20,
        IpAddr::V6(_) => 40,
    }
}

/// Checks that the largest datagrams fit into one packet.
pub(super) fn size(name: &str, to: IpAddr, path: &Path) -> Option<Finding> {
    let needed = needed(to);
    let fits = path.mtu.is_none_or(|mtu| mtu >= needed);
    if fits && path.large == Large::Lost {
        return Some(Finding::fail(
            "mtu",
            format!(
                "{name}: packets of {needed} bytes, the largest that Muster sends, do not arrive \
                 at {to}, although small ones do: a device on the path drops them silently"
            ),
            "raise the MTU of the tunnel on the path, or lower this host's interface MTU to \
             match; also allow ICMP \"fragmentation needed\" and \"packet too big\"",
        ));
    }
    let too_small = path.mtu.filter(|_| !fits)?;
    Some(Finding::warn(
        "mtu",
        format!(
            "{name}: the path to {to} carries at most {too_small} bytes per packet, but Muster \
             sends up to {needed}: such packets are fragmented, and many firewalls drop fragments"
        ),
        "raise the MTU of the interface or tunnel on the path to at least that size (ip link \
         show; ip route get)",
    ))
}

#[cfg(test)]
mod tests;
