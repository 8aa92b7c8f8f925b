//! The agreed state in the rosters and logs of data format 2. Every later release keeps this.
//!
//! That format has no fields, but *notes*. A note is a name that no member has, with a kind and
//! numbers. A cut admits it and removes it again, so that it stays among the roster's removals.

use std::collections::BTreeMap;
use std::time::Duration;

use super::state::AgreedState;
use super::{AgreedTiming, Removal, Roster, ShortName, Verdict, Version};
use crate::base::config::Timing;
use crate::base::limits;
use crate::members::{Instance, Name};

pub(crate) const NOTE_PREFIX: &str = "muster note: ";

pub(crate) fn is_note(name: &Name) -> bool {
    name.as_str().starts_with(NOTE_PREFIX)
}

fn parse(name: &Name) -> Option<(&str, Vec<u64>)> {
    let (kind, numbers) = name.as_str().strip_prefix(NOTE_PREFIX)?.split_once(' ')?;
    let numbers = numbers.split(' ').map_while(|word| word.parse().ok());
    Some((kind, numbers.collect()))
}

fn note(text: &str) -> Option<Name> {
    Name::new(&format!("{NOTE_PREFIX}{text}")).ok()
}

fn timing_note(agreed: AgreedTiming) -> Option<Name> {
    let ([tolerance, grace, lease], bound) = (agreed.timing.millis(), agreed.bound.as_millis());
    let [a, b, c] = agreed.kept_for.map(|name| name.map_or(0, |name| name.0));
    note(&format!(
        "timing {tolerance} {grace} {lease} {bound} {a} {b} {c}"
    ))
}

impl Version {
    /// The last one with notes.
    pub(super) const WITH_NOTES: Version = Version {
        number: 7,
        is_held: false,
    };

    pub(crate) fn has_notes(self) -> bool {
        self.number <= Version::WITH_NOTES.number
    }
}

impl Roster {
    /// Moves the state between notes and fields after a cut, as the version requires.
    pub(super) fn migrate_from(&mut self, before: Version) {
        match (before.has_notes(), self.state.version.has_notes()) {
            (false, false) => {}
            (true, true) => self.read_notes(),
            (true, false) => self.delete_notes(),
            (false, true) => self.write_notes(),
        }
    }

    /// Derives the agreed state from the latest note of each kind.
    pub(super) fn read_notes(&mut self) {
        let (mut state, mut dismissed) = (AgreedState::default(), BTreeMap::new());
        for (view, name) in &self.removed_order {
            let Some((kind, numbers)) = parse(name) else {
                continue;
            };
            match (kind, &numbers[..]) {
                ("timing", &[tolerance, grace, lease, bound, a, b, c, ..]) => {
                    state.timing = Some(AgreedTiming {
                        timing: Timing::from_millis([tolerance, grace, lease]),
                        bound: Duration::from_millis(bound).min(limits::LOCK_LEASE),
                        kept_for: [a, b, c].map(|hash| (hash != 0).then_some(ShortName(hash))),
                    })
                }
                ("silent", &[epoch, places, ..])
                    if *view > self.head.base && epoch == self.epoch().0 =>
                {
                    state.silent_voters = places
                }
                ("dismissed", &[hash, ..]) => _ = dismissed.insert(ShortName(hash), *view),
                ("held", &[is_held, ..]) => state.version.is_held = is_held == 1,
                _ => {}
            }
        }
        self.state = state;
        for removal in self.removed.values_mut() {
            removal.is_retired =
                dismissed.get(&ShortName::of(&removal.name)) >= Some(&removal.view);
        }
    }

    /// A log of release 0.6 may end with its downgrade. The timing must survive that, because it
    /// bounds the leases that are still running.
    fn write_notes(&mut self) {
        self.delete_notes();
        let dismissed = self.removed().filter(|removal| removal.is_retired);
        let dismissals =
            dismissed.map(|removal| note(&format!("dismissed {}", ShortName::of(&removal.name).0)));
        let timing = self.state.timing.and_then(timing_note);
        let hold = self.state.version.is_held.then(|| note("held 1")).flatten();
        let notes: Vec<Name> = dismissals.chain([timing, hold]).flatten().collect();
        let view = self.head.view;
        for name in notes {
            self.remember(Removal {
                name,
                instance: Instance(view.0),
                view,
                verdict: Verdict::Left,
                removals: 0,
                is_retired: false,
            });
        }
        self.read_notes();
    }

    pub(super) fn delete_notes(&mut self) {
        self.removed.retain(|name, _| !is_note(name));
        self.removed_order.retain(|(_, name)| !is_note(name));
    }
}
