//! A TOML document with source positions, for settings files and scenario files.

use std::collections::BTreeSet;
use std::io::Read;
use std::ops::Range;
use std::path::Path;

use toml::Spanned;
use toml::de::DeTable;

use super::lookalikes;
use super::problem::{Place, Problem};

/// The maximum file size.
const FILE_BYTES: u64 = 1024 * 1024;

/// The maximum number of characters of a value that an error message quotes.
const MAX_QUOTED_CHARS: usize = 60;

/// Reads a file of at most [`FILE_BYTES`].
pub(crate) fn read_text(path: &Path) -> std::io::Result<String> {
    let mut text = String::new();
    let file = std::fs::File::open(path)?;
    file.take(FILE_BYTES + 1).read_to_string(&mut text)?;
    if text.len() as u64 > FILE_BYTES {
        return Err(std::io::Error::other(format!(
            "the file is larger than {FILE_BYTES} bytes"
        )));
    }
    Ok(text)
}

/// The source text of a file, for mapping offsets to lines and columns.
#[derive(Debug)]
pub(crate) struct Document<'a> {
    path: &'a Path,
    text: &'a str,
    /// The offset of each line, so that a file with many values is not scanned for each.
    line_starts: Vec<usize>,
    /// The lines with syntax errors. No further errors are reported for their keys and values.
    broken: BTreeSet<usize>,
}

impl<'a> Document<'a> {
    /// Does not parse the text, which may have any format.
    pub(super) fn new(path: &'a Path, text: &'a str) -> Document<'a> {
        let ends = text.match_indices('\n').map(|(newline, _)| newline + 1);
        Document {
            path,
            text,
            line_starts: std::iter::once(0).chain(ends).collect(),
            broken: BTreeSet::new(),
        }
    }

    /// Parses `text`, which came from `path`, and appends syntax errors to `problems`.
    pub(crate) fn parse(
        path: &'a Path,
        text: &'a str,
        problems: &mut Vec<Problem>,
    ) -> (Document<'a>, Spanned<DeTable<'a>>) {
        let (table, errors) = DeTable::parse_recoverable(text);
        let mut document = Document::new(path, text);
        for error in errors {
            let start = error.span().map_or(0, |at| at.start);
            let is_first = document.broken.insert(document.position(start).0);
            // The parser's messages describe the consequences of such a character, not the cause.
            let (start, message) = match document.lookalike_near(start) {
                Some(_) if !is_first => continue,
                Some((at, description)) => (at, format!("this is {description}")),
                None => (start, error.message().to_owned()),
            };
            let place = document.place(start);
            problems.push(Problem::Syntax { place, message });
        }
        (document, table)
    }

    /// The location of a byte offset.
    pub(crate) fn place(&self, offset: usize) -> Place {
        let (line, column) = self.position(offset);
        let path = self.path.to_owned();
        Place::File { path, line, column }
    }

    /// The source text of a value, truncated to one short line.
    pub(crate) fn shown(&self, at: &Range<usize>) -> String {
        let source = self.text.get(at.clone()).unwrap_or_default();
        let mut shown: String = source.lines().next().unwrap_or_default().to_owned();
        if shown.chars().count() > MAX_QUOTED_CHARS || source.lines().count() > 1 {
            shown = shown
                .chars()
                .take(MAX_QUOTED_CHARS)
                .chain("...".chars())
                .collect();
        }
        shown
    }

    /// Whether the table with this span has a `[header]`, and so is neither inline nor dotted.
    pub(super) fn is_header(&self, table: &Range<usize>) -> bool {
        let source = self.text.get(table.clone());
        source.is_some_and(|source| source.starts_with('['))
    }

    /// Whether a key is on a valid line, and so was not guessed by the parser's error recovery.
    pub(crate) fn has_key(&self, at: &Range<usize>) -> bool {
        !self.broken.contains(&self.position(at.start).0)
    }

    /// Like [`Document::has_key`], for a value.
    pub(crate) fn has_value(&self, at: &Range<usize>) -> bool {
        // The placeholder for a value that does not parse has an empty span.
        let is_placeholder = at.is_empty() && !self.broken.is_empty();
        !is_placeholder && self.has_key(at)
    }

    /// The offset and the description of a misleading character on the line of this offset.
    fn lookalike_near(&self, offset: usize) -> Option<(usize, String)> {
        let before = self.text.get(..offset)?;
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        // The parser accepts a byte order mark at the start of the file.
        let line = self.text[start..].lines().next()?;
        let rest = line.strip_prefix('\u{feff}').filter(|_| start == 0);
        let rest = rest.unwrap_or(line);
        let (at, description) = lookalikes::in_syntax(rest)?;
        Some((start + line.len() - rest.len() + at, description))
    }

    /// The line and column of a byte offset, both starting at 1.
    fn position(&self, offset: usize) -> (usize, usize) {
        let before = self.text.get(..offset).unwrap_or(self.text);
        let line = self
            .line_starts
            .partition_point(|start| *start <= before.len());
        let line_start = self.line_starts[line - 1];
        (line, before[line_start..].chars().count() + 1)
    }
}
