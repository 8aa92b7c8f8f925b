//! An interface or a subnet in place of an address, so that one file serves many hosts.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use super::{DEFAULT_PORT, Settings, values};

/// The longest name of an interface on Linux.
const NAME_BYTES: usize = 15;

/// Selects one of the host's addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selector {
    by: By,
    pub(crate) port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum By {
    Interface(String),
    Subnet(IpNet),
}

impl Settings {
    pub(super) fn take_bind(&mut self, text: &str) -> bool {
        self.bind_selector = Selector::parse(text);
        let pending = self
            .bind_selector
            .as_ref()
            .map(|of| (Ipv4Addr::UNSPECIFIED, of.port.unwrap_or(DEFAULT_PORT)).into());
        values::bind(text)
            .or(pending)
            .map(|bind| self.bind = bind)
            .is_some()
    }

    pub(super) fn take_advertise(&mut self, text: &str) -> bool {
        self.advertise_selector = Selector::parse(text).filter(|of| of.port != Some(0));
        self.advertise = values::advertise(text);
        self.advertise.is_some() || self.advertise_selector.is_some()
    }

    pub(super) fn shown_bind(&self) -> String {
        self.bind_selector
            .as_ref()
            .map_or_else(|| self.bind.to_string(), Selector::to_string)
    }
}

impl Selector {
    /// Parses `eth1`, `10.0.0.0/24` or `fd00::/64`, each with an optional `:PORT`.
    pub(super) fn parse(text: &str) -> Option<Selector> {
        let (name, port) = match text
            .rsplit_once(':')
            .filter(|(_, last)| !last.contains('/'))
        {
            Some((name, port)) => (name, Some(port.parse().ok()?)),
            None => (text, None),
        };
        let by = match name.replace(['[', ']'], "").parse() {
            Ok(subnet) => By::Subnet(subnet),
            Err(_) => By::Interface(is_interface(name).then_some(name)?.to_owned()),
        };
        Some(Selector { by, port })
    }

    /// The first matching address that other hosts can use, preferably of IPv4.
    pub(crate) fn select(&self, own: &[(String, IpAddr)]) -> Option<IpAddr> {
        let matching = own.iter().filter(|(interface, ip)| match (&self.by, ip) {
            (_, IpAddr::V6(ip)) if ip.is_unicast_link_local() => false,
            (By::Interface(_), IpAddr::V4(ip)) if ip.is_link_local() => false,
            (By::Interface(name), _) => name == interface,
            (By::Subnet(subnet), _) => subnet.contains(ip),
        });
        matching.map(|(_, ip)| *ip).min_by_key(IpAddr::is_ipv6)
    }
}

/// A host name or a mistyped address must be an error, not an interface to wait for. A dot occurs
/// only before the number of a VLAN.
fn is_interface(name: &str) -> bool {
    let mut parts = name.split('.');
    let device = parts.next().unwrap_or_default();
    name.len() <= NAME_BYTES
        && name != "localhost"
        && device.starts_with(|first: char| first.is_ascii_alphabetic())
        && device
            .chars()
            .all(|of| of.is_ascii_alphanumeric() || "-_".contains(of))
        && parts.all(|vlan| vlan.parse::<u16>().is_ok())
}

impl fmt::Display for Selector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.by {
            By::Interface(name) => write!(formatter, "{name}")?,
            By::Subnet(subnet) => write!(formatter, "{subnet}")?,
        }
        self.port
            .map_or(Ok(()), |port| write!(formatter, ":{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interface_or_a_subnet_selects_a_usable_address() {
        let own = [
            ("eth0", "10.0.2.15"),
            ("eth1", "fd00::3"),
            ("eth1", "10.0.0.3"),
            ("eth2.7", "fe80::1"),
            ("eth2.7", "169.254.0.1"),
        ];
        let own = own.map(|(name, ip)| (name.to_owned(), ip.parse().unwrap()));
        for (text, ip, port) in [
            ("eth1", Some("10.0.0.3"), None),
            ("eth0:7000", Some("10.0.2.15"), Some(7000)),
            ("10.0.0.9/24:7000", Some("10.0.0.3"), Some(7000)),
            ("fd00::/64", Some("fd00::3"), None),
            ("[fd00::/64]:7000", Some("fd00::3"), Some(7000)),
            ("eth2.7", None, None),
            ("192.168.0.0/16", None, None),
        ] {
            let selector = Selector::parse(text).expect(text);
            assert_eq!(
                (selector.select(&own), selector.port),
                (ip.map(|ip| ip.parse().unwrap()), port),
                "{text}"
            );
            assert_eq!(Selector::parse(&selector.to_string()), Some(selector));
        }
    }

    #[test]
    fn host_names_and_mistyped_addresses_are_no_interfaces() {
        for text in [
            "",
            "localhost:7946",
            "db1.example",
            "10.0.0",
            "10.0.0.0/33",
            "fe80::1",
            "eth0:x",
            ":7946",
        ] {
            assert_eq!(Selector::parse(text), None, "{text}");
        }
    }
}
