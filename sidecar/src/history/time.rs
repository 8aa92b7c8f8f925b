//! The times of records.

use std::time::{Duration, SystemTime};

use crate::shapes;

/// Milliseconds since 1970.
pub(crate) type Millis = u64;

/// The last time that RFC 3339 can express.
pub(super) const LATEST: Millis = 253_402_300_799_999;

pub(crate) fn millis_of(time: SystemTime) -> Millis {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    u64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn format_time(time: Millis) -> String {
    shapes::rfc3339(SystemTime::UNIX_EPOCH + Duration::from_millis(time))
}

pub(crate) fn parse_time(text: &str) -> Option<Millis> {
    humantime::parse_rfc3339(text).ok().map(millis_of)
}

/// Parses a user's date or time. It is in UTC unless it has an offset.
pub(crate) fn parse_timestamp(text: &str) -> Option<Millis> {
    let text = text.trim().trim_end_matches(" UTC");
    let in_utc = |_| jiff::tz::Offset::UTC.to_timestamp(text.parse()?);
    let time = text.parse::<jiff::Timestamp>().or_else(in_utc).ok()?;
    Some(time.as_millisecond().try_into().unwrap_or_default())
}
