//! In which directions datagrams pass between this node and each buddy.
//!
//! The protocol does not use this: a round that a relay or a stream saved is a good round. It helps
//! operators find a firewall that blocks one direction.

use std::collections::BTreeSet;

use crate::base::{Time, limits};
use crate::members::Name;
use crate::members::ring::Rings;

/// Datagram connectivity between this node and one of its buddies.
///
/// ```
/// use muster_swim::{ContactInfo, Name, Time};
///
/// /// Whether a buddy sends but does not answer: the outbound direction may be blocked.
/// fn is_one_way(contact: &ContactInfo) -> bool {
///     contact.unanswered.is_some_and(|since| contact.heard > Some(since))
/// }
/// # let name = Name::new("bert")?;
/// let contact = ContactInfo { name, heard: None, answered: None, unanswered: Some(Time::ZERO) };
/// assert!(!is_one_way(&contact), "no datagram arrives from it either");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContactInfo {
    /// The buddy.
    pub name: Name,
    /// When any datagram last arrived from it, which shows that the inbound direction works.
    pub heard: Option<Time>,
    /// When it last answered a direct ping, which shows that both directions work.
    pub answered: Option<Time>,
    /// When the first ping since its last direct answer was sent.
    pub unanswered: Option<Time>,
}

/// Current and former buddies, at most [`limits::CONTACTS`].
#[derive(Debug, Default)]
pub(super) struct Contacts(Vec<ContactInfo>);

impl Contacts {
    /// The current buddies, in the order of their names.
    pub(super) fn list(&self, rings: &Rings) -> Vec<ContactInfo> {
        let info = |name: Name| {
            let known = self.0.iter().find(|known| known.name == name);
            known.cloned().unwrap_or_else(|| unknown(name))
        };
        rings.buddies().into_iter().map(info).collect()
    }

    pub(super) fn note_heard(&mut self, from: &str, rings: &Rings, now: Time) {
        if let Some(contact) = self.entry(from, rings) {
            contact.heard = Some(now);
        }
    }

    pub(super) fn note_pinged(&mut self, to: &str, rings: &Rings, now: Time) {
        if let Some(contact) = self.entry(to, rings) {
            contact.unanswered.get_or_insert(now);
        }
    }

    /// A member has answered a ping without a relay.
    pub(super) fn note_answered(&mut self, from: &str, rings: &Rings, now: Time) {
        if let Some(contact) = self.entry(from, rings) {
            (contact.answered, contact.unanswered) = (Some(now), None);
        }
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.0.len() <= limits::CONTACTS);
        let names: BTreeSet<&Name> = self.0.iter().map(|contact| &contact.name).collect();
        assert_eq!(names.len(), self.0.len(), "each buddy is kept once");
    }

    /// `None` for a member that is no buddy.
    fn entry(&mut self, name: &str, rings: &Rings) -> Option<&mut ContactInfo> {
        let places = (0..rings.ring_count())
            .flat_map(|ring| [rings.successor(ring), rings.predecessor(ring)]);
        let buddy = places.flatten().find(|buddy| buddy.as_str() == name)?;
        if let Some(at) = self.0.iter().position(|known| known.name == *buddy) {
            return self.0.get_mut(at);
        }
        if self.0.len() >= limits::CONTACTS {
            self.0.retain(|known| rings.is_buddy(&known.name));
        }
        self.0.push(unknown(buddy.clone()));
        self.0.last_mut()
    }
}

fn unknown(name: Name) -> ContactInfo {
    ContactInfo {
        name,
        heard: None,
        answered: None,
        unanswered: None,
    }
}
