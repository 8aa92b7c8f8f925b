//! Parses and formats the values of settings.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use muster_swim::{Plaintext, Tags, limits};
use tracing::level_filters::LevelFilter;

use super::{Advertise, DEFAULT_PORT, PATH_BYTES};

use crate::access::AccountKind;
use crate::service::is_dns_label;

/// The maximum length of a host name (RFC 1035, section 2.3.4).
const HOST_BYTES: usize = 255;

/// Parses a listen address. An IPv4-mapped address becomes plain IPv4.
pub(super) fn bind(text: &str) -> Option<SocketAddr> {
    let (ip, port) = address(text)?;
    Some(SocketAddr::new(
        ip.to_canonical(),
        port.unwrap_or(DEFAULT_PORT),
    ))
}

/// Parses the address to advertise.
pub(super) fn advertise(text: &str) -> Option<Advertise> {
    let (ip, port) = address(text)?;
    let ip = ip.to_canonical();
    // A link-local address needs a zone, whose name differs on each host.
    let needs_zone = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let usable = !ip.is_unspecified() && !needs_zone && port != Some(0);
    usable.then_some(Advertise { ip, port })
}

/// Parses the address of a listener.
pub(super) fn listener(text: &str, default_port: u16) -> Option<SocketAddr> {
    let (ip, port) = address(text)?;
    Some(SocketAddr::new(
        ip.to_canonical(),
        port.unwrap_or(default_port),
    ))
}

/// Parses a DNS zone that leaves room for the names in it. Dots at its ends are ignored.
pub(super) fn domain(text: &str) -> Option<String> {
    let domain = text.trim_matches('.').to_ascii_lowercase();
    (domain.len() <= 128 && domain.split('.').all(is_dns_label)).then_some(domain)
}

/// Parses a time to live, in which a bare number means seconds.
pub(super) fn ttl(text: &str) -> Option<Duration> {
    let seconds = text.parse().map(Duration::from_secs);
    let ttl = seconds.or_else(|_| humantime::parse_duration(text)).ok()?;
    (ttl.subsec_nanos() == 0 && ttl.as_secs() <= 3600).then_some(ttl)
}

/// Parses a host name as it appears in a `Host` header.
pub(super) fn host(text: &str) -> Option<String> {
    let fits = (1..=HOST_BYTES).contains(&text.len());
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    (fits && text.chars().all(is_name)).then(|| text.to_ascii_lowercase())
}

/// A subnet in CIDR notation. An address stands for itself alone.
pub(super) fn subnet(text: &str) -> Option<String> {
    let single = || Some(text.parse::<IpAddr>().ok()?.to_canonical().into());
    Some(
        text.parse::<ipnet::IpNet>()
            .ok()
            .or_else(single)?
            .trunc()
            .to_string(),
    )
}

/// Parses `IP:PORT`, `[IP]:PORT`, `[IP]` or `IP`.
fn address(text: &str) -> Option<(IpAddr, Option<u16>)> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some((address.ip(), Some(address.port())));
    }
    let bare = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .unwrap_or(text);
    Some((bare.parse().ok()?, None))
}

/// Parses `host` or `host:port`, and adds the default port if needed. IPv6 addresses need brackets.
pub(crate) fn seed(text: &str) -> Option<String> {
    // If the text ends with a bracket, its last colon belongs to the IPv6 address.
    let split = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
    let (host, seed) = match split {
        Some((host, port)) => {
            let is_port = port.parse().is_ok_and(|port: u16| port != 0);
            (host, is_port.then(|| text.to_owned())?)
        }
        // A bare number is a port without a host, but a resolver would treat it as an address.
        None if text.bytes().all(|byte| byte.is_ascii_digit()) => return None,
        None => (text, format!("{text}:{DEFAULT_PORT}")),
    };
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    let is_host = !host.is_empty()
        && (is_bracketed || !host.contains(':'))
        && !host
            .chars()
            .any(|c| c.is_whitespace() || c.is_control() || c == '=');
    (is_host && seed.len() <= limits::SEED_BYTES).then_some(seed)
}

/// Returns `tags` with the tag `key=value` added.
pub(super) fn with_tag(tags: &Tags, text: &str) -> Option<Tags> {
    let (key, value) = text.split_once('=')?;
    tags.with(key, value).ok()
}

/// Parses a path that fits into a socket address.
pub(super) fn socket(text: &str) -> Option<PathBuf> {
    let fits = (1..=PATH_BYTES).contains(&text.len()) && !text.contains('\0');
    fits.then(|| text.into())
}

/// Parses a path, which need not exist.
pub(super) fn directory(text: &str) -> Option<PathBuf> {
    (!text.is_empty() && !text.contains('\0')).then(|| text.into())
}

/// The maximum of `key_grace`.
const MAX_KEY_GRACE: Duration = Duration::from_secs(30 * 24 * 3600);

/// Parses how long a removed key is still accepted.
pub(crate) fn key_grace(text: &str) -> Option<Duration> {
    let grace = humantime::parse_duration(text).ok()?;
    (grace <= MAX_KEY_GRACE).then_some(grace)
}

pub(super) fn restart_grace(text: &str) -> Option<Duration> {
    let grace = humantime::parse_duration(text).ok()?;
    (grace <= muster_swim::limits::RESTART_GRACE).then_some(grace)
}

/// Parses a number of bytes, with an optional unit such as `KiB`, `Mi` or `MB`. All units are
/// binary.
pub(super) fn history_size(text: &str) -> Option<usize> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match &*text[number.len()..].to_ascii_lowercase() {
        "" | "b" => 1,
        "k" | "kb" | "ki" | "kib" => 1 << 10,
        "m" | "mb" | "mi" | "mib" => 1 << 20,
        _ => return None,
    };
    let bytes = number.trim().parse::<usize>().ok()?.checked_mul(unit)?;
    ((64 << 10)..=(64 << 20)).contains(&bytes).then_some(bytes)
}

/// Formats a number of bytes in the largest unit that gives an integer.
pub(super) fn human_size(bytes: usize) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("{}MiB", bytes >> 20),
        10.. => format!("{}KiB", bytes >> 10),
        _ => bytes.to_string(),
    }
}

pub(super) fn history_age(text: &str) -> Option<Duration> {
    let age = humantime::parse_duration(text).ok()?;
    (60..=3650 * 86_400).contains(&age.as_secs()).then_some(age)
}

/// Whether `text` is a secret key and not a path: 32 bytes in hexadecimal, or in base64 with or
/// without padding. A key is also recognized after `./` or a directory, where a user has mistaken
/// it for a file name.
pub(crate) fn is_secret(text: &str) -> bool {
    let mut text = text;
    while let Some(rest) = text.strip_prefix("./") {
        text = rest;
    }
    // A real file name may be as long as a key, but is unlikely to end with `=`.
    let mut in_folders = text.match_indices('/');
    is_key(text) || text.ends_with('=') && in_folders.any(|(at, _)| is_key(&text[at + 1..]))
}

fn is_key(text: &str) -> bool {
    let is_hex = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let digits = text.strip_suffix('=').unwrap_or(text);
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(&byte);
    let fits = digits.len() == 43 && digits.bytes().all(is_base64);
    // A path can also be 43 base64 characters, so without padding require more evidence.
    let kinds = [
        u8::is_ascii_uppercase,
        u8::is_ascii_lowercase,
        u8::is_ascii_digit,
    ];
    let is_mixed = kinds
        .iter()
        .all(|kind| digits.bytes().any(|byte| kind(&byte)));
    is_hex || fits && (text.ends_with('=') || is_mixed && !text.starts_with('/'))
}

pub(super) fn plaintext(text: &str) -> Option<Plaintext> {
    match text {
        "refuse" => Some(Plaintext::Refuse),
        "accept" => Some(Plaintext::Accept),
        "send" => Some(Plaintext::Send),
        _ => None,
    }
}

pub(super) fn plaintext_name(plaintext: Plaintext) -> &'static str {
    match plaintext {
        Plaintext::Refuse => "refuse",
        Plaintext::Accept => "accept",
        Plaintext::Send => "send",
    }
}

/// Parses the number of voters. `muster_swim` represents `auto` as 0.
pub(super) fn voters(text: &str) -> Option<usize> {
    match text {
        "auto" => Some(0),
        number => number
            .parse()
            .ok()
            .filter(|count| matches!(count, 1 | 3 | 5 | 7)),
    }
}

/// Parses octal permission bits, with an optional `0o`.
pub(super) fn mode(text: &str) -> Option<u32> {
    let digits = text.strip_prefix("0o").unwrap_or(text);
    let mode = u32::from_str_radix(digits, 8).ok()?;
    (digits.starts_with(|c: char| c.is_ascii_digit()) && mode <= 0o777).then_some(mode)
}

/// Accepts an existing user, by name or id.
pub(super) fn user(text: &str) -> Option<String> {
    (!text.is_empty() && AccountKind::User.check(text).is_ok()).then(|| text.to_owned())
}

/// Accepts an existing group, by name or id.
pub(super) fn group(text: &str) -> Option<String> {
    (!text.is_empty() && AccountKind::Group.check(text).is_ok()).then(|| text.to_owned())
}

pub(super) fn count(text: &str, range: RangeInclusive<usize>) -> Option<usize> {
    text.parse().ok().filter(|count| range.contains(count))
}

/// Parses a level by name. The numbers that `tracing` also accepts are rejected as redundant.
pub(super) fn log_level(text: &str) -> Option<LevelFilter> {
    let is_word = !text.is_empty() && text.chars().all(char::is_alphabetic);
    text.parse().ok().filter(|_| is_word)
}

/// The word that is most similar to `given`, if any is close. `separator` is the separator that the
/// words use, which replaces `-` and `_` in `given`.
pub(crate) fn nearest<'a>(
    given: &str,
    words: impl Iterator<Item = &'a str>,
    separator: char,
) -> Option<&'a str> {
    let given = given
        .replace(['-', '_'], &separator.to_string())
        .to_lowercase();
    let distance = |word: &str| strsim::damerau_levenshtein(&given, word);
    let (distance, word) = words.map(|word| (distance(word), word)).min()?;
    (distance <= 1.max(word.len() / 3)).then_some(word)
}

/// Reformats the durations in a range from `muster_swim` for display: `100ms to 1m`.
pub(crate) fn tidy_range(range: &str) -> String {
    let tidy = |word: &str| match humantime::parse_duration(word) {
        Ok(duration) if word.ends_with('s') => human(duration),
        Ok(_) | Err(_) => word.to_owned(),
    };
    range.split(' ').map(tidy).collect::<Vec<_>>().join(" ")
}

/// Formats a duration in the largest unit that gives an integer.
pub(crate) fn human(duration: Duration) -> String {
    const UNITS: [(&str, u128); 6] = [
        ("days", 86_400_000_000_000),
        ("h", 3_600_000_000_000),
        ("m", 60_000_000_000),
        ("s", 1_000_000_000),
        ("ms", 1_000_000),
        ("us", 1_000),
    ];
    let nanos = duration.as_nanos();
    let unit = UNITS
        .into_iter()
        .find(|(_, size)| nanos > 0 && nanos.is_multiple_of(*size));
    let usual = if nanos == 0 { "s" } else { "ns" };
    let (unit, size) = unit.unwrap_or((usual, 1));
    format!("{}{unit}", nanos / size)
}
