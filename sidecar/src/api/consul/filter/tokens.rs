//! Splits a filter into tokens.

use super::Invalid;

pub(super) struct Token<'a> {
    /// The byte offset in the filter.
    pub(super) at: usize,
    /// The token as it was written.
    pub(super) source: &'a str,
    pub(super) kind: Kind,
}

pub(super) enum Kind {
    Symbol,
    /// A keyword, a selector or an unquoted value, split into its keys.
    Path(Vec<String>),
    /// A string or a number.
    Literal(String),
}

pub(super) fn split(text: &str) -> Result<Vec<Token<'_>>, Invalid> {
    let (mut tokens, mut rest) = (Vec::new(), text.trim_ascii_start());
    while !rest.is_empty() {
        let at = text.len() - rest.len();
        let kind = token(&mut rest).map_err(|why| Invalid(text.len() - rest.len(), why))?;
        let source = &text[at..text.len() - rest.len()];
        tokens.push(Token { at, source, kind });
        rest = rest.trim_ascii_start();
    }
    Ok(tokens)
}

fn token(rest: &mut &str) -> Result<Kind, String> {
    if ["(", ")", "==", "!="]
        .iter()
        .any(|symbol| skip(rest, symbol))
    {
        return Ok(Kind::Symbol);
    }
    let kind = match rest.as_bytes() {
        [b'"' | b'`', ..] => return string(rest).map(Kind::Literal),
        [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => {
            Kind::Literal(take(rest, |c| c.is_ascii_digit() || c == '-' || c == '.'))
        }
        [b'a'..=b'z' | b'A'..=b'Z', ..] => Kind::Path(path(rest)?),
        _ => return Err(unexpected(rest)),
    };
    match rest.starts_with(|c: char| !c.is_ascii_whitespace() && !"()=!".contains(c)) {
        true => Err(unexpected(rest)),
        false => Ok(kind),
    }
}

fn unexpected(rest: &str) -> String {
    let found = rest.chars().next().unwrap_or_default();
    let advice = match found {
        '=' | '<' | '>' | '~' => "compare with ==, !=, in, contains or is empty",
        '&' | '|' | '!' | ',' => "combine comparisons with and, or and not",
        _ => r#"put values and keys in double quotes, as in Meta["a-b"] == "c-d""#,
    };
    format!("unexpected {found:?}; {advice}")
}

fn path(rest: &mut &str) -> Result<Vec<String>, String> {
    let is_of_key = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '/';
    let mut keys = vec![take(rest, is_of_key)];
    loop {
        if skip(rest, ".") {
            if !rest.starts_with(is_of_key) {
                return Err("expected a key after the dot".to_owned());
            }
            keys.push(take(rest, is_of_key));
        } else if skip(rest, "[") {
            *rest = rest.trim_ascii_start();
            keys.push(string(rest)?);
            *rest = rest.trim_ascii_start();
            if !skip(rest, "]") {
                return Err("expected ] after the key".to_owned());
            }
        } else {
            return Ok(keys);
        }
    }
}

/// A string in double quotes, with the escapes of JSON, or in backticks, without escapes.
fn string(rest: &mut &str) -> Result<String, String> {
    const UNCLOSED: &str = "this string lacks its closing quote";
    if let Some(inner) = rest.strip_prefix('`') {
        let (text, after) = inner.split_once('`').ok_or(UNCLOSED)?;
        *rest = after;
        return Ok(text.to_owned());
    }
    let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
    let why = match strings.next().filter(|_| rest.starts_with('"')) {
        Some(Ok(text)) => {
            *rest = &rest[strings.byte_offset()..];
            return Ok(text);
        }
        Some(Err(error)) if error.is_eof() => UNCLOSED,
        Some(Err(_)) => "this string has an invalid escape or character; put it in backticks",
        None => "expected a key in double quotes",
    };
    Err(why.to_owned())
}

fn skip(rest: &mut &str, prefix: &str) -> bool {
    let after = rest.strip_prefix(prefix);
    *rest = after.unwrap_or(rest);
    after.is_some()
}

fn take(rest: &mut &str, is_wanted: impl Fn(char) -> bool) -> String {
    let (taken, after) = rest.split_at(rest.find(|c| !is_wanted(c)).unwrap_or(rest.len()));
    *rest = after;
    taken.to_owned()
}
