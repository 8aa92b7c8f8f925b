//! The full-screen display of `muster dev`: a table, the events and a prompt, redrawn on change.

use std::io::{self, Write};

use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use crossterm::terminal::{self, ClearType};
use crossterm::{cursor, execute, queue};
use unicode_width::UnicodeWidthChar;

use super::Frame;
use crate::cli::output::table::{Cell, Style, Tone, shorten};

/// The minimum number of event lines, however long the table is.
const MIN_EVENT_ROWS: usize = 5;

/// The maximum length of an input line.
const MAX_LINE: usize = 200;

/// The number of lines that the up key can recall.
const HISTORY: usize = 50;

const PROMPT: &str = "> ";

/// Clears the rest of a line.
const CLEAR: terminal::Clear = terminal::Clear(ClearType::UntilNewLine);

/// The terminal in raw mode, on its alternate screen. Dropping this restores it.
#[derive(Debug)]
pub(super) struct Screen {
    prompt: Prompt,
    drawn: Vec<String>,
}

/// The result of a key press.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Typed {
    /// The line is not complete yet.
    Nothing,
    /// A complete line.
    Line(String),
    /// Ctrl-C, or Ctrl-D on an empty line.
    Quit,
}

impl Screen {
    /// Switches the terminal to raw mode and to the alternate screen.
    pub(super) fn take() -> io::Result<Screen> {
        terminal::enable_raw_mode()?;
        let screen = Screen {
            prompt: Prompt::default(),
            drawn: Vec::new(),
        };
        execute!(io::stdout(), terminal::EnterAlternateScreen)?;
        Ok(screen)
    }

    /// Handles a key press or a resize.
    pub(super) fn handle(&mut self, event: &Event) -> Typed {
        match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => self.prompt.key(*key),
            Event::Resize(..) => {
                // The terminal may have reflowed its contents, so redraw everything.
                self.drawn.clear();
                Typed::Nothing
            }
            Event::Key(_) | Event::FocusGained | Event::FocusLost | Event::Mouse(_) => {
                Typed::Nothing
            }
        }
    }

    /// Redraws the screen if its contents have changed.
    pub(super) fn draw(&mut self, frame: &Frame<'_>) -> io::Result<()> {
        let (columns, rows) = terminal::size()?;
        let (columns, rows) = (usize::from(columns).max(1), usize::from(rows).max(1));
        let style = Style {
            width: Some(columns),
            ..Style::of_stdout()
        };
        let mut lines = layout(frame, style, rows - 1);
        let typed = shorten(&self.prompt.line, columns.saturating_sub(PROMPT.len() + 1));
        lines.push(format!("{}{typed}", style.paint(PROMPT, Tone::Strong)));
        if lines == self.drawn {
            return Ok(());
        }
        let mut out = io::stdout().lock();
        queue!(out, terminal::BeginSynchronizedUpdate, cursor::Hide)?;
        // Bottom up, so that a long line wraps into rows that have already been cleared. The prompt
        // comes last, to leave the cursor there.
        let mut order: Vec<(u16, &String)> = (0..).zip(&lines).collect();
        order[..rows - 1].reverse();
        for (row, line) in order {
            // Clear first: clearing after the last column would erase the last character.
            write!(out, "{}{CLEAR}{line}", cursor::MoveTo(0, row))?;
        }
        queue!(out, cursor::Show, terminal::EndSynchronizedUpdate)?;
        self.drawn = lines;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = execute!(io::stdout(), terminal::LeaveAlternateScreen, cursor::Show);
        let _ = terminal::disable_raw_mode();
    }
}

/// Returns exactly `rows` lines: as much of the table and hints as fits, then the newest events.
///
/// Hints are commands to copy, so they are not truncated. The terminal wraps a long one, and copies
/// it as a single line. An empty line stands for each row that it wraps into.
fn layout(frame: &Frame<'_>, style: Style, rows: usize) -> Vec<String> {
    let mut table = frame.table.lines(style);
    let height = |hint: &[Cell]| {
        let columns = style.width.unwrap_or(usize::MAX);
        wrapped_rows(&Style::PLAIN.line(hint), columns)
    };
    let hint_rows: usize = frame.hints.iter().map(|hint| height(hint)).sum();
    let around = hint_rows + 5;
    let table_rows = rows.saturating_sub(around + MIN_EVENT_ROWS).max(2);
    if table.len() > table_rows {
        let hidden = table.len() - (table_rows - 1);
        table.truncate(table_rows - 1);
        table.push(style.paint(&format!("… and {hidden} more"), Tone::Faint));
    }
    let mut lines = vec![style.line(&frame.title), String::new()];
    lines.extend(table);
    lines.push(String::new());
    for hint in &frame.hints {
        let end = lines.len() + height(hint);
        if end <= rows {
            lines.push(
                Style {
                    width: None,
                    ..style
                }
                .line(hint),
            );
            lines.resize(end, String::new());
        }
    }
    lines.push(String::new());
    let heading = shorten(
        "EVENTS (merged, with the time at which each agent saw them)",
        style.width.unwrap_or(80),
    );
    lines.push(style.paint(&heading, Tone::Strong));
    let room = rows.saturating_sub(lines.len());
    lines.extend(frame.event_log.last(room).map(|line| style.line(&line)));
    lines.resize(rows, String::new());
    lines
}

/// The rows that a terminal needs for `text`. A wide character is never split between two rows.
fn wrapped_rows(text: &str, columns: usize) -> usize {
    let (mut rows, mut column) = (1, 0);
    for width in text.chars().filter_map(UnicodeWidthChar::width) {
        if column + width > columns {
            (rows, column) = (rows + 1, 0);
        }
        column += width;
    }
    rows
}

/// The line that is being typed.
#[derive(Debug, Default)]
struct Prompt {
    line: String,
    history: Vec<String>,
    /// The position in the history, counted from the end. 0 is the line being typed.
    back: usize,
}

impl Prompt {
    fn key(&mut self, key: KeyEvent) -> Typed {
        let control = key.modifiers.contains(KeyModifiers::CONTROL);
        if let KeyCode::Char(letter) = key.code {
            return if control {
                self.control(letter)
            } else {
                self.letter(letter)
            };
        }
        if key.code == KeyCode::Enter {
            return self.enter();
        }
        if key.code == KeyCode::Backspace {
            self.line.pop();
        } else if key.code == KeyCode::Up {
            self.recall(self.back + 1);
        } else if key.code == KeyCode::Down {
            self.recall(self.back.saturating_sub(1));
        }
        Typed::Nothing
    }

    fn control(&mut self, letter: char) -> Typed {
        match letter {
            'c' => return Typed::Quit,
            'd' if self.line.is_empty() => return Typed::Quit,
            'u' => self.line.clear(),
            _ => {}
        }
        Typed::Nothing
    }

    fn letter(&mut self, letter: char) -> Typed {
        if self.line.len() < MAX_LINE {
            self.line.push(letter);
        }
        Typed::Nothing
    }

    fn enter(&mut self) -> Typed {
        self.back = 0;
        let line = std::mem::take(&mut self.line);
        if !line.trim().is_empty() && self.history.last() != Some(&line) {
            self.history.push(line.clone());
            if self.history.len() > HISTORY {
                self.history.remove(0);
            }
        }
        Typed::Line(line)
    }

    fn recall(&mut self, back: usize) {
        self.back = back.min(self.history.len());
        let position = self.history.len() - self.back;
        self.line = self.history.get(position).cloned().unwrap_or_default();
    }
}

#[cfg(test)]
mod tests;
