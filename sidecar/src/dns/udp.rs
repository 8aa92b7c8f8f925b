//! The UDP socket of the DNS listener.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;

use muster_peer::fork::ProcessLocal;
use nix::libc::in6_pktinfo;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use smol::Async;
use smol::future::yield_now;

use super::{QUERY_BYTES, Responder, Transport};

/// How many queries are answered before the TCP connections get a turn.
const BATCH: usize = 64;

#[derive(Debug)]
pub(super) struct Socket(Async<ProcessLocal<UdpSocket>>);

impl Socket {
    pub(super) fn bind(addr: SocketAddr) -> io::Result<Socket> {
        let socket = ProcessLocal::open(|| UdpSocket::bind(addr))?;
        // A host has several addresses, and a client accepts a response only from the one it asked.
        match addr {
            _ if !addr.ip().is_unspecified() => {}
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        Async::new(socket).map(Socket)
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.get_ref().local_addr()
    }

    /// Answers queries forever.
    pub(super) async fn serve(&self, responder: &Responder) {
        let (mut query, mut control) = (vec![0; QUERY_BYTES], nix::cmsg_space!(in6_pktinfo));
        loop {
            for _ in 0..BATCH {
                // An error concerns only one datagram, whose client will ask again.
                let _ = self
                    .0
                    .read_with(|socket| answer(socket, &mut query, &mut control, responder))
                    .await;
            }
            yield_now().await;
        }
    }
}

/// Receives and answers one query.
fn answer(
    socket: &UdpSocket,
    query: &mut [u8],
    control: &mut [u8],
    responder: &Responder,
) -> io::Result<()> {
    let mut buffers = [IoSliceMut::new(query)];
    let received = recvmsg::<SockaddrStorage>(
        socket.as_raw_fd(),
        &mut buffers,
        Some(control),
        MsgFlags::empty(),
    )?;
    let (length, client, mut destination) =
        (received.bytes, received.address, received.cmsgs()?.next());
    let Some(response) = responder.respond(&query[..length], Transport::Udp) else {
        return Ok(());
    };
    let source = if let Some(ControlMessageOwned::Ipv4PacketInfo(info)) = &mut destination {
        // The routing table chooses the interface.
        info.ipi_ifindex = 0;
        Some(ControlMessage::Ipv4PacketInfo(info))
    } else if let Some(ControlMessageOwned::Ipv6PacketInfo(info)) = &mut destination {
        info.ipi6_ifindex = 0;
        Some(ControlMessage::Ipv6PacketInfo(info))
    } else {
        None
    };
    let parts = [IoSlice::new(&response)];
    // A response that does not fit into the socket's buffer is lost like any datagram.
    let _ = sendmsg(
        socket.as_raw_fd(),
        &parts,
        source.as_slice(),
        MsgFlags::empty(),
        client.as_ref(),
    );
    Ok(())
}
