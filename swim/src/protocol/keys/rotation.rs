//! One change of the keyring for the whole cluster. All members are asked which keys they have. If
//! that allows the change, it is made here and offered to all.

use std::collections::{BTreeMap, BTreeSet};

use super::{AfterStoring, Keys, Offer, held_keys};
use crate::agreement::Ticket;
use crate::base::{Time, limits};
use crate::members::{Name, Statement, Status};
use crate::runtime::{Answer, Context, KeyChange, KeyHolder, KeyRefusal, KeyReport};
use crate::wire::encryption::{HeldKeys, Key, KeyError, Keyring};

#[derive(Debug)]
pub(super) struct Rotation {
    /// `None` if this node makes the change on its own account.
    pub(super) ticket: Option<Ticket>,
    change: KeyChange,
    /// Follows if this change succeeds.
    next: Option<KeyChange>,
    /// The members that are still to be asked, and those that are being asked.
    waiting: BTreeSet<Name>,
    asked: BTreeSet<Name>,
    /// `None` for a member that did not answer.
    answers: BTreeMap<Name, Option<HeldKeys>>,
}

impl Rotation {
    pub(super) fn note_answer(&mut self, from: Name, held: HeldKeys) {
        self.answers.insert(from, Some(held));
    }

    fn has_all_answers(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }

    /// Whether the answers allow the change. If so, whether a member lacks its result although this
    /// node has it, because that member's keyring was changed as often in another way.
    fn check(&self) -> Result<bool, KeyRefusal> {
        let any = |is_it: &dyn Fn(&HeldKeys) -> bool| self.answers.values().flatten().any(is_it);
        let none = |is_it: &dyn Fn(&HeldKeys) -> bool, refusal: fn(Vec<Name>) -> KeyRefusal| {
            let found = self
                .answers
                .iter()
                .filter(|(_, held)| held.as_ref().is_none_or(is_it));
            let names: Vec<Name> = found.map(|(name, _)| name.clone()).collect();
            if names.is_empty() {
                Ok(())
            } else {
                Err(refusal(names))
            }
        };
        match &self.change {
            KeyChange::Look | KeyChange::Remove { force: true, .. } => Ok(false),
            KeyChange::Add(key) => Ok(any(&|held| held.lacks(key.id()))),
            KeyChange::Spread(id) => Ok(any(&|held| held.lacks(*id))),
            KeyChange::Use(id) => {
                none(&|held| held.lacks(*id), KeyRefusal::Lacking)?;
                Ok(any(&|held| !held.encrypts_with(*id)))
            }
            KeyChange::Remove { id, .. } => {
                none(&|held| held.encrypts_with(*id), KeyRefusal::Needed).map(|()| false)
            }
        }
    }
}

impl Keys {
    pub(crate) fn change(&mut self, change: KeyChange, cx: &mut Context<'_>) -> Ticket {
        let ticket = cx.next_ticket();
        if let KeyChange::Remove { id, .. } = change {
            self.forget_grace(id);
        }
        let refused = match cx.crypto.keyring() {
            None => Some(KeyRefusal::NoKeys),
            Some(_) if self.rotation.is_some() => Some(KeyRefusal::Busy),
            Some(ring) if !ring.private().is_empty() && change != KeyChange::Look => {
                Some(KeyRefusal::NotKept)
            }
            // An agent that has not rejoined knows no member to ask. It would change its own keys
            // alone, and the cluster would then refuse it.
            Some(_)
                if change != KeyChange::Look && cx.config.parts.verdicts && !cx.is_admitted() =>
            {
                Some(KeyRefusal::NotJoined)
            }
            // An impossible change is refused before anybody is asked.
            Some(ring) => changed(ring, &change, false, cx.now)
                .err()
                .map(KeyRefusal::Key),
        };
        match refused {
            Some(_) => cx.answer(
                ticket,
                Answer::Keys(KeyReport {
                    holders: Vec::new(),
                    refused,
                }),
            ),
            None => self.start_rotation(Some(ticket), change, None, cx),
        }
        ticket
    }

    /// A member that was away encrypts with a key that nobody here has. All get it before any uses
    /// it, as if it had been added and made primary here.
    pub(super) fn adopt(&mut self, key: Key, cx: &mut Context<'_>) {
        if self.rotation.is_none() {
            let next = KeyChange::Use(key.id());
            self.start_rotation(None, KeyChange::Add(key), Some(next), cx);
        }
    }

    /// A member of the view that is only unreachable from here is asked too: it may be running
    /// elsewhere with the key that it has.
    pub(super) fn offer_to_all(&mut self, cx: &mut Context<'_>) {
        let Some(rotation) = &mut self.rotation else {
            return;
        };
        let is_asked = |held: &&Statement| match held.status {
            Status::Alive | Status::Suspect => held.record.name != cx.me.name,
            Status::Unreachable => cx
                .agreed
                .succeeds_a_member(held.record.name.as_str(), held.record.instance),
            Status::Left => false,
        };
        let members = cx
            .members
            .iter()
            .map(|member| &member.statement)
            .filter(is_asked);
        rotation.waiting = members.map(|held| held.record.name.clone()).collect();
        rotation.answers.clear();
        self.offer_more(cx);
    }

    /// A peer's keyring has been stored, for which the rotation may have waited.
    pub(super) fn resume_rotation(&mut self, cx: &mut Context<'_>) {
        if self
            .rotation
            .as_ref()
            .is_some_and(Rotation::has_all_answers)
            && self.storing.is_empty()
        {
            self.offer_to_all(cx);
        }
    }

    pub(super) fn on_offer_over(&mut self, to: Name, cx: &mut Context<'_>) {
        if let Some(rotation) = &mut self.rotation {
            rotation.asked.remove(&to);
            rotation.answers.entry(to).or_insert(None);
            self.offer_more(cx);
        }
    }

    pub(super) fn end_rotation(&mut self, refused: Option<KeyRefusal>, cx: &mut Context<'_>) {
        let Some(Rotation {
            ticket,
            next,
            mut answers,
            ..
        }) = self.rotation.take()
        else {
            return;
        };
        if let Some(next) = next.filter(|_| refused.is_none()) {
            self.start_rotation(ticket, next, None, cx);
        } else if let Some(ticket) = ticket {
            answers.insert(cx.me.name.clone(), held_keys(cx.crypto));
            let holders = answers
                .into_iter()
                .map(|(name, held)| KeyHolder { name, held })
                .collect();
            cx.answer(ticket, Answer::Keys(KeyReport { holders, refused }));
        }
    }

    pub(super) fn start_rotation(
        &mut self,
        ticket: Option<Ticket>,
        change: KeyChange,
        next: Option<KeyChange>,
        cx: &mut Context<'_>,
    ) {
        let (waiting, asked, answers) = Default::default();
        self.rotation = Some(Rotation {
            ticket,
            change,
            next,
            waiting,
            asked,
            answers,
        });
        self.offer_to_all(cx);
    }

    /// Keeps up to [`limits::KEY_STREAMS`] offers open, and makes the change after the last answer.
    fn offer_more(&mut self, cx: &mut Context<'_>) {
        let Some(mut rotation) = self.rotation.take() else {
            return;
        };
        while rotation.asked.len() < limits::KEY_STREAMS
            && let Some(name) = rotation.waiting.pop_first()
        {
            let offer = cx.record(&name).map(|to| Offer {
                addr: to.addr,
                to: Some(name.clone()),
                key: 0,
            });
            match offer.map(|offer| self.offer(offer, cx)) {
                Some(true) => drop(rotation.asked.insert(name)),
                Some(false) => drop(rotation.answers.insert(name, None)),
                None => {}
            }
        }
        // If a newer keyring is being stored, the change must start from that one.
        let is_due = rotation.has_all_answers() && self.storing.is_empty();
        let rotation = self.rotation.insert(rotation);
        if !is_due {
            return;
        }
        let ring = rotation
            .check()
            .and_then(|is_lacked| match cx.crypto.keyring() {
                Some(ring) if !ring.private().is_empty() => Ok(None),
                Some(ring) => Ok(changed(ring, &rotation.change, is_lacked, cx.now)?),
                None => Ok(None),
            });
        match ring {
            Ok(Some(ring)) => {
                // The second pass only distributes it, and collects the answers.
                rotation.change = KeyChange::Look;
                self.store(ring, AfterStoring::Offer, cx);
            }
            Ok(None) => self.end_rotation(None, cx),
            Err(refusal) => self.end_rotation(Some(refusal), cx),
        }
    }
}

/// The keyring after a change, or `None` if it needs none. If a member lacks a result that this
/// node has, the keyring gets a new generation, so that it outranks that member's.
fn changed(
    ring: &Keyring,
    change: &KeyChange,
    is_lacked: bool,
    now: Time,
) -> Result<Option<Keyring>, KeyError> {
    let renewed = || Ok(is_lacked.then(|| ring.renewed()));
    match change {
        KeyChange::Look => Ok(None),
        KeyChange::Add(key) if ring.keeps(key.id()) => renewed(),
        KeyChange::Add(key) => ring.with(key.clone()).map(Some),
        KeyChange::Spread(id) if ring.keeps(*id) => renewed(),
        KeyChange::Spread(id) => Err(KeyError::Unknown(*id)),
        KeyChange::Use(id) if ring.primary() == *id => renewed(),
        KeyChange::Use(id) => ring.with_primary(*id).map(Some),
        KeyChange::Remove { id, grace, .. } => ring
            .without(*id, (!grace.is_zero()).then(|| now + *grace))
            .map(Some),
    }
}
