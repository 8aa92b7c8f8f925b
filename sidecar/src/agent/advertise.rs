//! Chooses the address that the agent advertises to other members.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use smol::LocalExecutor;

use super::sockets::canonical;
use crate::settings::Advertise;

/// The delay before the first retry. It doubles with each attempt.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The longest delay between attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Why the agent has no address to advertise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdvertiseError {
    /// The bind address is a wildcard, the host has no usable address, and there are no seeds.
    #[error(
        "cannot determine the address to advertise when bound to {0}: set it with --advertise, or \
         bind to a specific address with --bind"
    )]
    NoSeed(SocketAddr),
    /// The bind address is a wildcard, and there is no route to any seed.
    #[error(
        "cannot determine the address to advertise when bound to {bind}, because there is no route \
         to any seed ({}): set it with --advertise", .tried.join("; ")
    )]
    NoRoute {
        /// The bind address.
        bind: SocketAddr,
        /// The error for each seed.
        tried: Vec<String>,
    },
}

/// Returns the first of: `advertise`; `bound`, unless it is a wildcard; the source address of the
/// route to the first routable seed; the host address that `own` picks.
///
/// `resolve` looks up a seed, and `route` returns the source address for a destination. A route to
/// a seed is better evidence, and the seed's name may resolve soon, so failed seeds fall back to
/// `own` only once `waited` returns true.
pub(super) async fn choose(
    advertise: Option<Advertise>,
    bound: SocketAddr,
    seeds: &[String],
    resolve: impl AsyncFn(&str) -> io::Result<Vec<SocketAddr>>,
    route: impl Fn(SocketAddr) -> io::Result<IpAddr>,
    own: impl Fn(SocketAddr) -> Option<IpAddr>,
    waited: impl Fn() -> bool,
) -> Result<SocketAddr, AdvertiseError> {
    if let Some(Advertise { ip, port }) = advertise {
        return Ok(SocketAddr::new(ip, port.unwrap_or(bound.port())));
    }
    if !bound.ip().is_unspecified() {
        return Ok(canonical(bound));
    }
    if seeds.is_empty() {
        let error = AdvertiseError::NoSeed(bound);
        return own(bound)
            .map(|ip| fall_back_to(ip, bound, &error))
            .ok_or(error);
    }
    let routes = find_routes(bound, seeds, &resolve, &route).await;
    let mut loopback = None;
    let mut tried = Vec::new();
    for (seed, found) in seeds.iter().zip(routes) {
        match found {
            // A later seed may give an address that is not loopback.
            Ok(ip) if ip.is_loopback() => loopback = loopback.or(Some((seed, ip))),
            Ok(ip) => return Ok(SocketAddr::new(ip, bound.port())),
            Err(error) => tried.push(format!("{seed}: {error}")),
        }
    }
    if let Some((seed, ip)) = loopback {
        // A loopback seed with our port is this agent under its host name. Many hosts resolve that
        // name to 127.0.1.1, while other hosts know it by a different address.
        let is_self = seed.ends_with(&format!(":{}", bound.port()));
        let ip = own(bound).filter(|_| is_self).unwrap_or(ip);
        return Ok(SocketAddr::new(ip, bound.port()));
    }
    let error = AdvertiseError::NoRoute { bind: bound, tried };
    let own = own(bound).filter(|_| waited());
    own.map(|ip| fall_back_to(ip, bound, &error)).ok_or(error)
}

/// Falls back to a host address, with a warning: other members may be unable to reach it.
fn fall_back_to(ip: IpAddr, bound: SocketAddr, why: &AdvertiseError) -> SocketAddr {
    let addr = SocketAddr::new(ip, bound.port());
    tracing::warn!(%addr, %why, "address-of-host-taken");
    addr
}

/// Resolves all seeds concurrently, so that one slow lookup does not delay the others.
async fn find_routes<'a>(
    bound: SocketAddr,
    seeds: &'a [String],
    resolve: &impl AsyncFn(&str) -> io::Result<Vec<SocketAddr>>,
    route: &impl Fn(SocketAddr) -> io::Result<IpAddr>,
) -> Vec<io::Result<IpAddr>> {
    let executor = LocalExecutor::new();
    let look_up = |seed: &'a String| executor.spawn(find_route(bound, seed, resolve, route));
    let lookups: Vec<_> = seeds.iter().map(look_up).collect();
    let all = async {
        let mut found = Vec::new();
        for task in lookups {
            found.push(task.await);
        }
        found
    };
    executor.run(all).await
}

/// Picks the host address that other members can most likely reach: the first that is neither
/// loopback nor link-local, preferring IPv4.
pub(super) fn best_host_address(
    bound: SocketAddr,
    own: impl Iterator<Item = IpAddr>,
) -> Option<IpAddr> {
    let is_routable = |ip: &IpAddr| match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local() && !ip.is_unspecified(),
        IpAddr::V6(ip) => {
            let is_local = ip.is_loopback() || ip.is_unicast_link_local() || ip.is_unspecified();
            bound.is_ipv6() && !is_local
        }
    };
    // `min_by_key` returns the first of equal elements.
    own.filter(is_routable).min_by_key(IpAddr::is_ipv6)
}

/// Retries with exponential backoff until there is an address, because the network may still be
/// coming up. Logs the error whenever it changes.
pub(super) async fn retry(
    choose: impl AsyncFn() -> Result<SocketAddr, AdvertiseError>,
    sleep: impl AsyncFn(Duration),
) -> Result<SocketAddr, AdvertiseError> {
    let mut logged = None;
    let mut pause = FIRST_RETRY_DELAY;
    loop {
        let error = match choose().await {
            Err(error @ AdvertiseError::NoRoute { .. }) => error,
            result @ (Ok(_) | Err(AdvertiseError::NoSeed(_))) => return result,
        };
        if logged.as_ref() != Some(&error) {
            tracing::warn!(%error, "waiting-for-seed");
            logged = Some(error);
        }
        sleep(pause).await;
        pause = MAX_RETRY_DELAY.min(pause * 2);
    }
}

async fn find_route(
    bound: SocketAddr,
    seed: &str,
    resolve: &impl AsyncFn(&str) -> io::Result<Vec<SocketAddr>>,
    route: &impl Fn(SocketAddr) -> io::Result<IpAddr>,
) -> io::Result<IpAddr> {
    let mut outcome = Err(io::Error::other(
        "none of its addresses can be reached from the bind address",
    ));
    for to in resolve(seed).await?.into_iter().map(canonical) {
        // An IPv4 socket cannot reach IPv6 addresses.
        if to.is_ipv6() && bound.is_ipv4() || to.ip().is_unspecified() {
            continue;
        }
        match route(to) {
            Ok(ip) if ip.is_unspecified() => {}
            Ok(ip) if ip.is_loopback() => outcome = Ok(ip),
            Ok(ip) => return Ok(ip),
            Err(error) if outcome.is_err() => outcome = Err(error),
            Err(_) => {}
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use tracing::level_filters::LevelFilter;

    use super::*;
    use crate::log::tests::{without_time, written};
    use crate::settings::LogFormat;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    /// The choice on a host that has no usable address of its own.
    fn chosen(advertise: Option<&str>, bound: &str, seeds: &[&str]) -> Result<String, String> {
        chosen_with(advertise, bound, seeds, None)
    }

    /// The choice in a fake network: `db` and `v6` are other hosts, `me` is this host, and `gone`
    /// does not resolve. The lookup of `late` finishes only after that of `other` has started.
    fn chosen_with(
        advertise: Option<&str>,
        bound: &str,
        seeds: &[&str],
        own: Option<&str>,
    ) -> Result<String, String> {
        let advertise = advertise.map(|ip| Advertise {
            ip: ip.parse().expect("an IP"),
            port: None,
        });
        let looked_up = Cell::new(false);
        let resolve = async |seed: &str| match seed {
            "late:7946" => {
                for _ in 0..1000 {
                    if looked_up.get() {
                        return Err(io::Error::other("no answer"));
                    }
                    smol::future::yield_now().await;
                }
                panic!("nobody looks `other` up meanwhile")
            }
            "other:7946" => {
                looked_up.set(true);
                Ok(vec![addr("10.0.0.9:7946")])
            }
            "db:7946" => Ok(vec![addr("[2001:db8::9]:7946"), addr("10.0.0.9:7946")]),
            "v6:7946" => Ok(vec![addr("[2001:db8::9]:7946")]),
            "me:7946" | "me:7000" => Ok(vec![addr("127.0.1.1:7946")]),
            "far:7946" => Ok(vec![addr("203.0.113.1:7946")]),
            _ => Err(io::Error::other("no such name")),
        };
        let route = |to: SocketAddr| match to.ip().to_string().as_str() {
            "10.0.0.9" => Ok("10.0.0.5".parse().expect("an IP")),
            "2001:db8::9" => Ok("2001:db8::5".parse().expect("an IP")),
            "127.0.1.1" => Ok("127.0.0.1".parse().expect("an IP")),
            _ => Err(io::Error::other("no route")),
        };
        let seeds: Vec<String> = seeds.iter().map(ToString::to_string).collect();
        let own = |_| own.map(|ip| ip.parse().expect("an IP"));
        let choice = choose(advertise, addr(bound), &seeds, resolve, route, own, || true);
        smol::block_on(choice)
            .map(|addr| addr.to_string())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn address_is_chosen_in_order_of_preference() {
        for (advertise, bound, seeds, expected) in [
            (
                Some("192.0.2.7"),
                "0.0.0.0:7000",
                &["db:7946"][..],
                "192.0.2.7:7000",
            ),
            (Some("2001:db8::7"), "[::]:7000", &[], "[2001:db8::7]:7000"),
            (None, "127.0.0.1:7000", &["db:7946"], "127.0.0.1:7000"),
            (None, "[::1]:7000", &[], "[::1]:7000"),
            (None, "0.0.0.0:7000", &["db:7946"], "10.0.0.5:7000"),
            (None, "[::]:7000", &["db:7946"], "[2001:db8::5]:7000"),
            (
                None,
                "0.0.0.0:7000",
                &["gone:7946", "far:7946", "db:7946"],
                "10.0.0.5:7000",
            ),
            (
                None,
                "0.0.0.0:7000",
                &["me:7946", "db:7946"],
                "10.0.0.5:7000",
            ),
            (None, "0.0.0.0:7000", &["me:7946"], "127.0.0.1:7000"),
            (
                None,
                "0.0.0.0:7000",
                &["me:7946", "gone:7946"],
                "127.0.0.1:7000",
            ),
        ] {
            assert_eq!(
                chosen(advertise, bound, seeds).as_deref(),
                Ok(expected),
                "{bound} {seeds:?}"
            );
        }
    }

    #[test]
    fn seeds_are_resolved_concurrently() {
        let seeds = ["late:7946", "late:7946", "other:7946"];
        let found = chosen(None, "0.0.0.0:7000", &seeds);
        assert_eq!(found.as_deref(), Ok("10.0.0.5:7000"));
    }

    #[test]
    fn host_address_is_the_fallback_without_a_route_to_a_seed() {
        for (seeds, expected) in [
            (&["gone:7946"][..], "10.0.0.6:7000"),
            (&["gone:7946", "db:7946"], "10.0.0.5:7000"),
            (&["me:7946"], "127.0.0.1:7000"),
            (&["me:7000"], "10.0.0.6:7000"),
            (&["me:7000", "db:7946"], "10.0.0.5:7000"),
            (&[], "10.0.0.6:7000"),
        ] {
            let found = chosen_with(None, "0.0.0.0:7000", seeds, Some("10.0.0.6"));
            assert_eq!(found.as_deref(), Ok(expected), "{seeds:?}");
        }
        let all = [
            "127.0.0.1",
            "fe80::1",
            "2001:db8::6",
            "169.254.0.1",
            "10.0.0.6",
            "10.0.0.7",
        ];
        for (bound, own, expected) in [
            ("0.0.0.0:1", &all[..], Some("10.0.0.6")),
            ("[::]:1", &all, Some("10.0.0.6")),
            ("[::]:1", &all[..3], Some("2001:db8::6")),
            ("0.0.0.0:1", &all[..4], None),
        ] {
            let own = own.iter().map(|ip| ip.parse().expect("an IP"));
            let found = best_host_address(addr(bound), own).map(|ip| ip.to_string());
            assert_eq!(found.as_deref(), expected, "{bound}");
        }
    }

    #[test]
    fn error_names_the_flags_to_set() {
        assert_eq!(
            chosen(None, "0.0.0.0:7000", &[]).expect_err("no seed"),
            "cannot determine the address to advertise when bound to 0.0.0.0:7000: set it with \
             --advertise, or bind to a specific address with --bind"
        );
        assert_eq!(
            chosen(None, "0.0.0.0:7000", &["gone:7946", "far:7946", "v6:7946"]).expect_err("lost"),
            "cannot determine the address to advertise when bound to 0.0.0.0:7000, because there \
             is no route to any seed (gone:7946: no such name; far:7946: no route; v6:7946: none \
             of its addresses can be reached from the bind address): set it with --advertise"
        );
    }

    #[test]
    fn retries_back_off_and_log_each_error_once() {
        let bound = addr("0.0.0.0:7000");
        let unresolved = |seed: &str| AdvertiseError::NoRoute {
            bind: bound,
            tried: vec![format!("{seed}: no such name")],
        };
        let (asked, delays) = (Cell::new(0), RefCell::new(Vec::new()));
        let choose = async || {
            asked.set(asked.get() + 1);
            match asked.get() {
                1..=4 => Err(unresolved("db1:7946")),
                5..=7 => Err(unresolved("db2:7946")),
                _ => Ok(addr("10.0.0.5:7000")),
            }
        };
        let sleep = async |pause: Duration| delays.borrow_mut().push(pause.as_secs());
        let lines = written(LevelFilter::INFO, LogFormat::Text, || {
            let chosen = smol::block_on(retry(choose, sleep));
            assert_eq!(chosen, Ok(addr("10.0.0.5:7000")));
        });
        assert_eq!(*delays.borrow(), [1, 2, 4, 8, 16, 30, 30]);
        assert_eq!(lines.len(), 2, "{lines:?}");
        for (line, seed) in lines.iter().zip(["db1:7946", "db2:7946"]) {
            let line = without_time(line);
            assert!(line.starts_with("WARN waiting-for-seed error="), "{line}");
            assert!(line.contains(&format!("({seed}: no such name)")), "{line}");
        }
    }

    #[test]
    fn there_is_no_retry_without_seeds() {
        let error = AdvertiseError::NoSeed(addr("0.0.0.0:7000"));
        let choose = async || Err(error.clone());
        let sleep = async |_| panic!("there is nothing to wait for");
        assert_eq!(smol::block_on(retry(choose, sleep)), Err(error.clone()));
    }
}
