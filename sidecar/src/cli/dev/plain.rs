//! The output of `muster dev` without a terminal: plain lines, and the table after each change.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use super::super::table::Style;
use super::Frame;

/// A table is printed once it has been unchanged for this long, so that related changes appear
/// together.
const SETTLED: Duration = Duration::from_millis(300);

/// Tracks what has been printed.
#[derive(Debug)]
pub(super) struct Plain {
    shown: Vec<String>,
    present: Vec<String>,
    changed: Instant,
    after_table: bool,
}

impl Plain {
    pub(super) fn new() -> Plain {
        Plain {
            shown: Vec::new(),
            present: Vec::new(),
            changed: Instant::now(),
            after_table: false,
        }
    }

    /// Prints the new lines, and the table if it has changed.
    pub(super) fn show(&mut self, frame: &Frame<'_>, news: &[String]) -> io::Result<()> {
        let mut lines: Vec<String> = news.to_vec();
        let mut table = vec![Style::PLAIN.line(&frame.title)];
        table.extend(frame.table.lines(Style::PLAIN));
        if table != self.present {
            self.present = table;
            self.changed = Instant::now();
        }
        if self.present != self.shown && self.changed.elapsed() >= SETTLED {
            if self.shown.is_empty() {
                lines.push(String::new());
                lines.extend(frame.hints.iter().map(|hint| Style::PLAIN.line(hint)));
            }
            self.shown.clone_from(&self.present);
            if !(lines.is_empty() && self.after_table) {
                lines.push(String::new());
            }
            lines.extend_from_slice(&self.shown);
            lines.push(String::new());
        }
        let Some(last) = lines.last() else {
            return Ok(());
        };
        self.after_table = last.is_empty();
        let mut out = io::stdout().lock();
        out.write_all((lines.join("\n") + "\n").as_bytes())?;
        out.flush()
    }
}
