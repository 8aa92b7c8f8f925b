//! A private network of hosts, and the injection of faults into it.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::process::Command;
use std::sync::Arc;

use crate::command::feed;
use crate::{Cut, Namespace, loopback, output, stdout, switch, within};

#[derive(Debug)]
enum Layout {
    Switch(Vec<Arc<Namespace>>),
    Loopback,
}

/// Up to 250 hosts, numbered from 1. It needs root. Dropping it kills the processes on the hosts.
#[derive(Debug)]
pub struct Network {
    layout: Layout,
    hub: Arc<Namespace>,
}

impl Network {
    /// Hosts on a switch. Each has two IPv4 and two IPv6 addresses.
    pub fn new(hosts: usize) -> Network {
        let hub = Arc::new(Namespace::create());
        let hosts = switch::build(&hub, hosts).into_iter().map(Arc::new);
        let layout = Layout::Switch(hosts.collect());
        Network { layout, hub }
    }

    /// Hosts that share one interface, and so have no cables. See [`mod@loopback`].
    pub fn loopback(hosts: usize) -> Network {
        let (layout, hub) = (Layout::Loopback, Arc::new(Namespace::create()));
        loopback::build(&hub, hosts);
        Network { layout, hub }
    }

    /// The namespace that all packets cross.
    pub(crate) fn hub(&self) -> &Namespace {
        &self.hub
    }

    /// The namespace of a host.
    pub fn namespace(&self, host: usize) -> Arc<Namespace> {
        Arc::clone(match &self.layout {
            Layout::Switch(hosts) => &hosts[host - 1],
            Layout::Loopback => &self.hub,
        })
    }

    /// A command that runs its arguments on a host, and is killed when this thread exits.
    pub fn command(&self, host: usize) -> Command {
        let mut command = self.namespace(host).command();
        command.args(["setpriv", "--pdeathsig", "KILL"]);
        if matches!(self.layout, Layout::Loopback) {
            loopback::impersonate(&mut command, host);
        }
        command
    }

    /// Runs `act` on a host. See [`within`].
    pub fn inside<T: Send>(&self, host: usize, act: impl FnOnce() -> T + Send) -> T {
        within(&self.namespace(host).path(), act)
    }

    /// The IPv4 address of a host on a switch. `second` selects its alternate address.
    pub fn ipv4(host: usize, second: bool) -> IpAddr {
        let host = u8::try_from(host).expect("at most 250 hosts");
        IpAddr::V4(Ipv4Addr::new(10, 77, u8::from(second), host))
    }

    /// The IPv6 address of a host on a switch. `second` selects its alternate address.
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
        let script = match self.layout {
            Layout::Switch(_) => switch::FIREWALL.script(cuts),
            Layout::Loopback => loopback::FIREWALL.script(cuts),
        };
        feed(self.hub.command().args(["nft", "-f", "-"]), &script);
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.impose(&[]);
    }

    /// Plugs in or unplugs a host's cable. Unlike with a [`Cut`], the host sees the link go down.
    pub fn set_cable(&self, host: usize, plugged: bool) {
        let state = if plugged { "up" } else { "down" };
        let script = format!("link set {} {state}\n", switch::port(host));
        self.hub.ip(&script);
    }

    /// Resets both ends of a host's connections from or to this port, as a middlebox might.
    pub fn reset_streams(&self, host: usize, port: u16) {
        let filter = format!("( sport = :{port} or dport = :{port} )");
        // Ignore the exit status: `ss` also fails if a connection closes before it is reset.
        let reset = ["ss", "-K", "state", "established", &filter];
        output(self.command(host).args(reset));
    }

    /// Sets the MTU of a host's interface.
    pub fn set_mtu(&self, host: usize, bytes: u32) {
        let script = format!("link set eth0 mtu {bytes}\n");
        self.namespace(host).ip(&script);
    }

    /// The number of packets that the current faults have dropped.
    pub fn dropped_packets(&self) -> u64 {
        let rules = stdout(self.hub.command().args(["nft", "list", "ruleset"]));
        let counts = rules.split("counter packets ").skip(1);
        let count = |text: &str| {
            text.split(' ')
                .next()
                .and_then(|number| number.parse::<u64>().ok())
        };
        counts.filter_map(count).sum()
    }

    /// The bytes that a host has sent and received, including headers.
    pub fn traffic(&self, host: usize) -> (u64, u64) {
        let table = self.inside(host, || fs::read_to_string("/proc/thread-self/net/dev"));
        let table = table.expect("Linux lists its interfaces");
        let (_, row) = table.split_once("eth0:").expect("the host has a cable");
        let counters: Vec<u64> = row.split_whitespace().flat_map(str::parse).collect();
        (counters[8], counters[0])
    }
}
