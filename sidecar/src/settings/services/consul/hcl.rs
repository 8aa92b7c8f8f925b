//! Parses HCL with `hcl_edit`.

use hcl_edit::Span;
use hcl_edit::expr::{Expression, ObjectKey};
use serde_json::Value;

use super::hcl1::Rewritten;
use super::tree::{Content, Invalid, Node};

pub(super) fn parse(text: &str) -> Result<Node, Invalid> {
    let root = Rewritten::new(text).and_then(|file| {
        let root = hcl_edit::parser::parse_expr(&file.text).map_err(|error| {
            Invalid(
                file.origin(error.location().offset()),
                error.message().to_owned(),
            )
        })?;
        node(&file, &root)
    });
    root.map_err(|Invalid(at, why)| Invalid(at, format!("invalid HCL: {why}")))
}

fn node(file: &Rewritten, expression: &Expression) -> Result<Node, Invalid> {
    let at = offset(file, expression);
    let content = if let Some(object) = expression.as_object() {
        let entries = object
            .iter()
            .map(|(key, value)| entry(file, key, value.expr()));
        Content::Object(entries.collect::<Result<_, _>>()?)
    } else if let Some(list) = expression.as_array() {
        let elements = list.iter().map(|element| node(file, element));
        Content::List(elements.collect::<Result<_, _>>()?)
    } else {
        let invalid = || Invalid(at, "expected a comma after this value".to_owned());
        Content::Scalar(scalar(expression).ok_or_else(invalid)?)
    };
    Ok(Node { at, content })
}

/// Each label of a block is the key of another object.
fn entry(file: &Rewritten, key: &ObjectKey, value: &Expression) -> Result<(String, Node), Invalid> {
    let at = offset(file, key);
    let names = key.as_expr().and_then(Expression::as_array);
    let names: Vec<_> = names
        .into_iter()
        .flatten()
        .filter_map(Expression::as_str)
        .collect();
    let Some((name, labels)) = names.split_first() else {
        return Err(Invalid(at, "expected a key".to_owned()));
    };
    let mut content = node(file, value)?.content;
    for label in labels.iter().rev() {
        content = Content::Object(vec![((*label).to_owned(), Node { at, content })]);
    }
    Ok(((*name).to_owned(), Node { at, content }))
}

fn scalar(expression: &Expression) -> Option<Value> {
    if let Some(heredoc) = expression.as_heredoc_template() {
        let parts = heredoc
            .template
            .iter()
            .map(|part| Some(part.as_literal()?.as_str()));
        return parts.collect::<Option<String>>().map(Value::from);
    }
    let number = || expression.as_number()?.as_u64().map(Value::from);
    let flag = || expression.as_bool().map(Value::from);
    expression
        .as_str()
        .map(Value::from)
        .or_else(number)
        .or_else(flag)
}

fn offset(file: &Rewritten, item: &impl Span) -> usize {
    file.origin(item.span().map_or(0, |span| span.start))
}
