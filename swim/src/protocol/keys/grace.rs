//! Keeps a removed key only while a member that was absent at the removal may return with it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Keys;
use crate::agreement::Ticket;
use crate::base::Time;
use crate::members::Name;
use crate::runtime::{Context, KeyChange};
use crate::wire::encryption::KeyId;

const INTERVAL: Duration = Duration::from_secs(5);

/// The keys that this node has removed, each with the members that still need it.
#[derive(Debug, Default)]
pub(super) struct Graces {
    keys: Vec<(KeyId, BTreeSet<Name>)>,
    pub(super) next_review: Option<Time>,
}

impl Keys {
    /// Removes a key, with a grace of at most `longest`.
    pub(crate) fn retire(&mut self, id: KeyId, longest: Duration, cx: &mut Context<'_>) -> Ticket {
        let absent = absent(cx);
        let grace = if absent.is_empty() {
            Duration::ZERO
        } else {
            longest
        };
        let ticket = self.change(
            KeyChange::Remove {
                id,
                grace,
                force: false,
            },
            cx,
        );
        if !grace.is_zero() && cx.crypto.has(id) {
            self.graces.keys.push((id, absent));
            self.graces.next_review = Some(cx.now + INTERVAL);
        }
        ticket
    }

    pub(crate) fn awaited(&self, id: KeyId) -> impl Iterator<Item = &Name> {
        self.graces
            .keys
            .iter()
            .filter(move |of| of.0 == id)
            .flat_map(|of| &of.1)
    }

    /// The operator has given this key a grace of their own.
    pub(super) fn forget_grace(&mut self, id: KeyId) {
        self.graces.keys.retain(|of| of.0 != id);
    }

    pub(super) fn review_graces(&mut self, cx: &mut Context<'_>) {
        if self
            .graces
            .next_review
            .take_if(|at| *at <= cx.now)
            .is_none()
        {
            return;
        }
        if self.rotation.is_none() {
            let absent = absent(cx);
            self.graces.keys.retain_mut(|(id, awaited)| {
                awaited.retain(|name| absent.contains(name));
                cx.crypto.has(*id) && cx.crypto.keyring().is_some_and(|ring| !ring.keeps(*id))
            });
            if let Some(&(id, _)) = self.graces.keys.iter().find(|of| of.1.is_empty()) {
                let removal = KeyChange::Remove {
                    id,
                    grace: Duration::ZERO,
                    force: false,
                };
                self.start_rotation(None, removal, None, cx);
            }
        }
        self.graces.next_review = (!self.graces.keys.is_empty()).then(|| cx.now + INTERVAL);
    }
}

/// The members that have died or stopped, and are not retired.
fn absent(cx: &Context<'_>) -> BTreeSet<Name> {
    let Some(roster) = cx.agreed.roster() else {
        return BTreeSet::new();
    };
    let is_silent = |name: &&Name| {
        cx.members
            .get(name.as_str())
            .is_none_or(|of| !of.statement.status.is_present())
    };
    let undecided = roster.entries().iter().map(|of| &of.name).filter(is_silent);
    roster.absent().chain(undecided).cloned().collect()
}
