//! Network faults, as nftables rules. Hosts notice them only as lost packets.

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
    /// Drops this percentage of the packets from these hosts.
    OutgoingLoss(Vec<usize>, u8),
    /// Drops the packets from these hosts that have more than this many bytes.
    Oversized(Vec<usize>, u16),
    /// Drops all packets between the two groups, in both directions.
    Between(Vec<usize>, Vec<usize>),
    /// Drops UDP from the first group to the second.
    Datagrams(Vec<usize>, Vec<usize>),
    /// Drops TCP from the first group to this port of the second.
    Streams(Vec<usize>, Vec<usize>, u16),
    /// Drops the packets of existing connections to this port, like a NAT that has lost its state.
    /// New connections work. It must be the last fault, because it accepts the packets of new
    /// connections without consulting later rules.
    Forgotten(u16),
}

/// Where the packets of a network are filtered, and how its hosts are recognized there.
#[derive(Debug)]
pub(crate) struct Firewall {
    pub(crate) family: &'static str,
    pub(crate) hook: &'static str,
    /// The expression for a packet's sender.
    pub(crate) from: &'static str,
    /// The expression for a packet's receiver.
    pub(crate) to: &'static str,
    /// The value of these expressions for a host.
    pub(crate) host: fn(usize) -> String,
}

impl Firewall {
    /// The script that replaces all rules with those of these faults.
    pub(crate) fn script(&self, cuts: &[Cut]) -> String {
        let matching = |side: &str, hosts: &[usize]| {
            let hosts: Vec<String> = hosts.iter().copied().map(self.host).collect();
            format!("{side} {{ {} }}", hosts.join(", "))
        };
        let from = |hosts: &[usize]| matching(self.from, hosts);
        let to = |hosts: &[usize]| matching(self.to, hosts);
        let rules: String = cuts.iter().map(|cut| cut.rules(from, to)).collect();
        let Firewall { family, hook, .. } = self;
        format!(
            "flush ruleset\ntable {family} faults {{\n set fresh {{ {FRESH} }}\n chain cuts {{\n \
             type filter hook {hook} priority 0; policy accept;\n{rules} }}\n}}\n"
        )
    }
}

impl Cut {
    /// The nftables rules for this fault. `from` and `to` build the matches for a group of hosts.
    fn rules(&self, from: impl Fn(&[usize]) -> String, to: impl Fn(&[usize]) -> String) -> String {
        match self {
            Cut::UdpLoss(percent) => {
                format!("  meta l4proto udp numgen random mod 100 < {percent} counter drop\n")
            }
            Cut::Incoming(hosts) => format!("  {} counter drop\n", to(hosts)),
            Cut::Outgoing(hosts) => format!("  {} counter drop\n", from(hosts)),
            Cut::OutgoingLoss(hosts, percent) => {
                let from = from(hosts);
                format!("  {from} numgen random mod 100 < {percent} counter drop\n")
            }
            Cut::Oversized(hosts, bytes) => {
                format!("  {} meta length > {bytes} counter drop\n", from(hosts))
            }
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
