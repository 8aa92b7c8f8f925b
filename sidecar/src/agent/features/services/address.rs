//! Keeps the address of a service equal to one of its host name's: the last one at which its
//! check has passed.

use std::net::IpAddr;

use muster_swim::{AppHealth, CheckResult, Node, ServiceRequest, Thresholds};
use smol::Timer;

use super::Services;
use super::reporter::{Reporter, result_of};
use crate::probe::resolver;
use crate::service::Host;

/// The check that keeps the endpoint unlisted until it has an address. No other can have this ID.
pub(super) const CHECK: (&str, Thresholds) = (
    "\0address",
    Thresholds {
        failures: 1,
        successes: 1,
    },
);

/// Ends with the attachment.
pub(super) async fn run(to: Reporter, host: Host) -> Option<()> {
    loop {
        let (result, pause) = match resolver::addresses(&host).await {
            Ok(found) => {
                publish(&to.services, &to.app, &host, found).await?;
                (CheckResult::Passed, resolver::REFRESH)
            }
            Err(note) => (result_of((AppHealth::Failing, note)).1, resolver::RETRY),
        };
        to.report(result, None).await.ok()?;
        Timer::after(pause).await;
    }
}

impl Services {
    /// Publishes the address at which a check of the app's host name has passed.
    pub(crate) async fn confirm_address(&self, app: &str, address: IpAddr) -> Option<()> {
        let service = self
            .handle
            .read(|node| node.services().registration(app))?
            .service;
        let host = Host::parse(service.details.host.as_deref()?)?;
        let is_new = service.address != Some(address) && is_usable(&host, address);
        // A client that runs the check may have another resolver, or report a false address.
        (is_new && resolver::addresses(&host).await.ok()?.contains(&address)).then_some(())?;
        publish(self, app, &host, vec![address]).await
    }
}

async fn publish(services: &Services, app: &str, host: &Host, found: Vec<IpAddr>) -> Option<()> {
    let (app, host) = (app.to_owned(), host.clone());
    let update = move |node: &mut Node, now| {
        let Some(mut registration) = node.services().registration(&app) else {
            return Ok(());
        };
        let service = &mut registration.service;
        let address = candidates(&host, &found, service.address, node.identity().addr.ip());
        let address = address.first().copied();
        let is_same_name = service.details.host.as_deref().and_then(Host::parse) == Some(host);
        match std::mem::replace(&mut service.address, address) != address && is_same_name {
            true => node.request_service(
                ServiceRequest::Update {
                    app: &app,
                    registration: &registration,
                },
                now,
            ),
            false => Ok(()),
        }
    };
    services.save_recent();
    services.change_service(update).await.ok()
}

/// Many hosts resolve their own name to a loopback address, which is of no use to others.
fn is_usable(host: &Host, ip: IpAddr) -> bool {
    !ip.is_unspecified()
        && !ip.is_multicast()
        && ip.is_loopback() == matches!(host, Host::Loopback(_))
        && !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// The addresses that can be published, best first. Without any, the member's address is.
pub(crate) fn candidates(
    host: &Host,
    found: &[IpAddr],
    current: Option<IpAddr>,
    member: IpAddr,
) -> Vec<IpAddr> {
    let rank = |ip: &IpAddr| {
        (
            Some(*ip) != current,
            *ip != member,
            ip.is_ipv4() != member.is_ipv4(),
        )
    };
    let mut usable = Vec::from_iter(found.iter().copied().filter(|ip| is_usable(host, *ip)));
    usable.sort_by_key(rank);
    usable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_published_address_is_stable_and_of_use_to_other_hosts() {
        for (host, found, current, expected) in [
            ("db", "10.0.0.5 10.0.0.6", "10.0.0.6", "10.0.0.6"),
            ("db", "fd00::1 10.0.0.5", "10.0.0.6", "10.0.0.5"),
            ("own", "10.0.0.1 10.0.0.2", "", "10.0.0.2"),
            ("own", "127.0.1.1 fe80::1", "", ""),
            ("localhost", "127.0.0.1 ::1", "", "127.0.0.1"),
        ] {
            let found: Vec<IpAddr> = found.split(' ').map(|ip| ip.parse().unwrap()).collect();
            let chosen = candidates(
                &Host::parse(host).unwrap(),
                &found,
                current.parse().ok(),
                [10, 0, 0, 2].into(),
            );
            assert_eq!(chosen.first().copied(), expected.parse().ok(), "{found:?}");
        }
    }
}
