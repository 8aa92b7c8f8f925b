//! Expands the abbreviations of `openapi.in.yaml`, which that file explains.
//!
//! The document is built from YAML values because their maps keep the order of the source. The
//! `preserve_order` feature of `serde_json` would also change the agent in a workspace build.

use std::collections::BTreeMap;

use muster_client::shapes::{ENDPOINT_EVENT_TYPES, EVENT_TYPES, SHARD_EVENT_TYPES, STATES};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_norway::{Mapping, Value};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Source {
    info: Value,
    servers: Value,
    #[serde(rename = "shared")]
    _anchors: IgnoredAny,
    paths: Mapping,
    default_errors: DefaultErrors,
    errors: BTreeMap<u16, BTreeMap<String, Value>>,
    schemas: BTreeMap<String, serde_json::Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DefaultErrors {
    always: Vec<String>,
    with_body: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Operation {
    operation_id: String,
    summary: String,
    description: Option<String>,
    #[serde(default)]
    query: Mapping,
    #[serde(default)]
    header: Mapping,
    request_body: Option<Mapping>,
    responses: BTreeMap<u16, Mapping>,
    #[serde(default)]
    errors: Vec<String>,
}

/// Builds a map with the keys in this order, and without the null values.
macro_rules! map {
    ($($key:literal: $value:expr),* $(,)?) => {
        [$((Value::from($key), yaml(&$value))),*]
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .collect::<Mapping>()
    };
}

fn yaml(value: &impl Serialize) -> Value {
    serde_norway::to_value(value).expect("the value can be serialized")
}

/// Returns the OpenAPI document.
pub(crate) fn document(
    source: Source,
    mut schemas: BTreeMap<String, serde_json::Value>,
) -> Mapping {
    let paths = source.paths.iter();
    let paths: Mapping = paths
        .map(|(path, item)| (path.clone(), source.path(path, item)))
        .collect();
    let errors = source.errors.values().flatten();
    let errors: BTreeMap<_, _> = errors
        .map(|(name, error)| (name, error_response(error)))
        .collect();
    schemas.extend(source.schemas);
    let schemas: BTreeMap<_, _> = schemas
        .iter()
        .map(|(name, schema)| (name, in_field_order(schema)))
        .collect();
    map! {
        "openapi": "3.1.1",
        "info": source.info,
        "servers": source.servers,
        "paths": paths,
        "components": map! { "responses": errors, "schemas": schemas },
    }
}

impl Source {
    fn path(&self, path: &Value, item: &Value) -> Value {
        let mut item = item.as_mapping().expect("a path has operations").clone();
        let in_path = item.shift_remove("path").unwrap_or_default();
        let in_path = in_path.as_mapping().cloned().unwrap_or_default();
        for (method, operation) in &mut item {
            let parsed = serde_norway::from_value(operation.clone())
                .unwrap_or_else(|error| panic!("openapi.in.yaml: {method:?} {path:?}: {error}"));
            *operation = self.operation(parsed, &in_path).into();
        }
        item.into()
    }

    fn operation(&self, operation: Operation, in_path: &Mapping) -> Mapping {
        let locations = [
            ("path", in_path),
            ("query", &operation.query),
            ("header", &operation.header),
        ];
        let mut parameters = Vec::new();
        for (location, named) in locations {
            parameters.extend(
                named
                    .iter()
                    .map(|(name, rest)| parameter(name, location, rest)),
            );
        }
        let mut errors = self.default_errors.always.clone();
        if operation.request_body.is_some() {
            errors.extend_from_slice(&self.default_errors.with_body);
        }
        let mut responses = BTreeMap::new();
        for name in errors.iter().chain(&operation.errors) {
            let found = self
                .errors
                .iter()
                .find(|(_, named)| named.contains_key(name));
            let (status, _) =
                found.unwrap_or_else(|| panic!("openapi.in.yaml: add {name} to `errors`"));
            responses.insert(
                *status,
                map! { "$ref": format!("#/components/responses/{name}") },
            );
        }
        for (status, response) in operation.responses {
            responses.insert(status, with_content(response));
        }
        map! {
            "operationId": operation.operation_id,
            "summary": operation.summary,
            "description": operation.description,
            "parameters": (!parameters.is_empty()).then_some(parameters),
            "requestBody": operation.request_body.map(with_content),
            "responses": responses,
        }
    }
}

fn parameter(name: &Value, location: &str, rest: &Value) -> Mapping {
    let mut parameter = map! { "name": name, "in": location };
    if location == "path" {
        parameter.extend(map! { "required": true });
    }
    if matches!(rest["schema"]["type"].as_str(), Some("array" | "object")) {
        parameter.extend(map! { "style": "form", "explode": true });
    }
    parameter.extend(rest.as_mapping().expect("a parameter is a map").clone());
    expand_constants(&mut parameter["schema"]);
    parameter
}

fn expand_constants(schema: &mut Value) {
    if let Some(items) = schema.get_mut("items") {
        expand_constants(items);
    }
    schema["enum"] = match schema["enum"].as_str() {
        Some("STATES") => yaml(&STATES),
        Some("ALL_EVENT_TYPES") => {
            yaml(&[&EVENT_TYPES[..], &SHARD_EVENT_TYPES, &ENDPOINT_EVENT_TYPES].concat())
        }
        Some(other) => panic!("openapi.in.yaml: add {other} to `expand_constants`"),
        None => return,
    };
}

/// Replaces `json`, `lines` or `text` in a request body or a response with `content`.
fn with_content(mut body: Mapping) -> Mapping {
    let content = if let Some(name) = body.shift_remove("json") {
        map! { "application/json": map! { "schema": reference(&name) } }
    } else if let Some(lines) = body.shift_remove("lines") {
        let schema = map! { "type": "string", "description": lines["description"] };
        let media = map! { "schema": schema, "x-line-schema": reference(&lines["each"]) };
        map! { "application/x-ndjson": media }
    } else if let Some(schema) = body.shift_remove("text") {
        let media = map! { "schema": schema };
        map! { "text/plain": media, "application/octet-stream": media }
    } else {
        return body;
    };
    body.extend(map! { "content": content });
    body
}

/// `error` is a description, or a response without `content`.
fn error_response(error: &Value) -> Mapping {
    let response = error.as_mapping().cloned();
    let mut response = response.unwrap_or_else(|| map! { "description": error });
    let media = map! { "schema": reference(&"Problem".into()) };
    response.extend(map! { "content": map! { "application/problem+json": media } });
    response
}

fn reference(name: &Value) -> Mapping {
    let name = name.as_str().expect("a type is given by its name");
    map! { "$ref": format!("#/components/schemas/{name}") }
}

/// Puts the required fields in the order of their declaration, before the optional ones.
fn in_field_order(schema: &serde_json::Value) -> Value {
    let mut ordered = yaml(schema);
    if let Some(properties) = schema["properties"].as_object()
        && let Some(required) = schema["required"].as_array()
    {
        let mut fields: Vec<_> = properties.iter().collect();
        let position = |name| required.iter().position(|field| *field == json!(name));
        fields.sort_by_key(|(name, _)| position(*name).unwrap_or(usize::MAX));
        let fields = fields
            .into_iter()
            .map(|(name, field)| (yaml(name), yaml(field)));
        ordered["properties"] = Value::Mapping(fields.collect());
    }
    ordered
}
