//! Records as JSON, and the changes to a stored one.

use std::fmt;
use std::sync::Arc;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::kinds::Kind;
use super::time::{LATEST, format_time, parse_time};

/// A record as JSON. It is kept as it was written, so the fields of later releases are not lost.
pub(crate) type Line = Arc<str>;

/// The fields of a line that can change, and all others uninterpreted.
#[derive(Serialize, Deserialize)]
struct Editable {
    /// It comes first, because the file's reader finds the start of a record by it.
    time: String,
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(flatten)]
    others: Fields,
    #[serde(skip_serializing_if = "Option::is_none")]
    evidence: Option<Evidence>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repeats: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Evidence {
    at: String,
    testimonies: Vec<Testimony>,
    #[serde(flatten)]
    others: Fields,
}

#[derive(Serialize, Deserialize)]
struct Testimony {
    at: String,
    #[serde(flatten)]
    others: Fields,
}

/// The fields of an object, in their order.
struct Fields(Vec<(String, Value)>);

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Fields, D::Error> {
        from.deserialize_map(Fields(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Fields;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Fields, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

pub(super) fn to_line(record: &impl Serialize) -> Line {
    let line = serde_json::to_string(record).expect("a record has only text as keys");
    line.into()
}

/// Moves the times in a line. `None` if it is not a record.
pub(super) fn shifted(line: &str, by: i64) -> Option<Line> {
    let mut record: Editable = serde_json::from_str(line).ok()?;
    let mut times = vec![&mut record.time];
    // Their `since` is about the time before the clock was read.
    if !matches!(
        record.kind,
        Kind::AgentStarted | Kind::AgentCrashed | Kind::ClockSet
    ) {
        times.extend(&mut record.since);
    }
    if let Some(evidence) = &mut record.evidence {
        times.push(&mut evidence.at);
        times.extend(evidence.testimonies.iter_mut().map(|of| &mut of.at));
    }
    for text in times {
        if let Some(time) = parse_time(text) {
            *text = format_time(time.saturating_add_signed(by).min(LATEST));
        }
    }
    Some(to_line(&record))
}

/// Counts a dropped record among the repeats of the next one.
pub(super) fn folded(dropped: &str, kept: &str) -> Option<Line> {
    let dropped: Editable = serde_json::from_str(dropped).ok()?;
    let mut kept: Editable = serde_json::from_str(kept).ok()?;
    let repeats = [dropped.repeats, kept.repeats].into_iter().flatten();
    kept.repeats = Some(repeats.fold(1, u64::saturating_add));
    kept.since = dropped.since.or(Some(dropped.time));
    Some(to_line(&kept))
}
