//! Records: what is kept of an event, and how they compare.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, SystemTime};

pub(crate) use muster_client::shapes::HistoryRecord as Record;

use crate::shapes::{self, Event};

/// Milliseconds since 1970.
pub(crate) type Millis = u64;

/// The last time that RFC 3339 can express.
const LATEST: Millis = 253_402_300_799_999;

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

pub(crate) fn from_event(event: &Event) -> Record {
    let (details, mut record) = (event.details.clone(), Record::default());
    (record.time, record.kind) = (event.time.clone(), event.kind.clone());
    (record.member, record.zone) = (event.member.name.clone(), event.member.zone.clone());
    // A lease's event has the member's present instance, which need not be that of the holder.
    record.instance = details.token.is_none().then_some(event.member.instance);
    record.epoch = (event.kind == "coordinator-changed").then_some(event.epoch);
    record.incarnation = record.instance.and(Some(event.member.incarnation));
    (record.app, record.attachment) = (details.app, details.attachment);
    (record.lock, record.token) = (details.lock, details.token);
    (record.cause, record.silence) = (details.cause, details.silence);
    (record.status, record.signal) = (details.status, details.signal);
    record.health = details.health;
    record.note = details.note.filter(|note| !note.is_empty());
    record
}

/// Chooses what describes a failure from the results of its probes, oldest first. Only a member
/// whose link was closed reports a refusal, and all others take the same answer for a host that is
/// cut off. So one refusal shows that the host was up.
pub(crate) fn prevailing_silence<T: AsRef<str>>(all: impl Iterator<Item = T>) -> Option<T> {
    all.max_by_key(|silence| silence.as_ref() == "refused")
}

/// The types of the records with which the coordinator opens a condition.
pub(crate) const CONDITIONS: [&str; 4] = [
    "service-down",
    "lock-vacant",
    "shards-unowned",
    "shards-failing",
];

/// The types of the records of what an operator has done to a lock.
pub(super) const ACTIONS: [&str; 4] = ["lock-paused", "lock-resumed", "lock-moved", "lock-revoked"];

/// How long an app may take to pass its first check.
pub(crate) const START: Millis = 120_000;

/// Whether a process that has ended like this was not merely stopped.
pub(crate) fn is_crash(status: Option<u8>, signal: Option<&str>) -> bool {
    // A shell and the JVM report those signals as 128 plus their number.
    !matches!(
        (status, signal),
        (Some(0 | 130 | 143), _) | (_, Some("SIGTERM" | "SIGINT"))
    )
}

/// Whether an app, a lock's holder or the work on a shard has failed.
pub(crate) fn is_failure_of_work(record: &Record) -> bool {
    match (&*record.kind, record.cause.as_deref()) {
        ("app-health", cause) => is_failing(record) && cause != Some("starting"),
        ("app-down", Some("signalled" | "exited")) => {
            is_crash(record.status, record.signal.as_deref())
        }
        ("app-down", Some("lost"))
        | ("shard-failed" | "shard-lost" | "lock-failed" | "lock-lost", _) => true,
        ("run-exited", _) => record.status != Some(0),
        ("lock-free", Some(cause)) => cause != "moved",
        _ => false,
    }
}

/// Whether the note of a failing app says that it is not meant to serve. The loss of a lock has a
/// record of its own.
pub(crate) fn is_standby_note(note: &str) -> bool {
    matches!(note, "draining" | "its lock is not held")
}

/// Whether an app is failing, other than by standing by or without a result yet.
pub(super) fn is_failing(record: &Record) -> bool {
    record.health.as_deref() == Some("failing")
        && (record.note.as_deref()).is_none_or(|note| note != "starting" && !is_standby_note(note))
}

/// Whether an app works.
pub(super) fn is_serving(record: &Record) -> bool {
    matches!(record.health.as_deref(), Some("passing" | "warning"))
}

pub(super) fn is_condition(record: &Record) -> bool {
    CONDITIONS.contains(&&*record.kind)
}

/// Whether it is about an operator's action or a cron job, other than the job's failure.
pub(super) fn is_action_or_run(record: &Record) -> bool {
    ACTIONS.contains(&&*record.kind) || is_of_run(record) && !is_failure_of_work(record)
}

pub(super) fn is_of_run(record: &Record) -> bool {
    record.kind.starts_with("run-")
}

/// Whether a drained or ineligible candidate has left a cron job to the others.
pub(super) fn is_passed_over(record: &Record) -> bool {
    record.kind == "run-missed" && record.cause.as_deref() == Some("passed-over")
}

/// Whether an app has ended only because its member has.
pub(super) fn ends_with_member(record: &Record) -> bool {
    let cause = record.cause.as_deref();
    record.kind == "app-down" && cause.is_some_and(|cause| cause.starts_with("member-"))
}

/// Whether its maker may be the only one that knows it, and therefore sends it to the voters.
pub(super) fn is_reported(record: &Record) -> bool {
    is_condition(record)
        || record.kind == "app-down" && record.by.is_some()
        || matches!(&*record.kind, "member-left" | "member-dead" | "run-missed")
            && record.id.is_some()
        || matches!(
            &*record.kind,
            "lock-failed"
                | "lock-lost"
                | "shard-failed"
                | "shard-lost"
                | "agent-crashed"
                | "member-retired"
                | "resolved"
        )
}

/// The service, lock or group that a condition is about.
pub(crate) fn subject_of_condition(record: &Record) -> &str {
    let names = [&record.service, &record.lock, &record.group];
    names
        .into_iter()
        .find_map(Option::as_deref)
        .unwrap_or_default()
}

/// Records compete for space only until their class is down to its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Deaths, the coordinator, the quorum, and this agent's own runs.
    Decisions,
    /// The other troubles of members, apps and leases, each with the records of its end.
    Members,
    Apps,
    Leases,
    /// Changes in which nothing went wrong.
    Routine,
}

pub(super) const CLASSES: usize = 5;

/// The class of a record that is not routine.
pub(super) fn class(record: &Record) -> Class {
    match record.kind.split('-').next() {
        Some("member") if record.kind == "member-dead" => Class::Decisions,
        Some("coordinator" | "quorum" | "self" | "agent" | "clock") => Class::Decisions,
        Some("app" | "service") => Class::Apps,
        Some("resolved") if record.instance.is_some() => Class::Decisions,
        Some("resolved") if record.service.is_some() => Class::Apps,
        Some("lock" | "run" | "shard" | "shards" | "resolved") => Class::Leases,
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
        _ if is_reported(record) => Audience::All,
        Some("self" | "agent" | "clock") => Audience::Nobody,
        Some("lock" | "run" | "shard" | "coordinator" | "quorum") => Audience::All,
        _ => Audience::Absent,
    }
}

/// Equal for two agents' records of the same event. The flag says whether it identifies the event
/// without its time.
pub(super) fn identity(record: &Record) -> (u64, bool) {
    let Record { kind, member, .. } = record;
    if let Some(id) = record.id {
        return (hash((kind, id)), true);
    }
    if kind.starts_with("quorum-") {
        return (hash((kind, member)), false);
    }
    let of_app = (&record.app, record.attachment, &record.health);
    let of_lease = (&record.lock, &record.group, record.token, &record.shards);
    let is_unique = record.token.is_some()
        || matches!(
            &**kind,
            "member-up" | "member-dead" | "member-left" | "coordinator-changed" | "app-down"
        );
    let who = (
        kind,
        member,
        record.instance,
        record.epoch,
        is_agreed(record),
        // What an isolated member has believed must not displace what the others saw.
        record.by.as_ref().filter(|_| kind != "app-down"),
    );
    let identity = hash((who, of_app, of_lease));
    // The app may have crashed before, which only its own agent knows.
    match ends_with_member(record) {
        true => (hash(identity), is_unique),
        false => (identity, is_unique),
    }
}

/// Equal for two agents' records of the same event, whatever their clocks say.
pub(super) fn version(record: &Record) -> Option<u64> {
    let (identity, is_unique) = identity(record);
    match is_unique {
        true => Some(identity),
        false => Some(hash((identity, record.incarnation?))),
    }
}

/// Whether the voters have agreed that a member is unreachable.
pub(super) fn is_agreed(record: &Record) -> bool {
    record.cause.as_deref() == Some("verdict")
}

/// Equal for the records of one busy source, such as a lock or an app in a crash loop.
pub(super) fn source(record: &Record) -> u64 {
    let is_of_cluster = record.lock.is_some() || is_condition(record) || record.kind == "resolved";
    let member = (!is_of_cluster).then_some(&record.member);
    let name = if is_of_cluster {
        &record.service
    } else {
        &record.app
    };
    let what = (&record.lock, &record.group, name);
    hash((&record.kind, member, what, is_failure_of_work(record)))
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Moves the times in a record's line. In a user's text, the quotes around a key would be escaped.
pub(super) fn shifted(line: &str, by: i64) -> String {
    // This one is about the time before the clock was read.
    let keeps_since = ["agent-started", "agent-crashed", "clock-set"]
        .iter()
        .any(|kind| line.contains(&format!("\"type\":\"{kind}\"")));
    let keys = [
        "time",
        "at",
        "asked_at",
        if keeps_since { "" } else { "since" },
    ];
    let mut parts: Vec<String> = line.split("\":\"").map(str::to_owned).collect();
    for at in 1..parts.len() {
        let key = parts[at - 1]
            .rsplit('"')
            .next()
            .filter(|key| !key.is_empty());
        if key.is_some_and(|key| keys.contains(&key))
            && let Some((time, rest)) = parts[at].split_once('"')
            && let Some(time) = parse_time(time)
        {
            parts[at] = format!(
                "{}\"{rest}",
                format_time(time.saturating_add_signed(by).min(LATEST))
            );
        }
    }
    parts.join("\":\"")
}
