//! Text tables that fit the width of the terminal.

use std::io::{self, IsTerminal};

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::log::is_invisible;

/// The space between two columns.
const GAP: &str = "  ";

/// The minimum width to which the flexible column is truncated.
const MIN_FLEXIBLE_WIDTH: usize = 8;

/// The meaning of a piece of text, which selects its colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    /// A heading or an important name.
    Strong,
    /// Secondary information.
    Faint,
    /// Healthy.
    Good,
    /// Suspect or degraded.
    Warning,
    /// Failed.
    Bad,
}

impl Tone {
    /// The parameter of the terminal's SGR sequence.
    fn code(self) -> &'static str {
        match self {
            Tone::Plain => "0",
            Tone::Strong => "1",
            Tone::Faint => "2",
            Tone::Good => "32",
            Tone::Warning => "33",
            Tone::Bad => "31",
        }
    }
}

/// The capabilities of the output device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Style {
    /// Whether to write colour escape sequences.
    pub(crate) colour: bool,
    /// The width of the terminal, or `None` if the output is not a terminal and is never truncated.
    pub(crate) width: Option<usize>,
}

impl Style {
    /// No colour and no width limit, for files and pipes.
    pub(crate) const PLAIN: Style = Style {
        colour: false,
        width: None,
    };

    /// Detects the capabilities of standard output. Colour needs a terminal, and no `NO_COLOR`.
    pub(crate) fn of_stdout() -> Style {
        if !io::stdout().is_terminal() {
            return Style::PLAIN;
        }
        let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let width = crossterm::terminal::size()
            .ok()
            .map(|(columns, _)| usize::from(columns));
        Style {
            colour: !set("NO_COLOR") && !dumb,
            width: width.filter(|width| *width > 0),
        }
    }

    /// Returns `text` in the colour of `tone`, or unchanged if colour is off.
    pub(crate) fn paint(self, text: &str, tone: Tone) -> String {
        if !self.colour || tone == Tone::Plain || text.is_empty() {
            return text.to_owned();
        }
        format!("\x1b[{}m{text}\x1b[0m", tone.code())
    }

    /// Concatenates cells without gaps, and truncates the line with `…` at the terminal's width.
    pub(crate) fn line(self, cells: &[Cell]) -> String {
        let mut line = String::new();
        let mut room = self.width.unwrap_or(usize::MAX);
        for (position, cell) in cells.iter().enumerate() {
            let rest: usize = cells[position..].iter().map(|cell| cell.text.width()).sum();
            let text = shorten(&cell.text, room);
            room -= text.width().min(room);
            line.push_str(&self.paint(&text, cell.tone));
            if room == 0 && rest > text.width() {
                break;
            }
        }
        line
    }
}

/// A piece of text and its tone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    text: String,
    tone: Tone,
}

impl Cell {
    /// Creates a cell. Control characters are replaced, as by [`printable`].
    pub(crate) fn new(text: impl AsRef<str>, tone: Tone) -> Cell {
        Cell {
            text: printable(text.as_ref()),
            tone,
        }
    }

    /// Creates a cell without colour.
    pub(crate) fn plain(text: impl AsRef<str>) -> Cell {
        Cell::new(text, Tone::Plain)
    }
}

/// A table with headings. Each column is as wide as its widest cell. One column may be flexible,
/// and is truncated with `…` if the table would not fit.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    headings: Vec<String>,
    right: Vec<bool>,
    flexible: Option<usize>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// An empty table. A heading that starts with `>` makes its column right-aligned, one that
    /// starts with `~` makes it the flexible one.
    pub(crate) fn new(headings: &[&str]) -> Table {
        Table {
            headings: headings
                .iter()
                .map(|heading| heading.trim_start_matches(['>', '~']).to_owned())
                .collect(),
            right: headings
                .iter()
                .map(|heading| heading.starts_with('>'))
                .collect(),
            flexible: headings.iter().position(|heading| heading.starts_with('~')),
            rows: Vec::new(),
        }
    }

    /// Adds a row. Missing cells at its end are empty.
    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        let mut row: Vec<Cell> = cells.into_iter().collect();
        row.resize(self.headings.len(), Cell::default());
        self.rows.push(row);
    }

    /// Renders the table, headings first, as lines without newlines.
    pub(crate) fn lines(&self, style: Style) -> Vec<String> {
        let widths = self.widths(style.width);
        let headings: Vec<Cell> = self
            .headings
            .iter()
            .map(|heading| Cell::new(heading, Tone::Strong))
            .collect();
        std::iter::once(&headings)
            .chain(&self.rows)
            .map(|row| self.line(row, &widths, style))
            .collect()
    }

    /// Whether the table fits if only its flexible column is truncated.
    pub(crate) fn fits(&self, style: Style) -> bool {
        let widths = self.widths(style.width);
        let total = widths.iter().sum::<usize>() + GAP.len() * widths.len().saturating_sub(1);
        style.width.is_none_or(|limit| total <= limit)
    }

    fn widths(&self, limit: Option<usize>) -> Vec<usize> {
        let mut widths: Vec<usize> = self
            .headings
            .iter()
            .map(|heading| heading.width())
            .collect();
        for row in &self.rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = (*width).max(cell.text.width());
            }
        }
        let total = widths.iter().sum::<usize>() + GAP.len() * widths.len().saturating_sub(1);
        if let (Some(limit), Some(flexible)) = (limit, self.flexible)
            && total > limit
        {
            let least = widths[flexible].min(MIN_FLEXIBLE_WIDTH);
            widths[flexible] = widths[flexible].saturating_sub(total - limit).max(least);
        }
        widths
    }

    fn line(&self, row: &[Cell], widths: &[usize], style: Style) -> String {
        let mut line = String::new();
        let mut used = 0;
        for (column, (cell, width)) in row.iter().zip(widths).enumerate() {
            let gap = if column == 0 { "" } else { GAP };
            let room = style
                .width
                .map_or(usize::MAX, |limit| limit.saturating_sub(used + gap.len()));
            let text = shorten(&cell.text, (*width).min(room));
            let padding = " ".repeat((*width).min(room).saturating_sub(text.width()));
            let painted = style.paint(&text, cell.tone);
            used += gap.len() + text.width() + padding.len();
            line.push_str(gap);
            let (before, after) = if self.right[column] {
                (&*padding, "")
            } else {
                ("", &*padding)
            };
            line.extend([before, &painted, after]);
        }
        line.truncate(line.trim_end().len());
        line
    }
}

/// Truncates `text` to at most `width` columns, ending in `…` if anything was cut.
pub(crate) fn shorten(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let Some(room) = width.checked_sub(1) else {
        return String::new();
    };
    let mut kept = String::new();
    let mut used = 0;
    for letter in text.chars() {
        used += letter.width().unwrap_or(0);
        if used > room {
            break;
        }
        kept.push(letter);
    }
    kept.push('…');
    kept
}

/// Makes untrusted text safe for a terminal: control characters and bidirectional overrides become
/// `�`. The zero-width joiner and non-joiner are kept, because some scripts need them.
pub(crate) fn printable(text: &str) -> String {
    let joins = |letter: char| matches!(letter, '\u{200c}' | '\u{200d}');
    let is_unsafe = |letter: char| is_invisible(letter) && !joins(letter);
    text.chars()
        .map(|letter| {
            if is_unsafe(letter) {
                '\u{fffd}'
            } else {
                letter
            }
        })
        .collect()
}

#[cfg(test)]
mod tests;
