//! Decodes paths and query strings, and parses a query into the parameters of a route.

pub(crate) mod values;

use std::collections::BTreeMap;
use std::fmt::Display;

use muster_swim::{Name, limits};
use percent_encoding::percent_decode_str;
use serde::de::value::MapDeserializer;
use serde::de::{self, DeserializeOwned};

use crate::api::error::ApiError;

/// The client sent a `%` without two hexadecimal digits, or bytes that are not valid UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "each percent sign must be followed by two hexadecimal digits (use %25 for the sign itself), \
     and the decoded bytes must be valid UTF-8"
)]
pub(crate) struct DecodeError;

/// Decodes one path segment. The path must be split first, because a name can contain `%2F`.
pub(crate) fn decode(text: &str) -> Result<String, DecodeError> {
    // The library keeps a malformed escape as it is, which would hide the client's mistake.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(DecodeError);
    }
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(String::from).map_err(|_| DecodeError)
}

/// Returns the parameters in order, decoded as in HTML forms, where `+` is a space.
pub(crate) fn parameters(query: &str) -> Result<Vec<(String, String)>, DecodeError> {
    // The parser of forms accepts any input, and replaces invalid UTF-8.
    decode(query)?;
    let pairs = form_urlencoded::parse(query.as_bytes());
    Ok(pairs.into_owned().collect())
}

/// Parses a name in a path.
pub(crate) fn name(what: &str, text: &str) -> Result<Name, ApiError> {
    let refused = |error| ApiError::invalid(format!("invalid {what} {text:?}: {error}"));
    Name::new(text).map_err(refused)
}

/// A decoded query: all values of each parameter, in order.
#[derive(Debug, Default)]
pub(crate) struct Query(BTreeMap<String, Vec<String>>);

impl Query {
    pub(crate) fn decode(text: &str) -> Result<Query, ApiError> {
        let invalid = |error| ApiError::invalid(format!("invalid query: {error}"));
        let mut query = Query::default();
        for (key, value) in parameters(text).map_err(invalid)? {
            query.0.entry(key).or_default().push(value);
        }
        Ok(query)
    }

    /// Parses the parameter struct of a route.
    ///
    /// Each field is deserialized from a list of strings. So it is either a `Vec<String>`, or it
    /// names one of the functions in [`values`].
    pub(crate) fn parse<T: DeserializeOwned>(self) -> Result<T, ApiError> {
        let fields = MapDeserializer::<_, Refusal>::new(self.0.into_iter());
        serde_path_to_error::deserialize(fields).map_err(|error| {
            ApiError::invalid(match error.inner() {
                Refusal::Value(complaint) => format!("`{}` {complaint}", error.path()),
                refusal @ (Refusal::Unknown { .. } | Refusal::Missing(_)) => refusal.to_string(),
            })
        })
    }

    /// Returns `value` if there are no parameters.
    pub(crate) fn none<T>(self, value: T) -> Result<T, ApiError> {
        match self.0.keys().next() {
            None => Ok(value),
            Some(key) => Err(ApiError::invalid(format!(
                "this route takes no parameters; remove {key:?}"
            ))),
        }
    }

    /// Removes the parameters that are `prefix` followed by a name, and returns them by that name.
    pub(crate) fn remove_prefixed(&mut self, prefix: &str) -> BTreeMap<String, Vec<String>> {
        let mut removed = BTreeMap::new();
        self.0.retain(|key, values| match key.strip_prefix(prefix) {
            None | Some("") => true,
            Some(name) => {
                removed.insert(name.to_owned(), std::mem::take(values));
                false
            }
        });
        removed
    }
}

/// Why a query does not fit a parameter struct.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("unknown parameter {key:?}; this route accepts {}", enumerate(.known))]
    Unknown {
        key: String,
        known: &'static [&'static str],
    },
    #[error("`{0}` is required{advice}", advice = advice_for_missing(.0))]
    Missing(&'static str),
    /// The text continues a sentence that begins with the parameter's name.
    #[error("{0}")]
    Value(String),
}

impl de::Error for Refusal {
    fn custom<T: Display>(complaint: T) -> Refusal {
        Refusal::Value(complaint.to_string())
    }

    fn unknown_field(key: &str, known: &'static [&'static str]) -> Refusal {
        let key = key.to_owned();
        Refusal::Unknown { key, known }
    }

    fn missing_field(key: &'static str) -> Refusal {
        Refusal::Missing(key)
    }
}

/// `a, b and c`.
fn enumerate(words: &[&str]) -> String {
    match words {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => words.concat(),
    }
}

fn advice_for_missing(key: &str) -> String {
    match key {
        "token" => "; use the fencing token from the lock's `held` line".into(),
        "session" => "; use the one from the worker's `joined` line".into(),
        "min_hold" => "; use a duration such as 30s".into(),
        "count" => format!(
            ": the number of shards in the group, from 1 to {}",
            limits::GROUP_SHARDS
        ),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests;
