//! Reads a point in time in the forms of systemd.time(7).

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, Zoned};

use crate::history::{self, format_time};

const FORMS: &str = "give a time ago such as 2h or 3d, today, yesterday, a time of day such as 03:04, \
    or a date such as 2026-01-02, \"2026-01-02 03:04\" or \"2026-01-02 03:04:05 +0100\"";

/// Returns the time in RFC 3339.
pub(crate) fn time(text: &str) -> Result<String, &'static str> {
    parse(text, &Zoned::now()).map(format_time).ok_or(FORMS)
}

fn parse(text: &str, now: &Zoned) -> Option<history::Millis> {
    let text = text.trim();
    let found = relative(text, now.timestamp())
        .or_else(|| epoch(text))
        .or_else(|| calendar(text, now));
    let found = found.map(|time| time.as_millisecond().try_into().unwrap_or_default());
    found.or_else(|| history::parse_timestamp(text))
}

fn relative(text: &str, now: Timestamp) -> Option<Timestamp> {
    let ahead = text
        .strip_prefix('+')
        .or_else(|| text.strip_suffix(" left"));
    let span = ahead
        .unwrap_or(text)
        .trim_start_matches('-')
        .trim_end_matches(" ago")
        .trim();
    let is_seconds = span != text && span.bytes().all(|byte| byte.is_ascii_digit());
    let span = match span {
        "now" => "0s".to_owned(),
        _ if is_seconds => format!("{span}s"),
        _ => span.to_owned(),
    };
    let span = SignedDuration::try_from(humantime::parse_duration(&span).ok()?).ok()?;
    now.saturating_add(if ahead.is_some() { span } else { -span })
        .ok()
}

fn epoch(text: &str) -> Option<Timestamp> {
    let seconds = SignedDuration::try_from_secs_f64(text.strip_prefix('@')?.parse().ok()?).ok()?;
    Timestamp::from_duration(seconds).ok()
}

/// `[WEEKDAY] [DATE] [TIME] [ZONE]`, or a day such as `yesterday` with an optional zone.
fn calendar(text: &str, now: &Zoned) -> Option<Timestamp> {
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let is_named = words.len() > 1
        && words[0].len() >= 3
        && words[0].bytes().all(|byte| byte.is_ascii_alphabetic())
        && days_ahead(words[0]).is_none();
    let weekday = is_named.then(|| words.remove(0).to_ascii_lowercase());
    if let Some((time, offset)) = words.last().and_then(|last| split_offset(last)) {
        words.pop();
        words.extend([time, offset]);
    }
    let zone = words
        .last()
        .filter(|_| words.len() > 1)
        .and_then(|last| zone(last, now));
    words.truncate(words.len() - usize::from(zone.is_some()));
    let today = now
        .with_time_zone(zone.clone().unwrap_or(now.time_zone().clone()))
        .date();
    let (day, time) = match words[..] {
        [time] if time.contains(':') && !time.contains('T') => (None, Some(time)),
        [both] => both
            .split_once('T')
            .map_or((Some(both), None), |(day, time)| (Some(day), Some(time))),
        [day, time] => (Some(day), Some(time)),
        _ => return None,
    };
    let (date, has_date) = match (day.and_then(days_ahead), day) {
        (Some(days), _) => (today.checked_add(jiff::Span::new().days(days)).ok()?, false),
        (None, Some(day)) => (date(day)?, true),
        (None, None) => (today, false),
    };
    // The parser of times also accepts a date and an offset, and ignores them.
    let is_bare = |time: &str| time.bytes().all(|byte| b"0123456789:.,".contains(&byte));
    let time: Time = match time {
        Some(time) if !is_bare(time) => return None,
        Some(time) => format!("{}{time}", if time.find(':') == Some(1) { "0" } else { "" })
            .parse()
            .ok()?,
        None => Time::midnight(),
    };
    let name = date.strftime("%A").to_string().to_ascii_lowercase();
    let zone = zone.unwrap_or_else(|| {
        if has_date {
            TimeZone::UTC
        } else {
            now.time_zone().clone()
        }
    });
    let found = zone.to_timestamp(DateTime::from_parts(date, time)).ok();
    found.filter(|_| weekday.is_none_or(|weekday| name.starts_with(&weekday)))
}

/// Separates a time of day from an offset that follows it without a space.
fn split_offset(word: &str) -> Option<(&str, &str)> {
    let colon = word.find(':').filter(|_| !word.starts_with(['+', '-']))?;
    Some(word.split_at(colon + word[colon..].find(['+', '-', 'Z', 'z'])?))
}

fn days_ahead(word: &str) -> Option<i64> {
    let days = [("yesterday", -1), ("today", 0), ("tomorrow", 1)];
    days.into_iter()
        .find(|(name, _)| word.eq_ignore_ascii_case(name))
        .map(|(_, days)| days)
}

fn date(text: &str) -> Option<Date> {
    let format = if text.find('-') == Some(2) {
        "%y-%m-%d"
    } else {
        "%Y-%m-%d"
    };
    Date::strptime(format, text).ok()
}

/// An offset, a name of the database, or an abbreviation of the local zone such as `CEST`.
fn zone(word: &str, now: &Zoned) -> Option<TimeZone> {
    if word.starts_with(['+', '-']) {
        let midnight: Timestamp = format!("1970-01-01T00:00{word}").parse().ok()?;
        return Offset::from_seconds((-midnight.as_second()).try_into().ok()?)
            .ok()
            .map(TimeZone::fixed);
    }
    let seasons = [0, 183].map(|days| now.timestamp() + SignedDuration::from_hours(24 * days));
    let mut local = seasons
        .into_iter()
        .map(|at| now.time_zone().to_offset_info(at));
    let local = local.find(|of| of.abbreviation().eq_ignore_ascii_case(word));
    let utc = ["UTC", "Z"]
        .iter()
        .any(|name| word.eq_ignore_ascii_case(name))
        .then_some(TimeZone::UTC);
    utc.or(local.map(|of| TimeZone::fixed(of.offset())))
        .or_else(|| TimeZone::get(word).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_journalctl_are_read() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2026-01-02T12:00:00Z"
            .parse::<Timestamp>()
            .unwrap()
            .to_zoned(berlin);
        for (texts, expected) in [
            (&["now", "+0s"][..], "2026-01-02T12:00"),
            (
                &[
                    "1h",
                    "-1h",
                    "1h ago",
                    "-3600",
                    "60 min ago",
                    "12:00",
                    "@1767351600",
                    "2026-01-02T12+01",
                ],
                "2026-01-02T11:00",
            ),
            (&["+1h", "1h left"], "2026-01-02T13:00"),
            (&["today", "00:00", "0:00:00"], "2026-01-01T23:00"),
            (&["yesterday"], "2025-12-31T23:00"),
            (
                &["tomorrow UTC", "2026-01-03", "26-01-03"],
                "2026-01-03T00:00",
            ),
            (
                &["2026-01-02 03:04", "Fri 2026-01-02 03:04:00", "03:04 UTC"],
                "2026-01-02T03:04",
            ),
            (
                &[
                    "2026-01-02 04:04:00 +0100",
                    "2026-01-02 04:04 CET",
                    "2026-01-02 05:04 CEST",
                    "2026-01-02T04:04:00+01:00",
                    "2026-01-01T22:04:00.000-05:00",
                    "2026-01-02 04:04:00+01:00",
                    "2026-01-02t04:04+0100",
                    "2026-01-02T04:04+01:00[Europe/Berlin]",
                    "2026-01-02T03:04:00Z",
                    "Fri 2026-01-02 04:04+01",
                    "05:04+02:00",
                    "03:04Z",
                ],
                "2026-01-02T03:04",
            ),
        ] {
            for text in texts {
                let found = parse(text, &now).map(format_time);
                assert_eq!(found, Some(format!("{expected}:00.000Z")), "{text}");
            }
        }
        for text in [
            "",
            "tuesday",
            "Mon 2026-01-02",
            "25:00",
            "2026-01-02 03:04 Nowhere",
            "2026-01-02 03:04+01:00 UTC+2",
            "03:04+01:00 UTC",
            "@x",
            "12",
        ] {
            assert_eq!(parse(text, &now), None, "{text}");
        }
    }
}
