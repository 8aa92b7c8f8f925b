//! What each check of a service connects to, and whether it may.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use smol::Timer;
use smol::future::or;

use super::reporter::Reporter;
use super::{ServiceFailure, Services, address};
use crate::agent::sockets::own_addresses;
use crate::probe::{self, resolver};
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
    /// Whether the endpoint is published at the address where this check passes. Two checks that
    /// pass at different addresses would move it back and forth, so only one does.
    pub(super) chooses_address: bool,
}

/// The addresses of one run of a check.
pub(super) struct CheckRoute<'a> {
    pub(super) plan: &'a Plan,
    pub(super) to: &'a Reporter,
}

impl Plan {
    /// Whether it connects to the host name that the endpoint is published with.
    fn checks_own_name(&self) -> bool {
        let name = self.endpoint.0.as_deref().and_then(Host::parse);
        self.check.connects() && name.as_ref() == Some(&self.host)
    }
}

impl probe::Route for CheckRoute<'_> {
    /// An address that was this host's at the registration may have floated away since.
    fn permits(&self, address: IpAddr) -> bool {
        let origin = self.plan.check.origin;
        origin == Origin::Api && self.plan.host == Host::Ip(address)
            || self.to.services.permits(origin, address)
    }

    fn can_choose(&self) -> bool {
        self.plan.chooses_address
    }

    fn arrange(&self, found: Vec<IpAddr>) -> Vec<IpAddr> {
        if !self.plan.checks_own_name() {
            return found;
        }
        self.to.services.handle.read(|node| {
            let current = node.services().registration(&self.to.app);
            let current = current.and_then(|registration| registration.service.address);
            let member = node.identity().addr.ip();
            let usable = address::candidates(&self.plan.host, &found, current, member);
            match usable.is_empty() {
                true => vec![local_or_loopback(member)],
                false => usable,
            }
        })
    }
}

impl Services {
    /// The first check without a TTL also watches the process.
    pub(super) fn plans(&self, spec: &ServiceSpec) -> Vec<Plan> {
        let (mut pid_file, service) = (spec.pid_file.clone(), &spec.service);
        let plans = spec.checks.iter().map(|check| Plan {
            check: check.clone(),
            host: self.checked_host(check, spec.host()),
            pid_file: pid_file.take_if(|_| check.ttl().is_none()),
            endpoint: (service.details.host.clone(), service.address, service.port),
            chooses_address: false,
        });
        let mut plans: Vec<Plan> = plans
            .filter(|plan| plan.check.probe.is_some() || plan.pid_file.is_some())
            .collect();
        let of_name = plans.iter_mut().filter(|plan| plan.checks_own_name());
        if let Some(plan) = of_name.min_by_key(|plan| plan.check.port != service.port) {
            plan.chooses_address = true;
        }
        plans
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
            if let Some(all) =
                found.filter(|all| !all.iter().any(|ip| self.permits(check.origin, *ip)))
            {
                return Err(ServiceFailure::ForeignAddress(all[0]));
            }
        }
        Ok(())
    }

    /// The member's own address may belong to a NAT gateway.
    fn checked_host(&self, check: &Check, endpoint: Option<Host>) -> Host {
        let member = self.handle.read(|node| node.identity().addr.ip());
        let given = check
            .host
            .clone()
            .or(endpoint)
            .filter(|given| *given != Host::Ip(member));
        given.unwrap_or_else(|| Host::Ip(local_or_loopback(member)))
    }

    /// A remote caller never reaches a server that listens only for this host.
    fn permits(&self, origin: Origin, address: IpAddr) -> bool {
        let is_listed = || {
            let subnets = &self.state().check_subnets;
            subnets.iter().any(|subnet| subnet.contains(&address))
        };
        match origin {
            Origin::File => true,
            Origin::Api | Origin::Consul(None) => is_local(address) || is_listed(),
            Origin::Consul(Some(caller)) => {
                (address == caller || is_listed())
                    && !is_local(address)
                    && !address.is_unspecified()
            }
        }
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
