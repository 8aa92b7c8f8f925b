//! Parsers of flag values that several commands share.

use std::time::Duration;

use humantime::{format_duration, parse_duration};

pub(crate) fn duration_within(
    text: &str,
    (min, max): (Duration, Duration),
) -> Result<Duration, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    let range = || format!("{} to {}", format_duration(min), format_duration(max));
    let valid = Some(duration).filter(|duration| (min..=max).contains(duration));
    valid.ok_or_else(|| format!("the valid range is {}", range()))
}
