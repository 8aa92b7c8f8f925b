//! What each check of a service connects to, and whether it may.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use smol::Timer;
use smol::future::or;

use super::ServiceFailure;
use crate::agent::handle::Handle;
use crate::agent::sockets::own_addresses;
use crate::probe::resolver;
use crate::service::{Check, Host, Origin, ServiceSpec};

/// How long a registration waits for the resolver, so that it can be refused with a reason.
const RESOLVER_WAIT: Duration = Duration::from_millis(200);

/// What is checked, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) check: Check,
    /// Where to connect.
    pub(super) host: Host,
    pub(super) pid_file: Option<PathBuf>,
    /// Where clients connect. If that changes, the node forgets the results.
    pub(super) endpoint: (Option<String>, Option<IpAddr>, u16),
}

impl Plan {
    /// An address that was this host's at the registration may have floated away since.
    pub(super) fn may_connect(&self, address: IpAddr) -> bool {
        self.check.origin == Origin::Api && self.host == Host::Ip(address)
            || permits(self.check.origin, address)
    }
}

impl Handle {
    /// The first check without a TTL also watches the process.
    pub(super) fn plans(&self, spec: &ServiceSpec) -> Vec<Plan> {
        let (mut pid_file, service) = (spec.pid_file.clone(), &spec.service);
        let plans = spec.checks.iter().map(|check| Plan {
            check: check.clone(),
            host: self.checked_host(check, spec.host()),
            pid_file: pid_file.take_if(|_| check.ttl().is_none()),
            endpoint: (service.details.host.clone(), service.address, service.port),
        });
        plans
            .filter(|plan| plan.check.probe.is_some() || plan.pid_file.is_some())
            .collect()
    }

    /// Refuses a check that is known to lead to another host than its client's. Each run tests
    /// that again.
    pub(super) async fn admit(
        &self,
        checks: &[Check],
        endpoint: Option<Host>,
    ) -> Result<(), ServiceFailure> {
        let limit = Instant::now() + RESOLVER_WAIT;
        for check in checks
            .iter()
            .filter(|of| of.connects() && of.origin != Origin::File)
        {
            let host = self.checked_host(check, endpoint.clone());
            let late = async {
                Timer::at(limit).await;
                None
            };
            let found = or(async { resolver::addresses(&host).await.ok() }, late).await;
            if let Some(all) = found.filter(|all| !all.iter().any(|ip| permits(check.origin, *ip)))
            {
                return Err(ServiceFailure::ForeignAddress(all[0]));
            }
        }
        Ok(())
    }

    /// The member's own address may belong to a NAT gateway.
    fn checked_host(&self, check: &Check, endpoint: Option<Host>) -> Host {
        let member = self.read(|node| node.identity().addr.ip());
        let given = check
            .host
            .clone()
            .or(endpoint)
            .filter(|given| *given != Host::Ip(member));
        given.unwrap_or_else(|| Host::Ip(local_or_loopback(member)))
    }
}

fn permits(origin: Origin, address: IpAddr) -> bool {
    match origin {
        Origin::File => true,
        Origin::Api | Origin::Consul(None) => is_local(address),
        Origin::Consul(Some(caller)) => address == caller && !is_local(address),
    }
}

/// Where to reach a server of this host that is published at its member's address.
pub(crate) fn local_or_loopback(member: IpAddr) -> IpAddr {
    match member {
        address if is_local(address) => address,
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    }
}

pub(crate) fn is_local(address: IpAddr) -> bool {
    address.is_loopback() || own_addresses().contains(&address)
}
