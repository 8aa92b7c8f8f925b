//! Keeps the address of a service equal to that of its host name.

use std::net::IpAddr;

use muster_swim::{AppHealth, CheckResult, Node, Thresholds};
use smol::Timer;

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
                publish(&to, &host, found).await?;
                (CheckResult::Passed, resolver::REFRESH)
            }
            Err(note) => (result_of((AppHealth::Failing, note)).1, resolver::RETRY),
        };
        to.report(result, None).await.ok()?;
        Timer::after(pause).await;
    }
}

async fn publish(to: &Reporter, host: &Host, found: Vec<IpAddr>) -> Option<()> {
    let (app, host) = (to.app.clone(), host.clone());
    let update = move |node: &mut Node, now| {
        let Some(mut registration) = node.registration(&app) else {
            return Ok(());
        };
        let service = &mut registration.service;
        let address = choose(&host, &found, service.address, node.identity().addr.ip());
        let is_same_name = service.details.host.as_deref().and_then(Host::parse) == Some(host);
        match std::mem::replace(&mut service.address, address) != address && is_same_name {
            true => node.update_service(&app, &registration, now),
            false => Ok(()),
        }
    };
    to.handle.save_recent();
    to.handle.change_service(update).await.ok()
}

/// `None` stands for the member's address. Many hosts resolve their own name to a loopback address,
/// which is of no use to others.
fn choose(
    host: &Host,
    found: &[IpAddr],
    current: Option<IpAddr>,
    member: IpAddr,
) -> Option<IpAddr> {
    let is_usable = |ip: &IpAddr| {
        !ip.is_unspecified()
            && !ip.is_multicast()
            && ip.is_loopback() == matches!(host, Host::Loopback(_))
            && !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
    };
    let rank = |ip: &IpAddr| {
        (
            Some(*ip) != current,
            *ip != member,
            ip.is_ipv4() != member.is_ipv4(),
        )
    };
    found.iter().copied().filter(is_usable).min_by_key(rank)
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
            let chosen = choose(
                &Host::parse(host).unwrap(),
                &found,
                current.parse().ok(),
                [10, 0, 0, 2].into(),
            );
            assert_eq!(chosen, expected.parse().ok(), "{found:?}");
        }
    }
}
