//! Captures the packets of a host.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use crate::{Network, Running, switch, wait};

/// A `tcpdump` capture of a host's traffic. It stops on drop.
#[derive(Debug)]
pub struct Capture {
    process: Running,
    file: PathBuf,
}

/// The sizes of the file header and the packet header (pcap-savefile(5)).
const FILE_HEAD: usize = 24;
const PACKET_HEAD: usize = 16;
const ETHERNET_HEAD: usize = 14;
const UDP_HEAD: usize = 8;

impl Capture {
    /// Starts capturing, and returns once `tcpdump` is ready.
    pub fn begin(network: &Network, host: usize, folder: &Path) -> Capture {
        let file = folder.join(format!("{host}.pcap"));
        let mut command = network.hub().command();
        command.args(["tcpdump", "-i", &switch::port(host), "-Z", "root"]);
        command.args(["--immediate-mode", "-U", "-w"]).arg(&file);
        let process = Running::start(&mut command);
        let capture = Capture { process, file };
        let begun = wait::until(Duration::from_secs(30), || {
            let length = capture.bytes().len();
            let begun = length >= FILE_HEAD;
            begun.then_some(()).ok_or_else(|| format!("{length} bytes"))
        });
        begun.expect("tcpdump is installed (`tests/run cluster`) and writes");
        capture
    }

    /// Stops capturing, and returns the capture file's contents.
    pub fn end(mut self) -> Vec<u8> {
        self.process.signal(Signal::INT);
        self.process.wait();
        self.bytes()
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(&self.file).unwrap_or_default()
    }

    /// The datagrams sent to this address so far.
    pub fn datagrams_to(&self, to: IpAddr) -> Vec<Vec<u8>> {
        let bytes = self.bytes();
        let mut rest = bytes.get(FILE_HEAD..).unwrap_or_default();
        let mut found = Vec::new();
        while let Some((head, after)) = rest.split_at_checked(PACKET_HEAD) {
            let length = u32::from_le_bytes([head[8], head[9], head[10], head[11]]);
            // The last packet may be incomplete.
            let Some((packet, next)) = after.split_at_checked(length as usize) else {
                break;
            };
            found.extend(datagram_to(packet, to));
            rest = next;
        }
        found
    }
}

/// The payload of a packet, if it is UDP over IPv4 to this address.
fn datagram_to(packet: &[u8], to: IpAddr) -> Option<Vec<u8>> {
    let ip = packet.get(ETHERNET_HEAD..)?;
    let is_ipv4 = packet[12..ETHERNET_HEAD] == [0x08, 0x00];
    let is_udp = *ip.get(9)? == 17;
    let IpAddr::V4(to) = to else { return None };
    let is_to = *ip.get(16..20)? == to.octets();
    let head = usize::from(ip[0] & 0x0f) * 4 + UDP_HEAD;
    (is_ipv4 && is_udp && is_to).then(|| ip.get(head..).map(<[u8]>::to_vec))?
}
