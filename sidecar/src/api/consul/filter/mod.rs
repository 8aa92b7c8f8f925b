//! The parameter `filter`: an expression that selects the documents of a list.
//!
//! `tokens` and `parser` read it, and check it against the `selectors` of the route. So every error
//! is reported before a query blocks, and even if the list is empty.

mod comparison;
mod parser;
mod selectors;
#[cfg(test)]
mod tests;
mod tokens;

use serde_json::Value;

use self::comparison::Comparison;
use super::routes::Route;

/// The longest expression. It fits into a request line even if every byte is percent-encoded.
const FILTER_BYTES: usize = 4096;

#[derive(Clone, Debug)]
pub(super) enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Comparison(Comparison),
}

/// An error, and its byte offset in the expression.
struct Invalid(usize, String);

impl Filter {
    /// `None` for a route on which Consul ignores the parameter.
    pub(super) fn parse(text: &str, route: &Route) -> Result<Option<Filter>, String> {
        let Some(document) = selectors::of_route(route) else {
            return Ok(None);
        };
        if text.len() > FILTER_BYTES {
            return Err(format!(
                "the filter has {} bytes, but the limit is {FILTER_BYTES}; shorten it",
                text.len()
            ));
        }
        let filter = parser::parse(text, document).map_err(|Invalid(at, why)| {
            let column = text[..at].chars().count() + 1;
            format!("invalid filter at character {column}: {why}")
        });
        filter.map(Some)
    }

    pub(super) fn selects(&self, document: &Value) -> bool {
        match self {
            Filter::Any(parts) => parts.iter().any(|part| part.selects(document)),
            Filter::All(parts) => parts.iter().all(|part| part.selects(document)),
            Filter::Not(part) => !part.selects(document),
            Filter::Comparison(comparison) => comparison.holds(document),
        }
    }
}
