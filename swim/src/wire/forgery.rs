//! False messages that a holder of the cluster key can send about a member. Tests use them to check
//! that the member survives.

use crate::agreed_state::{Change, Cut, Finding, Lineage, SignedHash, View, VoterKey};
use crate::base::ProbeFailure;
use crate::members::{Incarnation, Instance, Name, Status};
use crate::wire::{CoordinatorMessage, Message, Update};

/// One instance of a member, as other members know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Person {
    /// The member's name.
    pub name: Name,
    /// Its instance.
    pub instance: Instance,
    /// Its incarnation.
    pub incarnation: Incarnation,
}

/// A message with its claimed sender, which may be forged.
#[derive(Clone, Debug)]
pub(crate) struct FalseMessage<'a> {
    pub(crate) by: &'a Person,
    pub(crate) message: Message,
    pub(crate) updates: Vec<Update>,
}

fn claim(of: &Person, incarnation: Incarnation, status: Status, by: &Name) -> Update {
    Update::Claim {
        name: of.name.clone(),
        instance: of.instance,
        incarnation,
        status,
        by: by.clone(),
        refused: vec![by.clone()],
    }
}

/// Returns every message that `liar` can send against `victim`: under its own name, under the
/// victim's name, and as a cut after `view` that removes the victim.
pub(crate) fn slander<'a>(
    liar: &'a Person,
    victim: &'a Person,
    (lineage, view): (Lineage, View),
) -> Vec<FalseMessage<'a>> {
    let now = victim.incarnation;
    let next = Incarnation(now.0.saturating_add(1));
    let mut updates = Vec::new();
    for incarnation in [now, next, Incarnation(u32::MAX)] {
        for status in [Status::Suspect, Status::Unreachable, Status::Left] {
            updates.push(claim(victim, incarnation, status, &liar.name));
        }
    }
    let (subject, instance) = (victim.name.clone(), victim.instance);
    let report = CoordinatorMessage::Report {
        seq: 1,
        subject: subject.clone(),
        instance,
        silence: ProbeFailure::Refused,
        health: 0,
    };
    let testimony = CoordinatorMessage::ProbeReport {
        subject: subject.clone(),
        instance,
        finding: Finding::Unreached(ProbeFailure::CutOff),
        health: 0,
    };
    let leave = claim(victim, now, Status::Left, &victim.name);
    let removal = Cut {
        changes: vec![Change::Left {
            name: subject,
            instance,
        }],
        ..Cut::default()
    };
    // The liar has no voter's key, so it signs with a key of its own.
    let (view, cut) = (view.next(), removal.encoded().to_vec());
    let signature = VoterKey::from_seed(&[66; 32]).sign(&SignedHash::cut(lineage, view, &cut));
    let cut = CoordinatorMessage::Cut {
        view,
        cut,
        signature,
    };
    let send = |by, message, updates| FalseMessage {
        by,
        message,
        updates,
    };
    vec![
        send(liar, Message::Gossip, updates),
        send(liar, Message::Coordinator(report), Vec::new()),
        send(liar, Message::Coordinator(testimony), Vec::new()),
        send(victim, Message::Gossip, vec![leave]),
        send(liar, Message::Coordinator(cut.clone()), Vec::new()),
        send(victim, Message::Coordinator(cut), Vec::new()),
    ]
}
