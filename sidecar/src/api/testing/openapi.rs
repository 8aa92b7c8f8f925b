//! Validates responses against the OpenAPI description.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use jsonschema::Validator;
use serde_json::{Value, json};

use super::reply::Reply;

/// The description, changed to forbid undeclared fields. Clients must accept new fields, but the
/// server must not send any that are undocumented.
pub(crate) static DESCRIPTION: LazyLock<Value> = LazyLock::new(|| {
    let text = include_str!("../openapi.json");
    let mut description: Value = serde_json::from_str(text).expect("the description is JSON");
    for schema in description["components"]["schemas"]
        .as_object_mut()
        .expect("schemas")
        .values_mut()
    {
        if schema.get("properties").is_some() {
            schema["additionalProperties"] = json!(false);
        }
    }
    description
});

thread_local! {
    /// Operations and statuses that this thread's tests have seen.
    static SEEN: RefCell<BTreeSet<(String, String, u16)>> = const { RefCell::new(BTreeSet::new()) };

    /// By schema. Building one holds up the server, which runs on the same thread.
    static VALIDATORS: RefCell<BTreeMap<String, Validator>> = RefCell::default();
}

/// The method, path and status of each response that was validated on this thread.
pub(crate) fn seen() -> BTreeSet<(String, String, u16)> {
    SEEN.with_borrow(Clone::clone)
}

pub(crate) fn paths() -> impl Iterator<Item = (&'static str, &'static Value)> {
    let paths = DESCRIPTION["paths"].as_object().expect("paths");
    paths.iter().map(|(path, item)| (path.as_str(), item))
}

/// Panics unless the response's status, content type and body match the description.
pub(crate) fn check_response(method: &str, target: &str, reply: &Reply) {
    let path = target.split('?').next().unwrap_or_default();
    let Some((pattern, item)) = paths().find(|(pattern, _)| fits(pattern, path)) else {
        assert_eq!(reply.status, 404, "{path} is not described");
        return check_body(
            &DESCRIPTION["components"]["responses"]["NoSuchRoute"],
            method,
            reply,
        );
    };
    let verb = match method {
        "HEAD" => "get".to_owned(),
        other => other.to_ascii_lowercase(),
    };
    let operation = item.get(&verb);
    if operation.is_none() {
        assert_eq!(reply.status, 405, "{method} {pattern} is not described");
        return check_body(
            &DESCRIPTION["components"]["responses"]["MethodNotAllowed"],
            method,
            reply,
        );
    }
    let status = reply.status.to_string();
    let response = operation.and_then(|operation| operation["responses"].get(&status));
    let response = response
        .unwrap_or_else(|| panic!("{method} {pattern} has no status {status} in the description"));
    check_body(resolve(response), method, reply);
    SEEN.with_borrow_mut(|seen| {
        seen.insert((method.to_owned(), pattern.to_owned(), reply.status));
    });
}

/// Panics unless this is valid event data.
pub(crate) fn check_data(data: &Value) {
    check(&json!({"$ref": "#/components/schemas/StreamData"}), data);
}

/// Panics unless the value matches the named schema.
pub(crate) fn check_schema(name: &str, value: &Value) {
    let reference = format!("#/components/schemas/{name}");
    check(&json!({ "$ref": reference }), value);
}

fn check_body(response: &Value, method: &str, reply: &Reply) {
    for (name, header) in response["headers"].as_object().into_iter().flatten() {
        let value = reply.header(&name.to_ascii_lowercase());
        let is_needed = header["required"] == true;
        assert!(
            !value.is_empty() || !is_needed,
            "{name} is missing: {reply:?}"
        );
        if !value.is_empty() {
            check(&header["schema"], &json!(value));
        }
    }
    let Some(content) = response.get("content") else {
        assert!(
            reply.body.is_empty() && reply.header("content-type").is_empty(),
            "{reply:?}"
        );
        return;
    };
    let described = content.get(reply.header("content-type"));
    let described = described.unwrap_or_else(|| panic!("not a described type: {reply:?}"));
    let media_type = reply.header("content-type");
    // JSON lines cannot be validated as one document.
    if media_type.ends_with("json") && media_type != "application/x-ndjson" && method != "HEAD" {
        check(&described["schema"], &reply.json());
    }
}

fn validator(schema: &Value) -> Validator {
    let mut root = DESCRIPTION.clone();
    root["allOf"] = json!([schema]);
    jsonschema::options()
        .with_draft(jsonschema::Draft::Draft202012)
        .should_validate_formats(true)
        .build(&root)
        .expect("the description is a schema")
}

fn check(schema: &Value, value: &Value) {
    let errors: Vec<String> = VALIDATORS.with_borrow_mut(|known| {
        let validator = known
            .entry(schema.to_string())
            .or_insert_with(|| validator(schema));
        validator
            .iter_errors(value)
            .map(|error| format!("{error} at {}", error.instance_path()))
            .collect()
    });
    assert!(
        errors.is_empty(),
        "does not match sidecar/src/api/openapi.json: {errors:#?} in {value:#}"
    );
}

fn resolve(value: &'static Value) -> &'static Value {
    match value["$ref"].as_str() {
        Some(reference) => {
            let pointer = reference.trim_start_matches('#');
            DESCRIPTION
                .pointer(pointer)
                .expect("references lead somewhere")
        }
        None => value,
    }
}

fn fits(pattern: &str, path: &str) -> bool {
    let (mut wanted, mut given) = (pattern.split('/'), path.split('/'));
    wanted
        .by_ref()
        .zip(given.by_ref())
        .all(|(wanted, given)| wanted == given || (wanted.starts_with('{') && !given.is_empty()))
        && pattern.matches('/').count() == path.matches('/').count()
}
