//! Finds the definitions in a file, and gives them the form that they have in Consul's API.

use std::collections::BTreeMap;

use super::tree::{Content, Entries, Invalid, Node};
use crate::settings::values::nearest;

const KEYS: [&str; 4] = ["service", "services", "check", "checks"];

/// Keys that belong to a definition, and are not settings of Consul's agent.
const INNER_KEYS: [&str; 10] = [
    "name", "id", "port", "address", "tags", "meta", "http", "tcp", "ttl", "args",
];

#[derive(Default)]
pub(super) struct Definitions {
    pub(super) services: Vec<Node>,
    pub(super) checks: Vec<Node>,
    /// The other keys, which configure Consul's agent.
    pub(super) settings: Entries,
}

impl Definitions {
    pub(super) fn find(root: Node) -> Result<Definitions, Invalid> {
        let Content::Object(entries) = root.content else {
            let why = r#"expected an object, such as {"service": {...}} or {"services": [...]}"#;
            return Err(Invalid(root.at, why.to_owned()));
        };
        let mut found = Definitions::default();
        for (key, node) in entries {
            match key.to_ascii_lowercase().as_str() {
                "service" | "services" => found.services.extend(each(vec![node])?),
                "check" | "checks" => found.checks.extend(each(vec![node])?),
                other => match mistake(other) {
                    Some(why) => return Err(Invalid(node.at, format!("the key {key:?} {why}"))),
                    None => found.settings.push((key, node)),
                },
            }
        }
        Ok(found)
    }
}

/// Explains a key at the top level that cannot be ignored, because a service would be lost.
fn mistake(key: &str) -> Option<String> {
    if INNER_KEYS.contains(&key) {
        return Some(r#"is outside a definition; move it into "service" or "check""#.to_owned());
    }
    let meant = nearest(key, KEYS.into_iter(), '_')?;
    Some(format!("is unknown, did you mean {meant:?}?"))
}

/// The definitions in these values, each of which is one definition or a list.
fn each(values: Vec<Node>) -> Result<Vec<Node>, Invalid> {
    let definitions = values.into_iter().flat_map(Node::into_elements);
    definitions.map(|node| normalize(node, true)).collect()
}

/// Combines repeated keys, and unwraps `[{...}]`, which is how HCL's tools write a block as JSON.
fn normalize(Node { at, content }: Node, is_definition: bool) -> Result<Node, Invalid> {
    let content = match content {
        Content::Object(entries) => Content::Object(combine(entries, is_definition)?),
        Content::List(mut list) if list.len() == 1 && is_object(&list[0]) => {
            normalize(list.remove(0), is_definition)?.content
        }
        Content::List(_) | Content::Scalar(_) => content,
    };
    Ok(Node { at, content })
}

fn combine(entries: Entries, is_definition: bool) -> Result<Entries, Invalid> {
    let (mut by_key, mut checks, mut single) = (BTreeMap::new(), Vec::new(), Vec::new());
    for (key, node) in entries {
        match key.to_ascii_lowercase().as_str() {
            "checks" if is_definition => checks.push(node),
            "check" if is_definition => single.push(node),
            _ => {
                let node = match by_key.remove(&key) {
                    Some(first) => merge(&key, first, node)?,
                    None => node,
                };
                by_key.insert(key, node);
            }
        }
    }
    let entries = by_key
        .into_iter()
        .map(|(key, node)| Ok((key, normalize(node, false)?)));
    let mut entries = entries.collect::<Result<Entries, _>>()?;
    let (mut checks, mut single) = (each(checks)?, each(single)?);
    if checks.is_empty() && single.len() == 1 {
        entries.push(("check".to_owned(), single.remove(0)));
    }
    // Consul numbers the checks of a file in this order.
    checks.append(&mut single);
    if let Some(at) = checks.first().map(|first| first.at) {
        let content = Content::List(checks);
        entries.push(("checks".to_owned(), Node { at, content }));
    }
    Ok(entries)
}

fn merge(key: &str, mut first: Node, second: Node) -> Result<Node, Invalid> {
    match (&mut first.content, second.content) {
        (Content::Object(entries), Content::Object(more)) => entries.extend(more),
        _ => {
            return Err(Invalid(
                second.at,
                format!("the key {key:?} is repeated; remove one"),
            ));
        }
    }
    Ok(first)
}

fn is_object(node: &Node) -> bool {
    matches!(node.content, Content::Object(_))
}
