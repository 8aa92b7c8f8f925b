//! Parses JSON with `serde_json`, and records where each value is.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::{fmt, io};

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::tree::{Content, FILE_DEPTH, Invalid, Node, too_deep};

/// Feeds the parser one byte at a time, and so knows the position of each value that it receives.
#[derive(Clone, Copy)]
struct Cursor<'a> {
    text: &'a str,
    consumed: &'a Cell<usize>,
    depth: usize,
}

pub(super) fn parse(text: &str) -> Result<Node, Invalid> {
    let cursor = Cursor {
        text,
        consumed: &Cell::new(0),
        depth: 0,
    };
    let mut parser = serde_json::Deserializer::from_reader(cursor);
    let root = cursor.deserialize(&mut parser);
    root.and_then(|root| parser.end().map(|()| root))
        .map_err(|error| {
            let lines = text
                .split_inclusive('\n')
                .take(error.line().saturating_sub(1));
            let at = lines.map(str::len).sum::<usize>() + error.column();
            let at = cursor.character_before(at);
            let message = error.to_string();
            let why = match text.as_bytes().get(at) {
                Some(b'/' | b'#') => "it cannot have comments; remove this one",
                _ => message
                    .rsplit_once(" at line ")
                    .map_or(&*message, |(why, _)| why),
            };
            Invalid(at, format!("invalid JSON: {why}"))
        })
}

impl Cursor<'_> {
    fn character_before(self, end: usize) -> usize {
        (0..end)
            .rfind(|at| self.text.is_char_boundary(*at))
            .unwrap_or_default()
    }

    fn offset(self) -> usize {
        self.character_before(self.consumed.get())
    }

    fn scalar<E>(self, value: impl Into<Value>) -> Result<Node, E> {
        let (at, content) = (self.offset(), Content::Scalar(value.into()));
        Ok(Node { at, content })
    }

    fn deeper<E: Error>(self) -> Result<Self, E> {
        match self.depth + 1 {
            depth @ ..=FILE_DEPTH => Ok(Cursor { depth, ..self }),
            _ => Err(E::custom(too_deep())),
        }
    }
}

impl io::Read for Cursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let at = self.consumed.get();
        let count = self.text.as_bytes()[at..].take(1).read(buffer)?;
        self.consumed.set(at + count);
        Ok(count)
    }
}

impl<'de> DeserializeSeed<'de> for Cursor<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Node, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Cursor<'_> {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        self.scalar(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let (at, inner, mut elements) = (self.offset(), self.deeper()?, Vec::new());
        while let Some(element) = list.next_element_seed(inner)? {
            elements.push(element);
        }
        let content = Content::List(elements);
        Ok(Node { at, content })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Node, A::Error> {
        let (at, inner) = (self.offset(), self.deeper()?);
        let (mut entries, mut keys) = (Vec::new(), BTreeSet::new());
        while let Some(key) = object.next_key::<String>()? {
            // Consul would silently drop the first value, which may be a check.
            if !keys.insert(key.clone()) {
                return Err(A::Error::custom(format!(
                    "the key {key:?} is repeated; remove one, or list several definitions under \
                     \"services\" or \"checks\""
                )));
            }
            let at = self.text[..self.offset()].rfind('"').unwrap_or(at);
            let content = object.next_value_seed(inner)?.content;
            entries.push((key, Node { at, content }));
        }
        let content = Content::Object(entries);
        Ok(Node { at, content })
    }
}
