//! Reads the agreed state in the rosters and logs of data format 2. Every later release keeps this.
//!
//! That format has no fields, but *notes*. A note is a name that no member has, with a kind and
//! numbers. A cut admits it and removes it again, so that it stays among the roster's removals.

use std::collections::BTreeMap;
use std::time::Duration;

use super::state::AgreedState;
use super::{AgreedTiming, Roster, ShortName};
use crate::base::config::Timing;
use crate::base::limits;
use crate::members::Name;

pub(crate) const NOTE_PREFIX: &str = "muster note: ";

pub(crate) fn is_note(name: &Name) -> bool {
    name.as_str().starts_with(NOTE_PREFIX)
}

fn parse(name: &Name) -> Option<(&str, Vec<u64>)> {
    let (kind, numbers) = name.as_str().strip_prefix(NOTE_PREFIX)?.split_once(' ')?;
    let numbers = numbers.split(' ').map_while(|word| word.parse().ok());
    Some((kind, numbers.collect()))
}

impl Roster {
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
            removal.is_dismissed =
                dismissed.get(&ShortName::of(&removal.name)) >= Some(&removal.view);
        }
    }

    /// The state has moved into fields.
    pub(super) fn delete_notes(&mut self) {
        self.removed.retain(|name, _| !is_note(name));
        self.removed_order.retain(|(_, name)| !is_note(name));
    }
}
