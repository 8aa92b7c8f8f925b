//! Reads the code blocks of the quickstart.

use std::fs;
use std::vec;

/// The unread blocks.
pub(super) struct Page(vec::IntoIter<String>);

impl Page {
    pub(super) fn open() -> Page {
        let text = fs::read_to_string("../docs/quickstart.md").expect("there is a quickstart");
        let blocks = text.split("```").skip(1).step_by(2).map(str::to_owned);
        Page(blocks.collect::<Vec<_>>().into_iter())
    }

    /// The next block, which must be in this language.
    pub(super) fn next(&mut self, language: &str) -> String {
        let block = self.0.next().expect("the page has one more block");
        let (tag, text) = block.split_once('\n').expect("a fence ends its line");
        assert_eq!(tag, language, "{text}");
        text.to_owned()
    }

    /// The next block: `$ COMMAND`, and what that prints.
    pub(super) fn next_sample(&mut self) -> (String, String) {
        let text = self.next("");
        let command = text
            .strip_prefix("$ ")
            .and_then(|text| text.split_once('\n'));
        let (command, output) = command.unwrap_or_else(|| panic!("no command: {text}"));
        (command.to_owned(), output.to_owned())
    }

    pub(super) fn is_read(&self) -> bool {
        self.0.as_slice().is_empty()
    }
}

/// Normalizes output for comparison: every number, time and address becomes `0`.
pub(super) fn shape(output: &str) -> String {
    let mut shape = String::new();
    for line in output.lines() {
        let mut words: Vec<String> = line.split_whitespace().map(word).collect();
        // `1m 3s` must match `7s`.
        words.dedup();
        shape += &words.join(" ");
        shape.push('\n');
    }
    shape
}

fn word(word: &str) -> String {
    match word.split_once('=') {
        Some((key, value)) if value.contains(|c: char| c.is_ascii_digit()) => format!("{key}=0"),
        None if word.starts_with(|c: char| c.is_ascii_digit()) => "0".to_owned(),
        _ => word.to_owned(),
    }
}
