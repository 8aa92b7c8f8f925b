//! The layout of [`Network::new`]: a namespace per host, each with a cable to a virtual switch.

use std::fmt::Write as _;

use crate::fault::Firewall;
use crate::{Namespace, Network};

/// Larger networks use static neighbour entries. The kernel learns at most 1024 across all
/// namespaces (arp(7), `gc_thresh3`), and drops packets for further addresses.
const MAX_DYNAMIC_NEIGHBOUR_HOSTS: usize = 31;

pub(crate) const FIREWALL: Firewall = Firewall {
    family: "bridge",
    hook: "forward",
    from: "iifname",
    to: "oifname",
    host: port,
};

/// The switch port of a host.
pub(crate) fn port(host: usize) -> String {
    format!("v{host}")
}

/// Creates a switch in `hub`, and that many hosts.
pub(crate) fn build(hub: &Namespace, count: usize) -> Vec<Namespace> {
    let hosts: Vec<Namespace> = (0..count).map(|_| Namespace::create()).collect();
    let mut script = String::from("link add br0 up type bridge stp_state 0 mcast_snooping 0\n");
    for (host, namespace) in (1..).zip(&hosts) {
        let (port, path) = (port(host), namespace.path());
        let peer = format!("peer name eth0 netns {}", path.display());
        let _ = writeln!(script, "link add {port} type veth {peer}");
        let _ = writeln!(script, "link set {port} master br0 up");
    }
    hub.ip(&script);
    for (host, namespace) in (1..).zip(&hosts) {
        let mut script = String::new();
        for second in [false, true] {
            let (v4, v6) = (Network::ipv4(host, second), Network::ipv6(host, second));
            let _ = writeln!(script, "addr add {v4}/16 dev eth0");
            let _ = writeln!(script, "addr add {v6}/64 dev eth0 nodad");
        }
        script.push_str("link set eth0 up\n");
        if count > MAX_DYNAMIC_NEIGHBOUR_HOSTS {
            script.push_str(&neighbours_of(host, count));
        }
        namespace.ip(&script);
    }
    hosts
}

/// The `ip` commands that give a host a fixed MAC address and static neighbour entries.
fn neighbours_of(host: usize, count: usize) -> String {
    let hardware = |host: usize| format!("02:00:00:00:00:{host:02x}");
    let mut script = format!("link set eth0 address {}\n", hardware(host));
    for other in (1..=count).filter(|&other| other != host) {
        for second in [false, true] {
            for ip in [Network::ipv4(other, second), Network::ipv6(other, second)] {
                let to = hardware(other);
                let _ = writeln!(script, "neigh add {ip} lladdr {to} dev eth0 nud permanent");
            }
        }
    }
    script
}
