//! Generates the agent's OpenAPI description from the types in `shapes` and from
//! `openapi.in.yaml`, and checks that the committed file is up to date.

mod counters;
mod routes;
mod schemas;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

fn api_file(name: &str) -> PathBuf {
    let api = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sidecar/src/api");
    api.join(name)
}

fn generate() -> String {
    let source = fs::read_to_string(api_file("openapi.in.yaml")).expect("the source is readable");
    let source = serde_norway::from_str(&source).expect("openapi.in.yaml is valid");
    let document = routes::document(source, schemas::all());
    serde_json::to_string_pretty(&document).expect("all keys are strings") + "\n"
}

/// Returns every value in the generated document, with its JSON pointer.
fn all_values() -> Vec<(String, Value)> {
    let document: Value = serde_json::from_str(&generate()).expect("the description is JSON");
    let mut pending = vec![(String::new(), document)];
    let mut found = Vec::new();
    while let Some((pointer, value)) = pending.pop() {
        for (key, child) in value.as_object().into_iter().flatten() {
            let key = key.replace('/', "~1");
            pending.push((format!("{pointer}/{key}"), child.clone()));
        }
        for (index, child) in value.as_array().into_iter().flatten().enumerate() {
            pending.push((format!("{pointer}/{index}"), child.clone()));
        }
        found.push((pointer, value));
    }
    found
}

#[test]
fn the_description_is_up_to_date() {
    let (path, generated) = (api_file("openapi.json"), generate());
    if std::env::var_os("MUSTER_BLESS").is_some() {
        fs::write(&path, &generated).expect("openapi.json is writable");
    }
    assert!(
        fs::read_to_string(&path).is_ok_and(|committed| committed == generated),
        "sidecar/src/api/openapi.json is out of date: run this test with MUSTER_BLESS=1 and review the diff"
    );
}

/// Client generators use a 32-bit type for an integer without a format.
#[test]
fn integers_that_may_exceed_32_bits_are_int64() {
    let mut wide = Vec::new();
    for (pointer, schema) in all_values() {
        let is_integer = schema["type"] == "integer" || schema["type"][0] == "integer";
        let maximum = schema["maximum"].as_i64();
        if is_integer && maximum.is_none_or(|maximum| i32::try_from(maximum).is_err()) {
            assert_eq!(schema["format"], "int64", "{pointer}");
            wide.push(pointer);
        }
    }
    for field in ["Member/properties/instance", "Lock/properties/token"] {
        let pointer = format!("/components/schemas/{field}");
        assert!(wide.contains(&pointer), "{pointer} was not checked");
    }
}

#[test]
fn every_reference_resolves() {
    let values = all_values();
    for (pointer, value) in &values {
        if let Some(reference) = value["$ref"].as_str() {
            assert!(
                values.iter().any(|(target, _)| reference[1..] == *target),
                "{pointer} refers to {reference}: add the type to `all` in schemas.rs"
            );
        }
    }
}

#[test]
fn descriptions_have_no_rustdoc_links() {
    for (pointer, value) in all_values() {
        assert!(
            !value["description"]
                .as_str()
                .is_some_and(|text| text.contains("[`")),
            "{pointer}: move the link to the second paragraph of the doc comment"
        );
    }
}
