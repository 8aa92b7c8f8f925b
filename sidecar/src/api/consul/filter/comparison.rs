//! One comparison of a filter: its types, and its result for a document.

use serde_json::Value;

use super::selectors::{Shape, Step};

/// An operator, with its value as text.
pub(super) enum Operator {
    Equals(String),
    Contains(String),
    IsEmpty,
}

#[derive(Clone, Debug)]
pub(in crate::api::consul) struct Comparison {
    steps: Vec<Step>,
    test: Test,
    /// Applies to each element of a list, so `a != b` can differ from `not a == b`.
    is_negated: bool,
}

/// An operator, for the type of its selector.
#[derive(Clone, Debug)]
enum Test {
    Text(String),
    Number(i64),
    Flag(bool),
    Substring(String),
    Element(String),
    Key(String),
    Empty,
}

impl Comparison {
    pub(super) fn new(
        document: Shape,
        selector: &[String],
        operator: Operator,
        is_negated: bool,
    ) -> Result<Comparison, String> {
        let (steps, shape) = document.resolve(selector)?;
        let test = Test::new(shape, operator)
            .ok_or_else(|| format!("{} {}", selector.join("."), shape.usage()))?;
        Ok(Comparison {
            steps,
            test,
            is_negated,
        })
    }

    pub(super) fn holds(&self, document: &Value) -> bool {
        self.holds_at(document, &self.steps)
    }

    fn holds_at(&self, value: &Value, steps: &[Step]) -> bool {
        match steps {
            [] => self.test.passes(value) != self.is_negated,
            [Step::Field(name), rest @ ..] => self.holds_at(&value[*name], rest),
            [Step::AnyElement, rest @ ..] => elements(value).any(|one| self.holds_at(one, rest)),
            [Step::Key(key), rest @ ..] => match value.get(key) {
                Some(value) => self.holds_at(value, rest),
                // A missing key is empty, but equals nothing, not even the empty string.
                None => matches!(self.test, Test::Empty) != self.is_negated,
            },
        }
    }
}

impl Test {
    /// `None` if the operator or its value does not fit the type.
    fn new(shape: Shape, operator: Operator) -> Option<Test> {
        Some(match (operator, shape) {
            (Operator::Equals(value), Shape::Text) => Test::Text(value),
            (Operator::Equals(value), Shape::Number) => Test::Number(value.parse().ok()?),
            (Operator::Equals(value), Shape::Flag) => match value.to_ascii_lowercase().as_str() {
                "true" | "t" | "1" => Test::Flag(true),
                "false" | "f" | "0" => Test::Flag(false),
                _ => return None,
            },
            (Operator::Contains(value), Shape::Text) => Test::Substring(value),
            (Operator::Contains(value), Shape::Texts) => Test::Element(value),
            (Operator::Contains(value), Shape::Map(_)) => Test::Key(value),
            (Operator::IsEmpty, Shape::Text | Shape::Texts | Shape::Map(_) | Shape::Records(_)) => {
                Test::Empty
            }
            _ => return None,
        })
    }

    /// A field that the document omits counts as empty, 0 or false.
    fn passes(&self, value: &Value) -> bool {
        let text = value.as_str().unwrap_or_default();
        match self {
            Test::Text(wanted) => text == wanted,
            Test::Number(wanted) => value.as_i64().unwrap_or_default() == *wanted,
            Test::Flag(wanted) => value.as_bool().unwrap_or_default() == *wanted,
            Test::Substring(part) => text.contains(part),
            Test::Element(wanted) => elements(value).any(|one| one == wanted),
            Test::Key(key) => value.get(key).is_some(),
            Test::Empty => {
                text.is_empty()
                    && value.as_array().is_none_or(Vec::is_empty)
                    && value.as_object().is_none_or(serde_json::Map::is_empty)
            }
        }
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
