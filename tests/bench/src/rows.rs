//! The rows that the time and memory tables share.

use crate::case::{Case, DatagramCase, Input};
use crate::join::JoinCase;
use crate::lookups::{Lookup, LookupCase};
use crate::ours::Ours;
use crate::pair::{OurPair, TheirPair};
use crate::theirs::Theirs;

/// Sizes of the clusters that are measured.
pub const SIZES: [usize; 3] = [10, 1_000, 10_000];

/// One line of a table.
pub struct Row {
    /// The operation.
    pub name: &'static str,
    /// The cluster size.
    pub members: usize,
    /// Muster's case.
    pub ours: Box<dyn Case>,
    /// The case for `foca`, if it has an equivalent.
    pub theirs: Option<Box<dyn Case>>,
}

/// The command-line options.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Take only a few samples.
    pub smoke: bool,
    /// Only rows whose name contains this.
    only: Option<String>,
    /// Only clusters of this size.
    members: Option<usize>,
}

impl Options {
    /// Parses the arguments of this process.
    pub fn parse() -> Result<Options, String> {
        let mut options = Options::default();
        let mut arguments = std::env::args().skip(1);
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or(format!("{argument} needs a value"));
            match argument.as_str() {
                "--smoke" => options.smoke = true,
                "--only" => options.only = Some(value()?),
                "--members" => {
                    let members = value()?.parse();
                    options.members = Some(members.map_err(|_| "--members needs a number")?);
                }
                other => {
                    return Err(format!(
                        "unknown option {other:?}; see the usage at the top of tests/bench/run"
                    ));
                }
            }
        }
        Ok(options)
    }

    /// The selected cluster sizes.
    pub fn sizes(&self) -> Vec<usize> {
        let wanted = |size: &usize| self.members.is_none_or(|only| only == *size);
        SIZES.into_iter().filter(wanted).collect()
    }

    /// The value of `--members`.
    pub fn only_members(&self) -> Option<usize> {
        self.members
    }

    /// Whether rows with this name are selected.
    pub fn wants(&self, name: &str) -> bool {
        self.only
            .as_ref()
            .is_none_or(|only| name.contains(only.as_str()))
    }
}

/// Builds and visits each selected row in turn, so that only one is in memory at a time.
pub fn each_row(options: &Options, mut visit: impl FnMut(Row)) {
    const QUIET: &str = "quiet probe, both ends";
    if options.wants(QUIET) && options.members.is_none() {
        let (ours, theirs) = (Box::new(OurPair::new()), Box::new(TheirPair::new()));
        visit(Row {
            name: QUIET,
            members: 2,
            ours,
            theirs: Some(theirs),
        });
    }
    for input in Input::ALL {
        each_size(options, input.as_str(), |members| {
            let ours = Box::new(DatagramCase::<Ours>::new(input, members));
            let theirs = Box::new(DatagramCase::<Theirs>::new(input, members));
            visit(Row {
                name: input.as_str(),
                members,
                ours,
                theirs: Some(theirs),
            });
        });
    }
    const JOIN: &str = "join over a stream, each";
    each_size(options, JOIN, |members| {
        visit(Row {
            name: JOIN,
            members,
            ours: Box::new(JoinCase::new(members)),
            theirs: None,
        });
    });
    for lookup in Lookup::ALL {
        let name = lookup.as_str();
        each_size(options, name, |members| {
            let ours = Box::new(LookupCase::new(lookup, members));
            visit(Row {
                name,
                members,
                ours,
                theirs: None,
            });
        });
    }
}

fn each_size(options: &Options, name: &str, mut visit: impl FnMut(usize)) {
    if options.wants(name) {
        options.sizes().into_iter().for_each(&mut visit);
    }
}

/// The median, or the upper of the two middle values.
pub fn median(mut measured: Vec<f64>) -> f64 {
    measured.sort_by(f64::total_cmp);
    measured[measured.len() / 2]
}
