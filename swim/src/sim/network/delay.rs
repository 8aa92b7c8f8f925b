//! A slow link between a group of hosts and all others.

use std::net::IpAddr;
use std::time::Duration;

use super::{HostIndex, Network};

/// What a host's link adds to the latency of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delay {
    /// Identifies the hosts that share the link.
    group: Option<HostIndex>,
    incoming: Duration,
    outgoing: Duration,
}

impl Network {
    /// Delays the packets that these hosts receive from all other hosts, and those that they send
    /// to them. Packets within the group are unaffected. Replaces the hosts' previous delays.
    pub fn delay(&mut self, hosts: &[IpAddr], incoming: Duration, outgoing: Duration) {
        let group = hosts.first().map(|first| self.index(*first));
        for host in hosts {
            self.host_mut(*host).delay = Delay {
                group,
                incoming,
                outgoing,
            };
        }
    }

    pub(super) fn delay_between(&self, from: IpAddr, to: IpAddr) -> Duration {
        if !self.mixed {
            return Duration::ZERO;
        }
        let [from, to] = [from, to].map(|at| self.host(at).map(|of| of.delay).unwrap_or_default());
        match from.group == to.group {
            true => Duration::ZERO,
            false => from.outgoing + to.incoming,
        }
    }
}
