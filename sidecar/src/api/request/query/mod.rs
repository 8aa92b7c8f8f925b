//! Decodes paths and query strings, and parses the values in them.

use muster_swim::Name;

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
    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'%' => {
                let mut digit = || bytes.next().and_then(|byte| char::from(byte).to_digit(16));
                let (high, low) = (digit().ok_or(DecodeError)?, digit().ok_or(DecodeError)?);
                u8::try_from(high << 4 | low).map_err(|_| DecodeError)?
            }
            other => other,
        });
    }
    String::from_utf8(decoded).map_err(|_| DecodeError)
}

/// Returns the parameters in order, decoded as in HTML forms, where `+` is a space.
pub(crate) fn parameters(query: &str) -> Result<Vec<(String, String)>, DecodeError> {
    let part = |text: &str| decode(&text.replace('+', " "));
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((part(key)?, part(value)?))
        })
        .collect()
}

pub(crate) fn name(what: &str, text: &str) -> Result<Name, ApiError> {
    let refused = |error| ApiError::invalid(format!("invalid {what} {text:?}: {error}"));
    Name::new(text).map_err(refused)
}

pub(crate) fn number(what: &str, text: &str) -> Result<u64, ApiError> {
    let refused = |_| ApiError::invalid(format!("{what} must be a whole number, not {text:?}"));
    text.parse().map_err(refused)
}

#[cfg(test)]
mod tests;
