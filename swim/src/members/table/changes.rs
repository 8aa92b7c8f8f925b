//! Which members have changed, for a caller that keeps a copy of the table.

use super::{Name, Table};

impl Table {
    /// Every member counts as changed at first.
    pub(crate) fn track_changes(&mut self) {
        self.changes = Some(
            self.iter()
                .map(|of| of.statement.record.name.clone())
                .collect(),
        );
    }

    pub(crate) fn note_change(&mut self, name: &Name) {
        if let Some(changes) = &mut self.changes {
            changes.insert(name.clone());
        }
    }

    pub(crate) fn poll_change(&mut self) -> Option<Name> {
        self.changes.as_mut()?.pop_first()
    }
}
