//! The text output of `muster simulate`: one figure per row, in one column or in two with their
//! ratio.

use std::time::Duration;

use muster_swim::sim::scenario::{Spread, Summary};

use crate::cli::Failure;
use crate::cli::output::print_lines;
use crate::cli::output::table::{Cell, Style, Table, Tone, shorten};

use super::results::Results;

/// The number of samples from which the 99.9th percentile is meaningful.
const P999_SAMPLES: usize = 1000;

/// Column names are truncated to this width, so that two columns and a ratio fit into 80
/// characters.
const NAME_WIDTH: usize = 12;

/// Writes the table to standard output.
pub(super) fn print_table(results: &Results<'_>) -> Result<(), Failure> {
    print_lines(&lines(results, Style::of_stdout()))
}

/// The 99.9th percentile, if there are enough samples.
pub(super) fn p999(spread: &Spread) -> Option<Duration> {
    let many = spread.count() >= P999_SAMPLES;
    many.then(|| spread.quantile(0.999)).flatten()
}

fn lines(results: &Results<'_>, style: Style) -> Vec<String> {
    let compared = results.columns.len() == 2;
    let mut headings = vec![String::new()];
    headings.extend(column_names(results).map(|name| format!(">{name}")));
    if compared {
        headings.push(">ratio".to_owned());
    }
    let headings: Vec<&str> = headings.iter().map(String::as_str).collect();
    let mut table = Table::new(&headings);
    for (position, (title, rows)) in GROUPS.iter().enumerate() {
        if position > 0 {
            table.row([]);
        }
        table.row([Cell::new(title, Tone::Strong)]);
        for row in *rows {
            let summaries = results.columns.iter().map(|column| column.summary);
            let numbers: Vec<Option<f64>> = summaries.map(row.number).collect();
            if row.only_if_known && numbers.iter().all(Option::is_none) {
                continue;
            }
            table.row(row.cells(&numbers, compared));
        }
    }
    let title = style.paint(
        &shorten(&results.title(), style.width.unwrap_or(usize::MAX)),
        Tone::Strong,
    );
    [title, String::new()]
        .into_iter()
        .chain(table.lines(style))
        .collect()
}

/// The column headings. They are numbered if they would be equal after truncation.
fn column_names(results: &Results<'_>) -> impl Iterator<Item = String> {
    let names = results.columns.iter().map(|column| column.name);
    let short: Vec<String> = names.map(|name| shorten(name, NAME_WIDTH)).collect();
    let alike = short.windows(2).any(|pair| pair[0] == pair[1]);
    short.into_iter().enumerate().map(move |(at, name)| {
        if alike {
            shorten(&format!("{}: {name}", at + 1), NAME_WIDTH)
        } else {
            name
        }
    })
}

/// One row of the table.
struct Row {
    /// The label, with any unit in parentheses.
    label: &'static str,
    /// Extracts the figure, or `None` if there is no data.
    number: fn(&Summary) -> Option<f64>,
    decimals: usize,
    /// Whether a value above 0 is highlighted as a problem.
    expect_zero: bool,
    /// Whether the row is omitted if no column has data.
    only_if_known: bool,
}

impl Row {
    const fn new(label: &'static str, decimals: usize, number: fn(&Summary) -> Option<f64>) -> Row {
        Row {
            label,
            number,
            decimals,
            expect_zero: false,
            only_if_known: false,
        }
    }

    /// A count.
    const fn count(label: &'static str, number: fn(&Summary) -> Option<f64>) -> Row {
        Row::new(label, 0, number)
    }

    /// A time in seconds.
    const fn time(label: &'static str, number: fn(&Summary) -> Option<f64>) -> Row {
        Row::new(label, 3, number)
    }

    /// A count that should be 0.
    const fn expect_zero(label: &'static str, number: fn(&Summary) -> Option<f64>) -> Row {
        Row {
            expect_zero: true,
            ..Row::count(label, number)
        }
    }

    /// A time that is shown only if there are enough samples.
    const fn rare(label: &'static str, number: fn(&Summary) -> Option<f64>) -> Row {
        Row {
            only_if_known: true,
            ..Row::time(label, number)
        }
    }

    fn cells(&self, numbers: &[Option<f64>], compared: bool) -> Vec<Cell> {
        let mut cells = vec![Cell::plain(format!("  {}", self.label))];
        for number in numbers {
            let tone = match number {
                None => Tone::Faint,
                Some(number) if self.expect_zero && *number > 0.0 => Tone::Bad,
                Some(_) => Tone::Plain,
            };
            cells.push(Cell::new(shown(*number, self.decimals), tone));
        }
        if let (true, [before, after]) = (compared, numbers) {
            cells.push(Cell::plain(ratio(*before, *after)));
        }
        cells
    }
}

fn shown(number: Option<f64>, decimals: usize) -> String {
    match number {
        Some(number) => format!("{number:.decimals$}"),
        None => "-".to_owned(),
    }
}

/// The ratio of `after` to `before`.
fn ratio(before: Option<f64>, after: Option<f64>) -> String {
    match (before, after) {
        (Some(before), Some(after)) if before > 0.0 => format!("{:.2}", after / before),
        (Some(_) | None, Some(_) | None) => "-".to_owned(),
    }
}

fn seconds(duration: Option<Duration>) -> Option<f64> {
    duration.map(|duration| duration.as_secs_f64())
}

/// Returns `number`, or `None` if there were no runs.
fn of_runs(summary: &Summary, number: impl Into<f64>) -> Option<f64> {
    (summary.runs > 0).then(|| number.into())
}

/// Returns `number`, or `None` if no member had a fault.
fn of_faulty(summary: &Summary, number: impl Into<f64>) -> Option<f64> {
    (summary.hurt > 0).then(|| number.into())
}

const GROUPS: &[(&str, &[Row])] = &[
    ("Startup", START),
    ("Detection of faults, from their onset", DETECTION),
    ("False positives, total of all runs", FALSE_POSITIVES),
    ("Cost", COST),
    ("Membership changes seen by one member", VIEWS),
    ("At the end", END),
];

const START: &[Row] = &[
    Row::count("runs", |s| Some(s.runs as f64)),
    Row::count("runs in which all members joined", |s| {
        of_runs(s, s.settled as f64)
    }),
    Row::time("time until all joined, median (s)", |s| {
        seconds(s.settling.median())
    }),
    Row::time("time until all joined, worst (s)", |s| {
        seconds(s.settling.worst())
    }),
];

const DETECTION: &[Row] = &[
    Row::count("member faults", |s| of_runs(s, s.hurt as f64)),
    Row::count("detected by at least one member", |s| {
        of_faulty(s, s.first.count() as f64)
    }),
    Row::count("detected by every member", |s| {
        of_faulty(s, s.everywhere.count() as f64)
    }),
    Row::time("first member, median (s)", |s| seconds(s.first.median())),
    Row::time("first member, 99 % (s)", |s| {
        seconds(s.first.quantile(0.99))
    }),
    Row::rare("first member, 99.9 % (s)", |s| seconds(p999(&s.first))),
    Row::time("first member, worst (s)", |s| seconds(s.first.worst())),
    Row::time("every member, median (s)", |s| {
        seconds(s.everywhere.median())
    }),
    Row::time("every member, 99 % (s)", |s| {
        seconds(s.everywhere.quantile(0.99))
    }),
    Row::rare("every member, 99.9 % (s)", |s| seconds(p999(&s.everywhere))),
    Row::time("every member, worst (s)", |s| seconds(s.everywhere.worst())),
];

const FALSE_POSITIVES: &[Row] = &[
    Row::expect_zero("false deaths", |s| of_runs(s, s.false_deaths as f64)),
    Row::expect_zero("false deaths reported by healthy members", |s| {
        of_runs(s, s.false_deaths_at_healthy as f64)
    }),
    Row::count("false suspicions", |s| {
        of_runs(s, s.false_suspicions as f64)
    }),
    Row::count("false unreachable hints", |s| {
        of_runs(s, s.false_hints as f64)
    }),
    Row::count("deaths of faulty but live members", |s| {
        of_runs(s, s.deaths_of_hurt as f64)
    }),
    Row::count("deaths of one faulty member, most", |s| {
        of_faulty(s, s.deaths_worst)
    }),
];

const COST: &[Row] = &[
    Row::new("packets sent, per member per second", 2, |s| {
        of_runs(s, s.traffic.packets_sent)
    }),
    Row::new("bytes sent, per member per second", 0, |s| {
        of_runs(s, s.traffic.bytes_sent)
    }),
    Row::new("bytes received, per member per second", 0, |s| {
        of_runs(s, s.traffic.bytes_received)
    }),
    Row::count("bytes a member sent in a second, peak", |s| {
        of_runs(s, s.traffic.bytes_sent_max as f64)
    }),
    Row::count("bytes a member received in a second, peak", |s| {
        of_runs(s, s.traffic.bytes_received_max as f64)
    }),
    Row::count("messages sent, all members, per run", |s| {
        of_runs(s, s.messages)
    }),
];

const VIEWS: &[Row] = &[
    Row::count("changes, median", |s| of_runs(s, s.changes.0)),
    Row::count("changes, most", |s| of_runs(s, s.changes.1)),
    Row::count("distinct cluster sizes, most", |s| {
        of_runs(s, s.sizes as f64)
    }),
];

const END: &[Row] = &[
    Row::new("health score, mean (0 best, 8 worst)", 2, |s| {
        of_runs(s, s.health.0)
    }),
    Row::count("health score, worst", |s| of_runs(s, s.health.1)),
    Row::time("time to agree after faults, median (s)", |s| {
        seconds(s.agreed_after.median())
    }),
    Row::time("time to agree after faults, worst (s)", |s| {
        seconds(s.agreed_after.worst())
    }),
    Row::expect_zero("runs that ended without agreement", |s| {
        of_runs(s, s.disagreeing as f64)
    }),
    Row::count("runs that ended without quorum", |s| {
        of_runs(s, s.without_quorum as f64)
    }),
    Row::expect_zero("violations of what must hold", |s| {
        of_runs(s, s.violated as f64)
    }),
];

#[cfg(test)]
mod tests;
