//! Agreed state other than the membership, in a form that all releases keep.
//!
//! A note is a name that no member has. A cut admits it and removes it again, with the view as its
//! instance. An earlier release then stores, signs and passes it on among the removals, and shows
//! it to nobody, because it has no record.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::{Change, Epoch, Removal, View};
use crate::base::config::Timing;
use crate::base::limits;
use crate::members::{Instance, Name};

pub(crate) const NOTE_PREFIX: &str = "muster note: ";

/// The timing of the cluster (design: Agreed timing).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AgreedTiming {
    pub(crate) timing: Timing,
    /// No lease of a lock has more time left. It falls later than the timing does.
    pub(crate) bound: Duration,
    /// For each value: the absent member for which it is kept.
    pub(crate) kept_for: [Option<ShortName>; 3],
}

/// Stands for a member in a note, which has no room for whole names. It is never zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortName(u64);

impl ShortName {
    pub(crate) fn of(name: &Name) -> ShortName {
        ShortName(xxh3_64(name.as_str().as_bytes()) >> 24 | 1)
    }
}

/// The voters that are alive, but whose grants do not reach the coordinator of this epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SilentVoters {
    pub(crate) epoch: Epoch,
    /// A bit for each position among the voters.
    pub(crate) places: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Note {
    Timing(AgreedTiming),
    Silent(SilentVoters),
    /// An operator has removed this member, so it is not expected back.
    Dismissed(ShortName),
}

impl Note {
    /// The changes that record this note in the cut that leads to `view`.
    pub(crate) fn changes(self, view: View) -> [Change; 2] {
        let (name, instance) = (self.name(), Instance(view.0));
        [
            Change::Up {
                name: name.clone(),
                instance,
                removals: 0,
            },
            Change::Left { name, instance },
        ]
    }

    pub(super) fn name(self) -> Name {
        let text = match self {
            Note::Timing(AgreedTiming {
                timing,
                bound,
                kept_for,
            }) => {
                let ([tolerance, grace, lease], bound) = (timing.millis(), bound.as_millis());
                let [a, b, c] = kept_for.map(|name| name.map_or(0, |of| of.0));
                format!("timing {tolerance} {grace} {lease} {bound} {a} {b} {c}")
            }
            Note::Silent(SilentVoters { epoch, places }) => format!("silent {epoch} {places}"),
            Note::Dismissed(ShortName(hash)) => format!("dismissed {hash}"),
        };
        Name::new(&format!("{NOTE_PREFIX}{text}")).expect("a note is short and printable")
    }

    /// A later release may append numbers, and add kinds.
    fn parse(name: &Name) -> Option<Note> {
        let (kind, numbers) = name.as_str().strip_prefix(NOTE_PREFIX)?.split_once(' ')?;
        let numbers: Vec<u64> = numbers
            .split(' ')
            .map_while(|word| word.parse().ok())
            .collect();
        match (kind, &numbers[..]) {
            ("timing", &[tolerance, grace, lease, bound, a, b, c, ..]) => {
                Some(Note::Timing(AgreedTiming {
                    timing: Timing::from_millis([tolerance, grace, lease]),
                    bound: Duration::from_millis(bound).min(limits::LOCK_LEASE),
                    kept_for: [a, b, c].map(|hash| (hash != 0).then_some(ShortName(hash))),
                }))
            }
            ("silent", &[epoch, places, ..]) => Some(Note::Silent(SilentVoters {
                epoch: Epoch(epoch),
                places,
            })),
            _ => None,
        }
    }
}

pub(crate) fn is_note(name: &Name) -> bool {
    name.as_str().starts_with(NOTE_PREFIX)
}

/// The latest note of each kind among a roster's removals, with its view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Notes {
    pub(super) timing: Option<(View, AgreedTiming)>,
    pub(super) silent: Option<(View, SilentVoters)>,
}

impl Notes {
    pub(super) fn add(&mut self, Removal { name, view, .. }: &Removal) {
        match Note::parse(name) {
            Some(Note::Timing(new)) if self.timing.is_none_or(|old| old.0 < *view) => {
                self.timing = Some((*view, new))
            }
            Some(Note::Silent(new)) if self.silent.is_none_or(|old| old.0 < *view) => {
                self.silent = Some((*view, new))
            }
            Some(_) | None => {}
        }
    }

    pub(super) fn forget(&mut self, name: &Name, view: View) {
        match Note::parse(name) {
            Some(Note::Timing(_)) => self.timing = self.timing.filter(|old| old.0 != view),
            Some(Note::Silent(_)) => self.silent = self.silent.filter(|old| old.0 != view),
            Some(Note::Dismissed(_)) | None => {}
        }
    }
}
