//! Records: what is kept of an event, and how they compare.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, SystemTime};

pub(crate) use muster_client::shapes::HistoryRecord as Record;

use crate::shapes::{self, Event};

/// Milliseconds since 1970.
pub(crate) type Millis = u64;

pub(crate) fn millis_of(time: SystemTime) -> Millis {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    u64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn format_time(time: Millis) -> String {
    shapes::rfc3339(SystemTime::UNIX_EPOCH + Duration::from_millis(time))
}

pub(super) fn parse_time(text: &str) -> Option<Millis> {
    humantime::parse_rfc3339(text).ok().map(millis_of)
}

/// Parses a user's date or time. It is in UTC unless it has an offset.
pub(crate) fn parse_timestamp(text: &str) -> Option<Millis> {
    let text = text.trim().trim_end_matches(" UTC");
    let in_utc = |_| jiff::tz::Offset::UTC.to_timestamp(text.parse()?);
    let time = text.parse::<jiff::Timestamp>().or_else(in_utc).ok()?;
    Some(time.as_millisecond().try_into().unwrap_or_default())
}

pub(crate) fn from_event(event: &Event) -> Record {
    let (details, mut record) = (event.details.clone(), Record::default());
    (record.time, record.kind) = (event.time.clone(), event.kind.clone());
    (record.member, record.zone) = (event.member.name.clone(), event.member.zone.clone());
    // A lease's event has the member's present instance, which need not be that of the holder.
    record.instance = details.token.is_none().then_some(event.member.instance);
    record.epoch = (event.kind == "coordinator-changed").then_some(event.epoch);
    (record.app, record.attachment) = (details.app, details.attachment);
    (record.lock, record.token) = (details.lock, details.token);
    (record.cause, record.silence) = (details.cause, details.silence);
    (record.status, record.signal) = (details.status, details.signal);
    record.health = details.health;
    record.note = details.note.filter(|note| !note.is_empty());
    record
}

/// Whether an app, a lock's holder or the work on a shard has failed.
pub(super) fn is_failure_of_work(record: &Record) -> bool {
    let (cause, note) = (record.cause.as_deref(), record.note.as_deref());
    match (&*record.kind, cause) {
        ("app-health", _) => {
            record.health.as_deref() == Some("failing")
                && !matches!(note, Some("starting" | "draining"))
        }
        ("app-down", Some("signalled")) => {
            !matches!(record.signal.as_deref(), Some("SIGTERM" | "SIGINT"))
        }
        // A shell and the JVM report those signals as 128 plus their number.
        ("app-down", Some("exited")) => !matches!(record.status, Some(0 | 130 | 143)),
        ("app-down", Some("lost")) | ("shard-failed", _) => true,
        ("lock-free", Some(cause)) => cause != "moved",
        _ => false,
    }
}

/// Records compete for space only until their class is down to its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Deaths, the coordinator, the quorum, and this agent's own runs.
    Decisions,
    /// Hints, joins and graceful leaves.
    Members,
    Apps,
    Leases,
}

pub(super) const CLASSES: usize = 4;

pub(super) fn class(record: &Record) -> Class {
    match record.kind.split('-').next() {
        Some("member") if record.kind == "member-dead" => Class::Decisions,
        Some("coordinator" | "quorum" | "self" | "agent") => Class::Decisions,
        Some("app") => Class::Apps,
        Some("lock" | "shard") => Class::Leases,
        _ => Class::Members,
    }
}

/// Which members are given a record when they ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Audience {
    /// It is about this agent alone.
    Nobody,
    /// Those that were not running at its time.
    Absent,
    /// All, because most members do not see such events, or see them only if they last.
    All,
}

pub(super) fn audience(record: &Record) -> Audience {
    match record.kind.split('-').next() {
        Some("self" | "agent") => Audience::Nobody,
        Some("lock" | "shard" | "coordinator" | "quorum") => Audience::All,
        _ => Audience::Absent,
    }
}

/// Equal for two agents' records of the same event. The flag says whether it identifies the event
/// without its time.
pub(super) fn identity(record: &Record) -> (u64, bool) {
    let Record { kind, member, .. } = record;
    if kind.starts_with("quorum-") {
        return (hash(kind), false);
    }
    let of_app = (&record.app, record.attachment, &record.health);
    let of_lease = (&record.lock, &record.group, record.token, &record.shards);
    let is_unique = record.token.is_some()
        || matches!(
            &**kind,
            "member-up" | "member-dead" | "member-left" | "coordinator-changed" | "app-down"
        );
    let who = (kind, member, record.instance, record.epoch);
    (hash((who, of_app, of_lease)), is_unique)
}

/// Equal for the records of one busy source, such as a lock or an app in a crash loop.
pub(super) fn source(record: &Record) -> u64 {
    let member = record.lock.is_none().then_some(&record.member);
    let what = (&record.lock, &record.group, &record.app);
    hash((&record.kind, member, what, is_failure_of_work(record)))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
