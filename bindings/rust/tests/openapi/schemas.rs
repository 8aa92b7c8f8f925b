//! The schemas of the Rust types.

use std::collections::BTreeMap;

use muster_client::shapes;
use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Map, Value, json};

use crate::counters::Stats;

/// Returns the schemas of these types and of the types that they contain.
macro_rules! schemas {
    ($settings:expr, [$($body:ty),* $(,)?]) => {{
        let mut generator = $settings.into_generator();
        $(generator.subschema_for::<$body>();)*
        generator.take_definitions(true)
    }};
}

/// Returns the schemas of all request and response bodies, by name.
pub(crate) fn all() -> BTreeMap<String, Value> {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(RecursiveTransform(adapt));
    let requests = schemas!(
        settings.clone().for_deserialize(),
        [
            shapes::Registration,
            shapes::Ended,
            shapes::Health,
            shapes::Join,
            shapes::TagChanges,
            shapes::Recover,
            shapes::ShardTokens,
            shapes::Failure,
            shapes::FailedShards,
            shapes::MissedRun,
            shapes::AnswerLine
        ]
    );
    let responses = schemas!(
        settings.for_serialize(),
        [
            shapes::Apps, shapes::CallSummary, shapes::Called, shapes::Coordinator, shapes::Event,
            shapes::Evidence, shapes::Keys, shapes::LeftLedgers, shapes::Locks, shapes::Members,
            shapes::Offered, shapes::Probe, shapes::Problem, shapes::Reloaded, shapes::Removed,
            shapes::Reset, shapes::Rings, shapes::Services, shapes::Status<Stats>,
            shapes::WrittenLedger, shapes::AttachedLine, shapes::LockLine, shapes::ShardEvent,
            shapes::ShardGroups, shapes::ShardLine, shapes::ShardTable, shapes::Rtt,
            shapes::History, shapes::OpenProblems, shapes::Downgrade, shapes::TagList,
            shapes::LockWaiters, shapes::Failover, shapes::RunDecision,
            shapes::Lock, shapes::AnswerReceipt, shapes::EndpointEvent,
        ]
    );
    requests.into_iter().chain(responses).collect()
}

/// Adapts a derived schema to readers who do not use Rust.
fn adapt(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    // Serde's defaults let a client read the responses of older agents. They are not API defaults.
    schema.remove("default");
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = description(text);
    }
    // OpenAPI has no unsigned formats. A `u32` also needs 64 bits, and narrower types need none.
    match schema.get("format").and_then(Value::as_str) {
        Some("uint64" | "uint32" | "uint") => schema["format"] = json!("int64"),
        Some("uint16" | "uint8" | "int32") => drop(schema.remove("format")),
        _ => {}
    }
    let required = schema.get("required").and_then(Value::as_array).cloned();
    let required = required.unwrap_or_default();
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        for (name, property) in properties {
            if let Value::Object(property) = property
                && !required.contains(&json!(name))
            {
                forbid_null(property);
            }
        }
    }
}

/// Returns the first paragraph of a doc comment as one line. The rest is only for Rust programmers.
fn description(doc: &str) -> String {
    let paragraph = doc.split("\n\n").next().unwrap_or_default();
    let line = paragraph.replace('\n', " ");
    line.replace(". `None`", ". Null").replace("`None`", "null")
}

/// An optional field without a value is omitted, and never null.
fn forbid_null(property: &mut Map<String, Value>) {
    if let Some(Value::Array(types)) = property.get("type") {
        property["type"] = types[0].clone();
    }
    if let Some(Value::Array(options)) = property.get("anyOf")
        && let [Value::Object(some), none] = &options.clone()[..]
        && none["type"] == "null"
    {
        property.remove("anyOf");
        property.extend(some.clone());
    }
}
