//! Decides whether the C library's "no such name" comes from a name server.
//!
//! With `hosts: files dns myhostname` in `nsswitch.conf`, the library goes on to the last source
//! when no name server answers, and returns the result of that. An outage of DNS would then unlist
//! every service that has a host name.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use domain::base::iana::{Rcode, Rtype};
use domain::base::{Message, MessageBuilder, Name};

/// The C library asks no more servers than these.
const SERVERS: usize = 3;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Blocks.
pub(super) fn is_confirmed(name: &str) -> bool {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    !has_source_after_dns(&read("/etc/nsswitch.conf"))
        || name_servers(&read("/etc/resolv.conf"))
            .any(|server| is_denied_by(SocketAddr::new(server, 53), name) == Some(true))
}

fn has_source_after_dns(nsswitch: &str) -> bool {
    let mut lines = nsswitch.lines().filter_map(|line| line.split('#').next());
    let hosts = lines.find_map(|line| line.trim_start().strip_prefix("hosts:"));
    let words = hosts.unwrap_or_default().split_whitespace();
    let last = words.rev().find(|word| !word.contains(['[', '=', ']']));
    let is_dns = |source: &str| ["dns", "resolve"].contains(&source);
    hosts.is_some_and(|all| all.split_whitespace().any(is_dns)) && !last.is_some_and(is_dns)
}

fn name_servers(resolv_conf: &str) -> impl Iterator<Item = IpAddr> {
    let servers = resolv_conf.lines().filter_map(|line| {
        let rest = line.strip_prefix("nameserver")?;
        rest.split_whitespace().next()?.parse().ok()
    });
    servers.take(SERVERS)
}

/// `None` if the server does not answer.
fn is_denied_by(server: SocketAddr, name: &str) -> Option<bool> {
    let mut query = MessageBuilder::new_vec();
    query.header_mut().set_id(fastrand::u16(..));
    query.header_mut().set_rd(true);
    let mut query = query.question();
    let name = Name::<Vec<u8>>::from_chars(name.chars()).ok()?;
    query.push((name, Rtype::A)).ok()?;
    let query = query.into_message();
    let own: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((own, 0)).ok()?;
    socket.connect(server).ok()?;
    socket.set_read_timeout(Some(TIMEOUT)).ok()?;
    socket.send(query.as_slice()).ok()?;
    let mut buffer = [0; 512];
    let length = socket.recv(&mut buffer).ok()?;
    let answer = Message::from_octets(&buffer[..length]).ok()?;
    let is_empty = answer.no_error() && answer.header_counts().ancount() == 0;
    (answer.is_answer(&query)).then(|| is_empty || answer.header().rcode() == Rcode::NXDOMAIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_source_after_dns_can_hide_its_failure() {
        for (text, expected) in [
            ("", false),
            ("hosts: files", false),
            (
                "hosts: files mdns4_minimal [NOTFOUND=return] dns # myhostname",
                false,
            ),
            (
                "hosts: files myhostname resolve [!UNAVAIL=return] dns",
                false,
            ),
            ("#hosts: dns\nhosts:\tfiles dns myhostname", true),
        ] {
            assert_eq!(has_source_after_dns(text), expected, "{text}");
        }
    }

    #[test]
    fn a_server_that_fails_denies_nothing() {
        for (rcode, expected) in [(3, true), (0, true), (2, false), (5, false)] {
            let server = UdpSocket::bind("127.0.0.1:0").unwrap();
            let addr = server.local_addr().unwrap();
            let client = std::thread::spawn(move || is_denied_by(addr, "shop.test"));
            let mut message = [0; 512];
            let (length, from) = server.recv_from(&mut message).unwrap();
            (message[2], message[3]) = (0x81, rcode);
            server.send_to(&message[..length], from).unwrap();
            assert_eq!(client.join().unwrap(), Some(expected), "{rcode}");
        }
    }
}
