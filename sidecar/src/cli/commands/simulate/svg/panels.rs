//! The contents of the report's plots, as plain data.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use muster_swim::sim::scenario::{Scenario, Series, Spread, Step, Whom};

use super::super::results::{Column, Results, plural};

/// The maximum number of member lines in one plot.
const MAX_LINES: usize = 200;

/// The maximum number of points in a curve. A screen cannot show more.
const MAX_POINTS: usize = 600;

/// The maximum number of step markers. More would hide the plot.
const MAX_MARKS: usize = 60;

/// A colour as red, green and blue.
pub(super) type Colour = (u8, u8, u8);

/// A dark and a light colour for each column, from Okabe and Ito's colour-blind-safe palette.
const COLOURS: [(Colour, Colour); 2] = [
    ((0, 114, 178), (86, 180, 233)),
    ((213, 94, 0), (230, 159, 0)),
];

/// The colour of step markers.
const GREY: Colour = (150, 150, 150);

/// One plot.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Panel {
    pub(super) title: String,
    /// One sentence below the title.
    pub(super) caption: String,
    pub(super) legend: Vec<(Colour, String)>,
    /// The axis labels, with units.
    pub(super) axes: [&'static str; 2],
    pub(super) x: Range<f64>,
    pub(super) y: Range<f64>,
    /// The times at which steps begin, drawn as vertical lines.
    pub(super) marks: Vec<f64>,
    pub(super) lines: Vec<Line>,
    /// The message to show if there is no data.
    pub(super) nothing: Option<String>,
}

/// One line of a plot.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Line {
    pub(super) colour: Colour,
    /// 0 to 1.
    pub(super) opacity: f64,
    /// In pixels.
    pub(super) width: u32,
    pub(super) points: Vec<(f64, f64)>,
}

/// Plots the cluster size that each member saw over time. Each column gets a plot, on the same
/// axes.
pub(super) fn members(results: &Results<'_>) -> Vec<Panel> {
    let all_series = || {
        results
            .columns
            .iter()
            .filter_map(|c| c.summary.series.as_ref())
    };
    let longest = all_series().map(length).fold(0.0, f64::max);
    let x = 0.0..if longest > 0.0 { longest } else { 1.0 };
    let y = sizes(all_series());
    let columns = results.columns.iter().zip(COLOURS);
    columns
        .map(|(column, (colour, _))| members_of(results, column, colour, x.clone(), y.clone()))
        .collect()
}

fn members_of(
    results: &Results<'_>,
    column: &Column<'_>,
    colour: Colour,
    x: Range<f64>,
    y: Range<f64>,
) -> Panel {
    let (marks, legend) = marks(results.scenario, x.end);
    let mut panel = Panel {
        title: titled(results, "Cluster size as seen by each member", column),
        caption: String::new(),
        legend,
        axes: ["time (s)", "members present"],
        x,
        y,
        marks,
        lines: Vec::new(),
        nothing: None,
    };
    let series = column.summary.series.as_ref();
    match series.filter(|series| !series.present.is_empty()) {
        Some(series) => {
            let sequences = sequences(series);
            let kept = sequences.len().min(MAX_LINES);
            let whose = lines_of(series.present.len(), sequences.len(), kept);
            panel.caption = format!("{whose}; {}.", first_run(results));
            for position in 0..kept {
                let (sequence, count) = sequences[position * sequences.len() / kept];
                let opacity = opacity(count, series.present.len());
                let strokes = strokes(sequence, series.step.as_secs_f64());
                panel.lines.extend(strokes.into_iter().map(|points| Line {
                    colour,
                    opacity,
                    width: 1,
                    points,
                }));
            }
        }
        None => panel.nothing = Some("No run recorded the cluster size.".to_owned()),
    }
    panel
}

/// Plots the cumulative distribution of detection times.
pub(super) fn detection(results: &Results<'_>) -> Panel {
    let spreads = results
        .columns
        .iter()
        .zip(COLOURS)
        .flat_map(|(column, (dark, light))| {
            let summary = column.summary;
            let name = prefix(results, column);
            [
                // The light line is wider, so that it stays visible under the dark one.
                (
                    &summary.first,
                    summary.hurt,
                    (light, 5),
                    format!("{name}first member"),
                ),
                (
                    &summary.everywhere,
                    summary.hurt,
                    (dark, 2),
                    format!("{name}every member"),
                ),
            ]
        });
    let spreads: Vec<_> = spreads.collect();
    let worst = spreads
        .iter()
        .filter_map(|(spread, ..)| spread.worst())
        .max();
    let right = worst.map_or(0.0, |worst| worst.as_secs_f64() * 1.05);
    let right = if right > 0.0 { right } else { 1.0 };
    let hurt: usize = results
        .columns
        .iter()
        .map(|column| column.summary.hurt)
        .sum();
    let nothing = match (hurt, worst) {
        (0, _) => Some("No member had a fault.".to_owned()),
        (_, None) => Some(format!(
            "None of {} was detected.",
            plural(hurt, "faulty member")
        )),
        (_, Some(_)) => None,
    };
    Panel {
        title: "Time from the onset of a fault to its detection".to_owned(),
        caption:
            "All faulty members of all runs. A curve stays below 100 % if some were not detected."
                .to_owned(),
        legend: spreads
            .iter()
            .filter(|(_, hurt, ..)| *hurt > 0)
            .map(|(spread, hurt, (colour, _), name)| {
                (*colour, format!("{name} ({} of {hurt})", spread.count()))
            })
            .collect(),
        axes: ["time since the onset (s)", "faulty members detected (%)"],
        x: 0.0..right,
        y: 0.0..105.0,
        marks: Vec::new(),
        lines: spreads
            .iter()
            .filter(|(spread, ..)| spread.count() > 0)
            .map(|(spread, hurt, (colour, width), _)| Line {
                colour: *colour,
                opacity: 1.0,
                width: *width,
                points: distribution(spread, *hurt, right),
            })
            .collect(),
        nothing,
    }
}

/// Plots the traffic per member over time.
pub(super) fn traffic(results: &Results<'_>) -> Panel {
    let seconds = |column: &Column<'_>| column.summary.traffic.each_second.len();
    let longest = results.columns.iter().map(seconds).max().unwrap_or(0);
    let pooled = longest.div_ceil(MAX_POINTS).max(1);
    let lines: Vec<Line> = results
        .columns
        .iter()
        .zip(COLOURS)
        .filter(|(column, _)| seconds(column) > 0)
        .map(|(column, (colour, _))| Line {
            colour,
            opacity: 0.9,
            width: 2,
            points: rates(
                &column.summary.traffic.each_second,
                results.scenario.members,
                pooled,
            ),
        })
        .collect();
    let values = lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.1);
    let top = values.fold(0.0, f64::max) * 1.1;
    let (marks, mut legend) = marks(results.scenario, longest as f64);
    if results.columns.len() > 1 {
        let columns = results.columns.iter().zip(COLOURS);
        legend.splice(
            ..0,
            columns.map(|(column, (colour, _))| (colour, column.name.to_owned())),
        );
    }
    let over = match pooled {
        1 => "each second".to_owned(),
        pooled => format!("means of {pooled} s"),
    };
    Panel {
        title: "Traffic".to_owned(),
        caption: format!(
            "Bytes sent, averaged over all members; {over}; {}.",
            first_run(results)
        ),
        legend,
        axes: ["time (s)", "bytes per member per second"],
        x: 0.0..longest.max(1) as f64,
        y: 0.0..if top > 0.0 { top } else { 1.0 },
        marks,
        nothing: lines.is_empty().then(|| "Nothing was sent.".to_owned()),
        lines,
    }
}

fn first_run(results: &Results<'_>) -> String {
    match results.seeds.first() {
        Some(seed) => format!("the run of seed {seed}"),
        None => "no run".to_owned(),
    }
}

/// Appends the column's name to `title` if there are two columns.
fn titled(results: &Results<'_>, title: &str, column: &Column<'_>) -> String {
    match results.columns.len() {
        0 | 1 => title.to_owned(),
        2.. => format!("{title}: {}", column.name),
    }
}

fn prefix(results: &Results<'_>, column: &Column<'_>) -> String {
    match results.columns.len() {
        0 | 1 => String::new(),
        2.. => format!("{}: ", column.name),
    }
}

/// The times at which steps begin, up to `seconds`, and their legend entry.
fn marks(scenario: &Scenario, seconds: f64) -> (Vec<f64>, Vec<(Colour, String)>) {
    let begins = |step: &Step| {
        let at = step.at.as_secs_f64();
        let every = step.every.map(|every| every.as_secs_f64());
        let times = every.map_or(1, |_| step.times.unwrap_or(u32::MAX));
        let starts = (0..times).map(move |time| at + f64::from(time) * every.unwrap_or(0.0));
        let (spacing, members) = (step.spacing.as_secs_f64(), one_by_one(step, scenario));
        starts
            .take_while(move |start| *start <= seconds)
            .take(MAX_MARKS + 1)
            .flat_map(move |start| (0..members).map(move |place| start + place as f64 * spacing))
            .filter(move |at| *at <= seconds)
            .take(MAX_MARKS + 1)
    };
    let marks: Vec<f64> = scenario.steps.iter().flat_map(begins).collect();
    if marks.is_empty() || marks.len() > MAX_MARKS {
        return (Vec::new(), Vec::new());
    }
    let mut words: Vec<&str> = Vec::new();
    for step in &scenario.steps {
        let word = step.what.as_str();
        if !words.contains(&word) {
            words.push(word);
        }
    }
    (marks, vec![(GREY, format!("begins: {}", words.join(", ")))])
}

/// The number of members that a step affects one after another, or 1 if it is simultaneous.
fn one_by_one(step: &Step, scenario: &Scenario) -> usize {
    if step.spacing.is_zero() {
        return 1;
    }
    match &step.whom {
        Whom::All => scenario.members,
        Whom::Named(names) => names.len(),
        Whom::Some(count) => *count,
        Whom::Share(share) => (share * scenario.members as f64).ceil() as usize,
    }
}

fn lines_of(members: usize, sequences: usize, kept: usize) -> String {
    let members = plural(members, "member");
    if kept < sequences {
        format!("{kept} lines, sampled evenly from {members}; darker lines stand for more members")
    } else {
        format!("One line for each of {members}; darker where more members agree")
    }
}

fn length(series: &Series) -> f64 {
    let samples = series
        .present
        .iter()
        .map(|(_, samples)| samples.len())
        .max();
    samples.unwrap_or(0).saturating_sub(1) as f64 * series.step.as_secs_f64()
}

/// The range of the y axis: all sizes with a margin, extended to 0 if that is close.
fn sizes<'a>(all: impl Iterator<Item = &'a Series>) -> Range<f64> {
    let present = all.flat_map(|series| &series.present);
    let sizes = present.flat_map(|(_, samples)| samples.iter().flatten().copied());
    let (mut low, mut high) = (u32::MAX, 0);
    for size in sizes {
        (low, high) = (low.min(size), high.max(size));
    }
    let (low, high) = (f64::from(low.min(high)), f64::from(high));
    let room = (0.1 * (high - low)).max(1.0);
    let bottom = if low - room < high / 2.0 {
        0.0
    } else {
        low - room
    };
    bottom..high + room
}

/// The distinct sequences of sizes and the number of members that saw each, in member order.
fn sequences(series: &Series) -> Vec<(&[Option<u32>], usize)> {
    let mut places: BTreeMap<&[Option<u32>], usize> = BTreeMap::new();
    let mut sequences: Vec<(&[Option<u32>], usize)> = Vec::new();
    for (_, samples) in &series.present {
        let place = *places.entry(samples).or_insert(sequences.len());
        match sequences.get_mut(place) {
            Some((_, count)) => *count += 1,
            None => sequences.push((samples, 1)),
        }
    }
    sequences
}

/// The opacity of `count` overlapping lines, with a minimum so that a single one is visible.
fn opacity(count: usize, members: usize) -> f64 {
    let one = (8.0 / members.max(1) as f64).clamp(0.02, 0.6);
    let through = (0..count.min(1000)).fold(1.0, |through, _| through * (1.0 - one));
    let opacity: f64 = (1.0 - through).max(0.25);
    (opacity * 100.0).round() / 100.0
}

/// Converts samples into step lines, with a gap wherever a sample is missing.
fn strokes(sequence: &[Option<u32>], step: f64) -> Vec<Vec<(f64, f64)>> {
    let mut strokes: Vec<Vec<(f64, f64)>> = Vec::new();
    let mut before = None;
    for (index, size) in sequence.iter().enumerate() {
        let at = index as f64 * step;
        let y = size.map(f64::from);
        if before != y {
            // The previous size held until now.
            if let (Some(last), Some(stroke)) = (before, strokes.last_mut()) {
                stroke.push((at, last));
            }
            match (y, strokes.last_mut()) {
                (Some(y), Some(stroke)) if before.is_some() => stroke.push((at, y)),
                (Some(y), _) => strokes.push(vec![(at, y)]),
                (None, _) => {}
            }
        }
        before = y;
    }
    if let (Some(last), Some(stroke)) = (before, strokes.last_mut()) {
        stroke.push((sequence.len().saturating_sub(1) as f64 * step, last));
    }
    strokes
}

/// The percentage of the `hurt` members that were detected by each time, as a step line up to
/// `right`.
fn distribution(spread: &Spread, hurt: usize, right: f64) -> Vec<(f64, f64)> {
    let sorted = spread.sorted();
    let percent = |count: usize| 100.0 * count as f64 / hurt.max(1) as f64;
    let stride = sorted.len().div_ceil(MAX_POINTS).max(1);
    let mut points = vec![(0.0, 0.0)];
    let mut known = 0;
    let last = sorted.len().saturating_sub(1);
    for (index, time) in sorted.iter().map(Duration::as_secs_f64).enumerate() {
        if index % stride == 0 || index == last {
            points.push((time, percent(known)));
            known = index + 1;
            points.push((time, percent(known)));
        }
    }
    points.push((right, percent(known)));
    points
}

/// The bytes per member per second, as a step line averaged over `pooled` seconds.
fn rates(each_second: &[u64], members: usize, pooled: usize) -> Vec<(f64, f64)> {
    let mut points = Vec::new();
    for (index, seconds) in each_second.chunks(pooled).enumerate() {
        let rate = seconds.iter().sum::<u64>() as f64 / (seconds.len() * members.max(1)) as f64;
        let from = (index * pooled) as f64;
        points.push((from, rate));
        points.push((from + seconds.len() as f64, rate));
    }
    points
}
