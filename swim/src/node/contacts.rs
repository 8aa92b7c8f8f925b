//! Datagram connectivity with each buddy, per direction.
//!
//! The protocol does not use this: a probe round also succeeds through a relay or a stream. It
//! exists to diagnose networks in which one direction is blocked.

use super::Node;
use crate::limits;
use crate::members::Name;
use crate::time::Time;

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

/// A current or former buddy.
#[derive(Debug)]
struct Contact {
    name: Name,
    heard: Option<Time>,
    answered: Option<Time>,
    unanswered: Option<Time>,
}

/// The buddies of a node, at most [`limits::CONTACTS`].
#[derive(Debug, Default)]
pub(super) struct Contacts(Vec<Contact>);

impl Contacts {
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Asserts the invariants.
    pub(super) fn check_invariants(&self) {
        assert!(self.0.len() <= limits::CONTACTS);
        let mut names: Vec<&Name> = self.0.iter().map(|contact| &contact.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), self.0.len(), "each buddy is kept once");
    }
}

impl Node {
    /// Datagram connectivity with each buddy, sorted by name. See the example of
    /// [`Node::handle_datagram`].
    pub fn contacts(&self) -> Vec<ContactInfo> {
        let buddies = self.table.rings().buddies().into_iter();
        let info = |name: Name| {
            let known = self.contacts.0.iter().find(|known| known.name == name);
            ContactInfo {
                heard: known.and_then(|known| known.heard),
                answered: known.and_then(|known| known.answered),
                unanswered: known.and_then(|known| known.unanswered),
                name,
            }
        };
        buddies.map(info).collect()
    }

    /// Records a datagram from `from`.
    pub(super) fn on_heard(&mut self, from: &str, now: Time) {
        if let Some(contact) = self.contact(from) {
            contact.heard = Some(now);
        }
    }

    /// Records a ping to `to`.
    pub(super) fn on_asked(&mut self, to: &str, now: Time) {
        if let Some(contact) = self.contact(to) {
            contact.unanswered.get_or_insert(now);
        }
    }

    /// Records a direct answer from `from`.
    pub(super) fn on_answered(&mut self, from: &str, now: Time) {
        if let Some(contact) = self.contact(from) {
            (contact.answered, contact.unanswered) = (Some(now), None);
        }
    }

    /// The entry for a buddy, created on demand. `None` for any other member.
    fn contact(&mut self, name: &str) -> Option<&mut Contact> {
        let rings = self.table.rings();
        let places = (0..rings.ring_count())
            .flat_map(|ring| [rings.successor(ring), rings.predecessor(ring)]);
        let mut buddies = places.flatten();
        let buddy = buddies.find(|buddy| buddy.as_str() == name)?;
        let known = &mut self.contacts.0;
        if let Some(at) = known.iter().position(|known| known.name == *buddy) {
            return known.get_mut(at);
        }
        let new = Contact {
            name: buddy.clone(),
            heard: None,
            answered: None,
            unanswered: None,
        };
        if known.len() >= limits::CONTACTS {
            let buddies = rings.buddies();
            known.retain(|known| buddies.contains(&known.name));
        }
        known.push(new);
        known.last_mut()
    }
}
