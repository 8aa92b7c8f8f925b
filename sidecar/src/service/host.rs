//! The host of an endpoint or of a check.

use std::fmt;
use std::net::IpAddr;

/// The longest name in DNS.
const NAME_BYTES: usize = 253;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    Ip(IpAddr),
    /// `localhost` or a name below it, which RFC 6761 reserves for the loopback addresses.
    Loopback(String),
    /// A name for the system's resolver.
    Name(String),
}

impl Host {
    pub(crate) fn parse(text: &str) -> Option<Host> {
        let bare = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = bare.unwrap_or(text).parse::<IpAddr>() {
            return Some(Host::Ip(address.to_canonical()));
        }
        let name = text.to_ascii_lowercase();
        let labels: Vec<&str> = name.strip_suffix('.').unwrap_or(&name).split('.').collect();
        let is_valid = name.len() <= NAME_BYTES && labels.iter().all(|of| super::is_dns_label(of));
        match labels[..] {
            _ if !is_valid => None,
            [.., "localhost"] => Some(Host::Loopback(name)),
            // This is a mistyped address. The name of a container can have only digits.
            [_, .., last] if last.bytes().all(|byte| byte.is_ascii_digit()) => None,
            _ => Some(Host::Name(name)),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(IpAddr::V4(address)) => write!(f, "{address}"),
            Host::Ip(IpAddr::V6(address)) => write!(f, "[{address}]"),
            Host::Loopback(name) | Host::Name(name) => f.write_str(name),
        }
    }
}
