//! The host's addresses and its link, which may appear only after the agent has started.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use muster_swim::{Quorum, Verdict};
use smol::Timer;
use smol::channel::Sender;

use super::input::Input;
use super::sockets::{is_link_up, own_addresses, own_interfaces, route_to};
use super::{AgentError, Handle, advertise, blocking, system};
use crate::settings::{Advertise, Selector, Settings};

/// How long the agent waits for an address, and how long it must have worked with an automatic one
/// before that is final.
const PATIENCE: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Replaces an interface or a subnet in `bind` and `advertise` by its address.
pub(crate) async fn select_addresses(settings: &mut Settings) -> Result<(), AgentError> {
    if let Some(selector) = &settings.bind_selector {
        settings.bind.set_ip(wait_for("bind", selector).await?);
    }
    if let Some(selector) = &settings.advertise_selector {
        let (ip, port) = (wait_for("advertise", selector).await?, selector.port);
        settings.advertise = Some(Advertise { ip, port });
    }
    Ok(())
}

async fn wait_for(setting: &str, selector: &Selector) -> Result<IpAddr, AgentError> {
    let (began, mut is_logged) = (Instant::now(), false);
    loop {
        let own = own_interfaces();
        // A new IPv6 address is listed before it can be used.
        if let Some(ip) = selector
            .select(&own)
            .filter(|ip| std::net::UdpSocket::bind((*ip, 0)).is_ok())
        {
            return Ok(ip);
        }
        let listed: Vec<String> = own
            .iter()
            .map(|(name, ip)| format!("{ip} on {name}"))
            .collect();
        let problem = format!(
            "{setting} is {selector}, but this host has only {}; bring that network up, or correct \
             {setting}",
            listed.join(", ")
        );
        if began.elapsed() >= PATIENCE {
            return Err(system("find an address")(io::Error::other(problem)));
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(problem, "waiting-for-address");
        }
        Timer::after(POLL_INTERVAL).await;
    }
}

/// Reports the state of the link to the loop, until this member has a cluster.
pub(super) async fn watch_link(handle: Handle, inputs: Sender<Input>) {
    let ip = handle.read(|node| node.me().addr.ip());
    let mut was_up = true;
    while !ip.is_loopback() && handle.read(|node| node.mark().is_none()) {
        let is_up = is_link_up(ip);
        if is_up != std::mem::replace(&mut was_up, is_up) {
            // The loop may have ended.
            let _ = inputs.send(Input::Link(is_up)).await;
        }
        Timer::after(POLL_INTERVAL).await;
    }
}

/// Notifies the loop if the address was chosen automatically, does not work, and the route to the
/// seeds now uses one that the host did not have at the start.
pub(super) async fn watch(
    settings: Settings,
    at_start: Vec<IpAddr>,
    handle: Handle,
    inputs: Sender<Input>,
) {
    if settings.advertise.is_some()
        || !settings.bind.ip().is_unspecified()
        || settings.seeds.is_empty()
    {
        return;
    }
    let mut works_since = Instant::now();
    while works_since.elapsed() < PATIENCE {
        Timer::after(POLL_INTERVAL * 2).await;
        let (works, is_alone) = handle.read(|node| {
            let has_quorum = node.quorum(handle.clock().now()) == Quorum::Held;
            (
                has_quorum && node.me().verdict == Some(Verdict::Up),
                node.standings().nth(1).is_none(),
            )
        });
        if !works {
            works_since = Instant::now();
        }
        if works && !is_alone || own_addresses().iter().all(|ip| at_start.contains(ip)) {
            continue;
        }
        let resolve = async |seed: &str| blocking::resolve(seed).await;
        let choice = advertise::choose(
            None,
            settings.bind,
            &settings.seeds,
            resolve,
            route_to,
            |_| None,
            || false,
        );
        let own = handle.read(|node| node.me().addr.ip());
        let is_new = |addr: &SocketAddr| {
            addr.ip() != own && !at_start.contains(&addr.ip()) && !addr.ip().is_loopback()
        };
        if let Some(addr) = choice.await.ok().filter(is_new) {
            tracing::warn!(ip = %addr.ip(), "address-changed");
            let _ = inputs.send(Input::NewAddress).await;
            return;
        }
    }
}
