//! Writes the agreed state at version 7, as [notes](super::migrations).

use super::{
    AgreedTiming, Change, NOTE_PREFIX, Removal, Roster, ShortName, Signed, StateUpdate, Verdict,
    Version,
};
use crate::base::limits;
use crate::members::{Instance, Name};

/// A cut has at most one note of each kind, and each takes two changes.
pub(crate) const NOTE_CHANGES: usize = 8;

fn note(text: &str) -> Option<Name> {
    Name::new(&format!("{NOTE_PREFIX}{text}")).ok()
}

fn timing_note(agreed: AgreedTiming) -> Option<Name> {
    let ([tolerance, grace, lease], bound) = (agreed.timing.millis(), agreed.bound.as_millis());
    let [a, b, c] = agreed.kept_for.map(|name| name.map_or(0, |of| of.0));
    note(&format!(
        "timing {tolerance} {grace} {lease} {bound} {a} {b} {c}"
    ))
}

fn dismissal_note(name: &Name) -> Option<Name> {
    note(&format!("dismissed {}", ShortName::of(name).0))
}

/// Release 0.5 stores this kind without knowing it.
fn hold_note(version: Version) -> Option<Name> {
    note(&format!("held {}", u8::from(version.is_held)))
}

impl Roster {
    /// Adds an update to the changes of the next cut, and repeats the notes that these bring close
    /// to being forgotten.
    pub(super) fn add_notes(&self, update: &StateUpdate, changes: &mut Vec<Change>) {
        // A note needs a place in the view for a moment.
        if self.entries().len() >= limits::MEMBERS {
            return;
        }
        let is_at_risk = |note: &Name| self.may_forget(note, changes);
        let [timing, hold] = match changes.is_empty() {
            true => [None, None],
            false => self.lasting_notes().map(|note| note.filter(is_at_risk)),
        };
        let notes = [
            update.timing.and_then(timing_note).or(timing),
            update.version.and_then(hold_note).or(hold),
            update.dismissed.as_ref().and_then(dismissal_note),
            update
                .silent_voters
                .and_then(|places| note(&format!("silent {} {places}", self.epoch()))),
        ];
        let instance = Instance(self.head.view.next().0);
        for name in notes.into_iter().flatten() {
            changes.push(Change::Up {
                name: name.clone(),
                instance,
                removals: 0,
            });
            changes.push(Change::Left { name, instance });
        }
    }

    fn lasting_notes(&self) -> [Option<Name>; 2] {
        let hold = Some(self.state.version).filter(|of| of.is_held);
        [
            self.state.timing.and_then(timing_note),
            hold.and_then(hold_note),
        ]
    }

    fn may_forget(&self, note: &Name, changes: &[Change]) -> bool {
        let since = self.removed.get(note).map(|of| of.view);
        let later = self
            .removed_order
            .iter()
            .rev()
            .take_while(|of| Some(of.0) > since);
        let added = changes
            .iter()
            .filter(|of| matches!(of, Change::Dead { .. } | Change::Left { .. }));
        later.count() + added.count() > limits::REMOVALS / 4
    }

    /// Replaces the notes with the present state, in a roster that begins a configuration.
    pub(super) fn write_notes(&mut self) {
        self.delete_notes();
        let dismissed = self
            .removed()
            .filter(|of| of.is_dismissed)
            .map(|of| dismissal_note(&of.name));
        let notes: Vec<Name> = dismissed.chain(self.lasting_notes()).flatten().collect();
        let view = self.head.view;
        for name in notes {
            self.remember(Removal {
                name,
                instance: Instance(view.0),
                view,
                verdict: Verdict::Left,
                removals: 0,
                is_dismissed: false,
            });
        }
        self.read_notes();
    }

    /// The same roster at version 7.
    pub(crate) fn with_notes(&self) -> Roster {
        let mut roster = self.clone();
        roster.write_notes();
        roster
    }

    /// Whether the version rose within these cuts, and has fallen again. A member that has missed
    /// them may run release 0.5, which can decode only the resulting roster.
    pub(super) fn has_undone<'a>(&self, mut cuts: impl Iterator<Item = &'a Signed>) -> bool {
        !self.state.version.has_fields()
            && cuts.any(|(cut, _)| cut.version().is_some_and(Version::has_fields))
    }
}
