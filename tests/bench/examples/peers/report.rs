//! The report: a Markdown table.

use std::fmt::Write as _;

use crate::figures::{Figures, number};
use crate::peer::Peer;

/// The information above the table.
pub(crate) struct Heading {
    pub(crate) command: String,
    pub(crate) repetitions: usize,
    pub(crate) seconds: u64,
    pub(crate) peers: Vec<(Peer, Result<String, String>)>,
}

pub(crate) fn table(heading: &Heading, figures: &Figures) -> String {
    let mut page = format!(
        "# Comparison with other programs\n\n`{}`. Repetitions: {}. Faults and the quiet period \
         last {} s. Cells show the median and the range. docs/benchmarks.md describes the \
         method.\n\n",
        heading.command, heading.repetitions, heading.seconds
    );
    for (peer, version) in &heading.peers {
        let _ = match version {
            Ok(version) => writeln!(page, "- {peer}: {version}"),
            Err(why) => writeln!(page, "- {peer}: left out; {why}"),
        };
    }
    page.push_str("\n| | members |");
    for (peer, _) in &heading.peers {
        let _ = write!(page, " {peer} |");
    }
    let rule = "---|".repeat(heading.peers.len() + 5);
    let _ = writeln!(page, " muster/serf | target | reached |\n|{rule}");
    for (figure, size, values) in figures.lines() {
        let _ = write!(page, "| {} | {size} |", figure.title());
        for (peer, _) in &heading.peers {
            let shown = values.get(peer).map_or("-".to_owned(), |it| it.shown());
            let _ = write!(page, " {shown} |");
        }
        let ratio = Figures::ratio(values).map_or("-".to_owned(), number);
        let (mark, reached) = Figures::judged(figure, size, values);
        let reached = reached.map_or("-", |reached| if reached { "yes" } else { "**no**" });
        let _ = writeln!(page, " {ratio} | {mark} | {reached} |");
    }
    page
}

#[cfg(test)]
mod tests {
    use super::{Heading, table};
    use crate::figures::{Figure, Figures};
    use crate::peer::Peer;

    #[test]
    fn the_report_shows_reached_targets_and_skipped_peers() {
        let mut figures = Figures::default();
        figures.add(Figure::CutHint, 10, Peer::MUSTER, 0.5);
        figures.add(Figure::CutHint, 10, Peer::SERF, 4.0);
        let heading = Heading {
            command: "tests/bench/peers".to_owned(),
            repetitions: 1,
            seconds: 60,
            peers: vec![
                (Peer::MUSTER, Ok("1".to_owned())),
                (Peer::SERF, Ok("2".to_owned())),
                (Peer::FOCA, Err("it is not built".to_owned())),
            ],
        };
        let page = table(&heading, &figures);
        let title = Figure::CutHint.title();
        let line = "10 | 0.50 | 4.00 | - | 0.12 | 0.6 median, 1.2 worst | yes |";
        assert!(page.contains(&format!("| {title} | {line}")), "{page}");
        assert!(page.contains("- foca: left out; it is not built"), "{page}");
    }
}
