//! A virtual switch with one cable per host, in network namespaces that this process owns.
//!
//! Faults are firewall rules on the switch, so hosts notice them only as lost packets. There is no
//! route to the outside.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::process::{Command, Stdio};

use crate::cleanup;

/// Larger networks use static neighbour entries. The kernel learns at most 1024 across all
/// namespaces (arp(7), `gc_thresh3`), and drops packets for further addresses.
const MAX_DYNAMIC_NEIGHBOUR_HOSTS: usize = 31;

/// The nftables set of connections that were opened during a fault.
const FRESH: &str =
    "type ipv4_addr . inet_service . ipv4_addr . inet_service; flags dynamic; size 65535;";

/// A network fault. Hosts are numbered from 1.
#[derive(Clone, Debug)]
pub enum Cut {
    /// Drops this percentage of all UDP datagrams.
    UdpLoss(u8),
    /// Drops all packets to these hosts.
    Incoming(Vec<usize>),
    /// Drops all packets from these hosts.
    Outgoing(Vec<usize>),
    /// Drops all packets between the two groups, in both directions.
    Between(Vec<usize>, Vec<usize>),
    /// Drops UDP from the first group to the second.
    Datagrams(Vec<usize>, Vec<usize>),
    /// Drops TCP from the first group to this port of the second.
    Streams(Vec<usize>, Vec<usize>, u16),
    /// Drops the packets of existing connections to this port, like a NAT that has lost its state.
    /// New connections work. Only for a [`Network`], and it must be the last fault, because it
    /// accepts the packets of new connections without consulting later rules.
    Forgotten(u16),
}

/// A switch with hosts. Removed when dropped.
#[derive(Debug)]
pub struct Network {
    switch: String,
    hosts: Vec<String>,
}

impl Network {
    /// A network with that many hosts, 1 to 250. Each has two IPv4 and two IPv6 addresses.
    ///
    /// Panics unless run as root.
    pub fn new(hosts: usize) -> Network {
        assert!((1..=250).contains(&hosts), "1 to 250 hosts");
        assert!(
            rustix::process::geteuid().is_root(),
            "network namespaces need root: run this test as root"
        );
        cleanup::remove_orphans();
        let network = Network {
            switch: cleanup::owned("switch"),
            hosts: (1..=hosts)
                .map(|host| cleanup::owned(&format!("n{host}")))
                .collect(),
        };
        network.add_namespaces();
        network.add_switch();
        network.add_hosts();
        network
    }

    /// How many hosts there are.
    pub fn hosts(&self) -> usize {
        self.hosts.len()
    }

    /// The namespace of a host.
    pub fn namespace(&self, host: usize) -> &str {
        &self.hosts[host - 1]
    }

    /// The namespace of the switch.
    pub(crate) fn switch(&self) -> &str {
        &self.switch
    }

    /// The switch port of a host.
    pub(crate) fn cable(host: usize) -> String {
        port(host)
    }

    /// The IPv4 address of a host. `second` selects its alternate address.
    pub fn ipv4(host: usize, second: bool) -> IpAddr {
        let host = u8::try_from(host).expect("at most 250 hosts");
        IpAddr::V4(Ipv4Addr::new(10, 77, u8::from(second), host))
    }

    /// The IPv6 address of a host. `second` selects its alternate address.
    pub fn ipv6(host: usize, second: bool) -> IpAddr {
        let host = u16::try_from(host).expect("at most 250 hosts");
        IpAddr::V6(Ipv6Addr::new(
            0xfd77,
            0,
            0,
            0,
            0,
            0,
            u16::from(second),
            host,
        ))
    }

    /// Replaces the current faults.
    pub fn impose(&self, cuts: &[Cut]) {
        let rules: String = cuts.iter().map(|cut| cut.rules(from, to)).collect();
        let chain = "type filter hook forward priority 0; policy accept;";
        let script = format!(
            "flush ruleset\ntable bridge faults {{\n set fresh {{ {FRESH} }}\n chain forward {{\n {chain}\n\
             {rules} }}\n}}\n"
        );
        feed(
            Command::new("ip").args(["netns", "exec", &self.switch, "nft", "-f", "-"]),
            &script,
        );
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.impose(&[]);
    }

    /// Plugs in or unplugs a host's cable. Unlike with a [`Cut`], the host sees the link go down.
    pub fn set_cable(&self, host: usize, plugged: bool) {
        let state = if plugged { "up" } else { "down" };
        let script = format!("link set {} {state}\n", port(host));
        feed(
            Command::new("ip").args(["-n", &self.switch, "-batch", "-"]),
            &script,
        );
    }

    /// Resets both ends of a host's connections from or to this port, as a middlebox might.
    pub fn reset_streams(&self, host: usize, port: u16) {
        let filter = format!("( sport = :{port} or dport = :{port} )");
        let namespace = self.namespace(host);
        // Ignore the exit status: `ss` also fails if a connection closes before it is reset.
        let ended = Command::new("ip")
            .args([
                "netns",
                "exec",
                namespace,
                "ss",
                "-K",
                "state",
                "established",
            ])
            .arg(filter)
            .output();
        ended.expect("`ip` and `ss` have worked before");
    }

    /// Sets the MTU of a host's interface.
    pub fn set_mtu(&self, host: usize, bytes: u32) {
        let script = format!("link set eth0 mtu {bytes}\n");
        let namespace = self.namespace(host);
        feed(
            Command::new("ip").args(["-n", namespace, "-batch", "-"]),
            &script,
        );
    }

    /// The number of packets that the current faults have dropped.
    pub fn dropped_packets(&self) -> u64 {
        let mut command = Command::new("ip");
        let command = command.args(["netns", "exec", &self.switch, "nft", "list", "ruleset"]);
        let rules = command
            .output()
            .expect("`ip` and `nft` have worked before")
            .stdout;
        let rules = String::from_utf8_lossy(&rules).into_owned();
        let counts = rules.split("counter packets ").skip(1);
        let count = |text: &str| {
            text.split(' ')
                .next()
                .and_then(|number| number.parse::<u64>().ok())
        };
        counts.filter_map(count).sum()
    }

    /// Writes /etc/hosts for the programs that later start in this host's namespace. The file is
    /// rewritten in place, so they also see later changes.
    pub fn set_hosts_file(&self, host: usize, text: &str) {
        let folder = format!("/etc/netns/{}", self.namespace(host));
        fs::create_dir_all(&folder).expect("root may write to /etc/netns");
        fs::write(format!("{folder}/hosts"), text).expect("root may write to /etc/netns");
        // Without name servers, looking up an unlisted name fails immediately.
        fs::write(format!("{folder}/resolv.conf"), "").expect("root may write to /etc/netns");
    }

    fn add_namespaces(&self) {
        let all = self.hosts.iter().chain([&self.switch]);
        let script: String = all.map(|name| format!("netns add {name}\n")).collect();
        feed(Command::new("ip").args(["-batch", "-"]), &script);
    }

    fn add_switch(&self) {
        let mut script = String::from(
            "link set lo up\nlink add br0 type bridge stp_state 0 mcast_snooping 0\nlink set br0 up\n",
        );
        for (index, namespace) in self.hosts.iter().enumerate() {
            let port = port(index + 1);
            let _ = writeln!(
                script,
                "link add {port} type veth peer name eth0 netns {namespace}"
            );
            let _ = writeln!(script, "link set {port} master br0 up");
        }
        feed(
            Command::new("ip").args(["-n", &self.switch, "-batch", "-"]),
            &script,
        );
    }

    fn add_hosts(&self) {
        for (index, namespace) in self.hosts.iter().enumerate() {
            let mut script = String::from("link set lo up\n");
            for second in [false, true] {
                let (v4, v6) = (Self::ipv4(index + 1, second), Self::ipv6(index + 1, second));
                let _ = writeln!(script, "addr add {v4}/16 dev eth0");
                let _ = writeln!(script, "addr add {v6}/64 dev eth0 nodad");
            }
            script.push_str("link set eth0 up\n");
            if self.hosts.len() > MAX_DYNAMIC_NEIGHBOUR_HOSTS {
                script.push_str(&self.neighbours_of(index + 1));
            }
            feed(
                Command::new("ip").args(["-n", namespace, "-batch", "-"]),
                &script,
            );
        }
    }
}

impl Network {
    /// The `ip` commands that give a host a fixed MAC address and static neighbour entries.
    fn neighbours_of(&self, host: usize) -> String {
        let hardware = |host: usize| format!("02:00:00:00:00:{host:02x}");
        let mut script = format!("link set eth0 address {}\n", hardware(host));
        for other in (1..=self.hosts.len()).filter(|&other| other != host) {
            for second in [false, true] {
                for ip in [Self::ipv4(other, second), Self::ipv6(other, second)] {
                    let to = hardware(other);
                    let _ = writeln!(script, "neigh add {ip} lladdr {to} dev eth0 nud permanent");
                }
            }
        }
        script
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for namespace in self.hosts.iter().chain([&self.switch]) {
            cleanup::remove(namespace);
        }
    }
}

fn port(host: usize) -> String {
    format!("v{host}")
}

fn ports(hosts: &[usize]) -> String {
    let names: Vec<String> = hosts
        .iter()
        .map(|&host| format!("\"{}\"", port(host)))
        .collect();
    format!("{{ {} }}", names.join(", "))
}

/// The nftables match for packets from these hosts.
fn from(hosts: &[usize]) -> String {
    format!("iifname {}", ports(hosts))
}

fn to(hosts: &[usize]) -> String {
    format!("oifname {}", ports(hosts))
}

impl Cut {
    /// The nftables rules for this fault. `from` and `to` build the matches for a group of hosts.
    pub(crate) fn rules(
        &self,
        from: impl Fn(&[usize]) -> String,
        to: impl Fn(&[usize]) -> String,
    ) -> String {
        match self {
            Cut::UdpLoss(percent) => {
                format!("  meta l4proto udp numgen random mod 100 < {percent} counter drop\n")
            }
            Cut::Incoming(hosts) => format!("  {} counter drop\n", to(hosts)),
            Cut::Outgoing(hosts) => format!("  {} counter drop\n", from(hosts)),
            Cut::Between(left, right) => {
                let way = |left, right| format!("  {} {} counter drop\n", from(left), to(right));
                way(left, right) + &way(right, left)
            }
            Cut::Datagrams(left, right) => {
                let way = (from(left), to(right));
                format!("  {} {} meta l4proto udp counter drop\n", way.0, way.1)
            }
            Cut::Streams(left, right, port) => {
                let way = (from(left), to(right));
                format!("  {} {} tcp dport {port} counter drop\n", way.0, way.1)
            }
            Cut::Forgotten(port) => {
                let there = "ip saddr . tcp sport . ip daddr . tcp dport";
                let back = "ip daddr . tcp dport . ip saddr . tcp sport";
                format!(
                    "  tcp flags syn / syn,ack update @fresh {{ {there} }}\n  {there} @fresh accept\n  \
                     {back} @fresh accept\n  tcp dport {port} counter drop\n  tcp sport {port} counter drop\n"
                )
            }
        }
    }
}

/// Runs a command with a script as its input. Panics with its standard error if it fails.
pub(crate) fn feed(command: &mut Command, script: &str) {
    let piped = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = piped.spawn().unwrap_or_else(|error| {
        panic!("{error}: {command:?} (needs the packages iproute2 and nftables)")
    });
    let mut stdin = child.stdin.take().expect("standard input is a pipe");
    // If the command exits early, its standard error explains why.
    let _ = stdin.write_all(script.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().expect("the child was started");
    let words = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{command:?}: {}: {words}\n{script}",
        output.status
    );
}
