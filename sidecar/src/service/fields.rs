//! Reads the fields of a definition, with errors that name them.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Map, Value};

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct FieldError {
    /// Such as `port` or `check.interval`.
    pub(crate) field: String,
    pub(crate) text: String,
}

/// The fields of a service or of its check.
pub(super) struct Fields<'a> {
    pub(super) map: &'a Map<String, Value>,
    pub(super) prefix: &'a str,
}

impl FieldError {
    /// `text` continues a sentence that begins with the field.
    pub(super) fn new(field: impl Into<String>, text: impl std::fmt::Display) -> FieldError {
        let field = field.into();
        FieldError {
            text: format!("{field} {text}"),
            field,
        }
    }
}

impl Fields<'_> {
    pub(super) fn get(&self, field: &str) -> Option<&Value> {
        self.map.get(field).filter(|value| !value.is_null())
    }

    pub(super) fn error(&self, field: &str, text: impl std::fmt::Display) -> FieldError {
        FieldError::new(format!("{}{field}", self.prefix), text)
    }

    /// Parses a field if it is present. `expected` describes the valid values.
    pub(super) fn read<T>(
        &self,
        field: &str,
        expected: &str,
        parse: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>, FieldError> {
        let parsed = self.get(field).map(|value| {
            parse(value).ok_or_else(|| {
                let given: String = value.to_string().chars().take(60).collect();
                self.error(field, format_args!("is {given}, but must be {expected}"))
            })
        });
        parsed.transpose()
    }

    pub(super) fn switch(&self, field: &str) -> Result<bool, FieldError> {
        Ok(self.read(field, "true or false", |value| scalar(value)?.parse().ok())? == Some(true))
    }

    /// Empty if the field is absent. An error does not repeat the value, which may be a secret.
    pub(super) fn text(&self, field: &str, most: usize) -> Result<String, FieldError> {
        let text = self.get(field).map_or(Some(String::new()), scalar);
        text.filter(|text| text.len() <= most).ok_or_else(|| {
            self.error(
                field,
                format_args!("must be a string of up to {most} bytes"),
            )
        })
    }

    pub(super) fn count(
        &self,
        field: &str,
        range: RangeInclusive<u16>,
    ) -> Result<Option<u16>, FieldError> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.read(field, &expected, |value| {
            let number = scalar(value)?;
            let number = number
                .strip_suffix(".0")
                .unwrap_or(&number)
                .trim()
                .parse()
                .ok();
            number.filter(|number| range.contains(number))
        })
    }

    pub(super) fn duration(
        &self,
        field: &str,
        [least, most]: [&str; 2],
    ) -> Result<Option<Duration>, FieldError> {
        let parse = |text: &str| humantime::parse_duration(text).ok();
        self.read(
            field,
            &format!("a duration from \"{least}\" to \"{most}\""),
            |value| {
                parse(value.as_str()?)
                    .filter(|given| (parse(least)..=parse(most)).contains(&Some(*given)))
            },
        )
    }
}

/// A string, or a number or boolean that was written without quotes.
pub(super) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
