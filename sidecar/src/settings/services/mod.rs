//! Reads services from `[[service]]` tables, and from the files in `service_dir`.

mod consul;
mod directory;
mod fields;

use std::collections::BTreeMap;
use std::path::Path;

use muster_swim::limits;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::document::Document;
use super::problem::{Place, Problem};
use super::{table, values};
use crate::service::{FIELDS, Origin, ServiceSpec};

pub(crate) use directory::ServiceFiles;

/// A service, and where it is defined.
pub(super) type Defined = (ServiceSpec, Place);

/// Reads the value of the key `service`: one table, or an array of them.
pub(super) fn from_value(
    document: &Document<'_>,
    value: &Spanned<DeValue<'_>>,
    default_name: Option<&str>,
    problems: &mut Vec<Problem>,
) -> Vec<Defined> {
    let items = value
        .get_ref()
        .as_array()
        .map_or(std::slice::from_ref(value), |items| items);
    let read = |item: &Spanned<DeValue<'_>>| {
        let place = document.place(item.span().start);
        let Some(table) = item.get_ref().as_table() else {
            let text = "a service must be a table: write [[service]], and below it name and port";
            problems.push(other(place, text));
            return None;
        };
        from_table(document, (table, place), default_name, problems)
    };
    items.iter().filter_map(read).collect()
}

/// Checks the services of all files together.
fn check(services: &[Defined], problems: &mut Vec<Problem>) {
    let (mut places, mut bytes) = (BTreeMap::new(), 0);
    for (count, (spec, place)) in (1..).zip(services) {
        bytes += spec.service.size();
        let text = if let Some(first) = places.insert(&spec.app, place) {
            format!(
                "the name {:?} is already used at {first}; for a second endpoint of one service, \
                 choose another name and set service = {:?}, or in Consul's format, another id",
                spec.app, spec.service.name
            )
        } else if count > limits::MEMBER_APPS {
            muster_swim::AppError::TooMany.to_string()
        } else if bytes > limits::SERVICES_BYTES {
            muster_swim::ServiceError::MemberTooLarge(bytes).to_string()
        } else {
            continue;
        };
        return problems.push(other(place.clone(), text));
    }
}

/// A file has the keys of one service, or `[[service]]` tables.
fn from_file(path: &Path, text: &str, stem: &str, problems: &mut Vec<Problem>) -> Vec<Defined> {
    let before = problems.len();
    let (document, table) = Document::parse(path, text, problems);
    let table = table.get_ref();
    match table.get("service") {
        // A file that is commented out defines nothing.
        _ if problems.len() > before || table.is_empty() => Vec::new(),
        Some(tables) if table.len() == 1 && tables.get_ref().as_str().is_none() => {
            from_value(&document, tables, Some(stem), problems)
        }
        Some(_) | None => Vec::from_iter(from_table(
            &document,
            (table, document.place(0)),
            Some(stem),
            problems,
        )),
    }
}

fn from_table(
    document: &Document<'_>,
    (table, place): (&DeTable<'_>, Place),
    default_name: Option<&str>,
    problems: &mut Vec<Problem>,
) -> Option<Defined> {
    let before = problems.len();
    let known = || FIELDS.into_iter().chain(["name"]);
    for (key, _) in table
        .iter()
        .filter(|(key, _)| !known().any(|known| known == key.get_ref()))
    {
        let (place, key) = (document.place(key.span().start), key.get_ref().to_string());
        problems.push(match table::find(&key) {
            Some(_) => other(
                place,
                format!(
                    "the setting {key} is inside a service; move it above the first [[service]]"
                ),
            ),
            None => Problem::Unknown {
                place,
                what: "key",
                nearest: values::nearest(&key, known(), '_').map(str::to_owned),
                key,
            },
        });
    }
    // Only a file of the service directory gives a default name.
    let fields = fields::read(document, table, default_name.is_none(), problems);
    if problems.len() > before {
        return None;
    }
    let name = fields.get("name").map_or(default_name, Value::as_str);
    let (place, text) = match name.map(|name| ServiceSpec::parse(name, &fields, Origin::File)) {
        Some(Ok(Some(spec))) => return Some((spec, place)),
        Some(Ok(None)) => (
            place,
            "this service needs a port, such as port = 8080".to_owned(),
        ),
        Some(Err(error)) => (
            offset_of(table, &error.field).map_or(place, |at| document.place(at)),
            error.text,
        ),
        None => (
            place,
            "this service needs a name, such as name = \"web\"".to_owned(),
        ),
    };
    problems.push(other(place, text));
    None
}

/// Where a field such as `check.interval` is, or else the table that should have it.
fn offset_of(table: &DeTable<'_>, field: &str) -> Option<usize> {
    let (key, rest) = field.split_once('.').unwrap_or((field, ""));
    let value = table.get(key)?;
    let inner = value
        .get_ref()
        .as_table()
        .and_then(|table| offset_of(table, rest));
    Some(inner.unwrap_or(value.span().start))
}

fn other(place: Place, text: impl Into<String>) -> Problem {
    Problem::Other {
        place,
        text: text.into(),
    }
}
