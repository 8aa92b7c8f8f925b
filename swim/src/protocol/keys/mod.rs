//! The keyring: how it is stored, and how a newer one reaches this node.
//!
//! One member changes the keyring and offers it to all others, each on a stream. Each stores it
//! before it answers. A member that was away gets it when it pulls, because it encrypts that stream
//! with a key that is no longer the primary one. A member that a change missed otherwise asks for
//! it once peers use a key that it lacks.

mod grace;
mod rotation;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::agreement::AskError;
use crate::base::{Role, StreamId, Time, limits};
use crate::members::Name;
use crate::runtime::{Action, Answer, Context, Deadline, KeyRefusal, KeyTicket, StreamEvent};
use crate::wire::encryption::{Crypto, HeldKeys, Keyring, Plaintext, WireKey};
use crate::wire::{DropReason, Frame};
use rotation::Rotation;

/// How long this node waits after it has asked a member for its keys.
const AFTER_QUERY: Duration = Duration::from_secs(10);

/// How long it ignores unknown keys after one from a non-member. Finding that out scans the table.
const AFTER_UNKNOWN_PEER: Duration = Duration::from_secs(1);

/// The part of a node that changes its keyring.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    last_ticket: u64,
    /// The keyrings that the caller is storing, and what follows then.
    storing: BTreeMap<KeyTicket, (Keyring, AfterStoring)>,
    offers: BTreeMap<StreamId, Offer>,
    /// One at a time.
    rotation: Option<Rotation>,
    graces: grace::Graces,
    next_query: Time,
    next_expiry: Option<Time>,
}

#[derive(Debug)]
enum AfterStoring {
    /// This node has changed it, and offers it to all.
    Offer,
    /// A peer has offered it on this stream.
    Answer(StreamId),
}

/// One offer of this node's keyring.
#[derive(Debug)]
struct Offer {
    addr: SocketAddr,
    /// The member, if the offer is part of the rotation.
    to: Option<Name>,
    /// The position in the keyring of the key that encrypts the stream. The peer has rejected the
    /// keys before it.
    key: usize,
}

impl Keys {
    pub(crate) fn set(
        &mut self,
        ring: Option<Keyring>,
        plaintext: Plaintext,
        cx: &mut Context<'_>,
    ) {
        if ring.is_some() && cx.crypto.keyring().is_none() {
            cx.randomize_seq();
        }
        cx.crypto.set(ring, plaintext);
        cx.crypto.expire(cx.now);
        self.next_expiry = cx.crypto.keyring().and_then(Keyring::next_expiry);
    }

    /// The caller has stored a keyring, or failed to.
    pub(crate) fn handle_stored(
        &mut self,
        ticket: KeyTicket,
        is_stored: bool,
        cx: &mut Context<'_>,
    ) {
        let Some((ring, then)) = self.storing.remove(&ticket) else {
            return;
        };
        if is_stored && cx.crypto.keyring().is_some_and(|held| ring.outranks(held)) {
            self.set(Some(ring), cx.crypto.plaintext(), cx);
        }
        match then {
            AfterStoring::Answer(stream) => {
                answer_offer(stream, cx);
                self.resume_rotation(cx);
            }
            AfterStoring::Offer if is_stored => self.offer_to_all(cx),
            AfterStoring::Offer => self.end_rotation(Some(KeyRefusal::NotKept), cx),
        }
    }

    /// A datagram is encrypted with a key that this node lacks. If a member sent it, this node has
    /// missed a change: it offers its own keyring, and gets the newer one in return.
    pub(crate) fn handle_unknown_key(&mut self, from: SocketAddr, cx: &mut Context<'_>) {
        if cx.now < self.next_query || cx.crypto.keyring().is_none() {
            return;
        }
        self.next_query = cx.now + AFTER_UNKNOWN_PEER;
        if !cx.live_addresses(&[from]).is_empty() {
            self.next_query = cx.now + AFTER_QUERY;
            self.offer(
                Offer {
                    addr: from,
                    to: None,
                    key: 0,
                },
                cx,
            );
        }
    }

    /// A peer cannot decrypt the primary key, so one of the two was away during a change. After an
    /// offer under an older key, both have the newer keyring.
    pub(crate) fn handle_rejected_key(&mut self, addr: SocketAddr, cx: &mut Context<'_>) {
        self.offer(
            Offer {
                addr,
                to: None,
                key: 1,
            },
            cx,
        );
    }

    /// A peer sends its keyring, on a stream of any kind.
    pub(crate) fn handle_keyring(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        (generation, keys): (u64, &[WireKey]),
        cx: &mut Context<'_>,
    ) {
        let is_plausible = |ours: &&Keyring| {
            generation.saturating_sub(ours.generation()) <= limits::KEY_CHANGES_AHEAD
        };
        let theirs = Keyring::from_wire(generation, keys, cx.now).ok();
        let (Some(ours), Some(theirs)) = (cx.crypto.keyring().filter(is_plausible), theirs) else {
            return cx.streams().drop_for(stream, DropReason::Malformed);
        };
        if cx.transport().key(stream).is_none() || cluster != cx.cluster {
            return cx.streams().drop_for(stream, DropReason::Unencrypted);
        }
        // A keyring that is being stored has been accepted, and no older one may follow it.
        let is_news = theirs.outranks(ours)
            && self
                .storing
                .values()
                .all(|(stored, _)| theirs.outranks(stored));
        let is_old = ours.outranks(&theirs);
        let is_adopting = self.rotation.as_ref().is_some_and(|of| of.ticket.is_none());
        let primary = theirs
            .keys()
            .next()
            .filter(|key| !cx.crypto.has(key.id()) || is_adopting && key.id() != ours.primary());
        if let Some(key) =
            primary.filter(|_| is_news && is_inbound(stream, cx) && cx.members.present() > 1)
        {
            self.adopt(key.clone(), cx);
        } else if is_news && self.storing.len() < limits::KEY_STREAMS {
            return self.store(theirs, AfterStoring::Answer(stream), cx);
        } else if is_old {
            cx.send_keys(stream);
        }
        answer_offer(stream, cx);
    }

    pub(crate) fn handle_stream(
        &mut self,
        stream: StreamId,
        event: StreamEvent<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(offer) = self.offers.get_mut(&stream) else {
            return;
        };
        match event {
            StreamEvent::Connected => {}
            StreamEvent::Ready if cx.transport().key(stream).is_some() => cx.send_keys(stream),
            // Encryption has been turned off meanwhile.
            StreamEvent::Ready => cx.streams().close(stream),
            StreamEvent::Frame(Frame::KeysHeld(held)) => {
                if let Some((to, rotation)) = offer.to.clone().zip(self.rotation.as_mut()) {
                    rotation.note_answer(to, held);
                }
                cx.streams().close(stream);
            }
            StreamEvent::Frame(_) => cx.streams().reject(stream),
            StreamEvent::KeyRejected => {
                let next = Offer {
                    addr: offer.addr,
                    to: offer.to.clone(),
                    key: offer.key + 1,
                };
                if self.offer(next, cx) {
                    self.offers.remove(&stream);
                }
            }
            StreamEvent::Closed(_) => {
                if let Some(to) = self.offers.remove(&stream).and_then(|offer| offer.to) {
                    self.on_offer_over(to, cx);
                }
            }
        }
    }

    pub(crate) fn next_timer(&self) -> Option<Deadline> {
        self.next_expiry
            .into_iter()
            .chain(self.graces.next_review)
            .min()
            .map(|at| Deadline { at, reason: "keys" })
    }

    /// The grace period of a removed key may be over.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.review_graces(cx);
        if cx.crypto.expire(cx.now)
            && let Some(ring) = cx.crypto.keyring().cloned()
        {
            let ticket = self.next_ticket();
            cx.act(Action::KeepKeys { ticket, ring });
        }
        self.next_expiry = cx.crypto.keyring().and_then(Keyring::next_expiry);
    }

    pub(crate) fn halt(&mut self, cx: &mut Context<'_>) {
        self.storing.clear();
        self.offers.clear();
        if let Some(ticket) = self.rotation.take().and_then(|rotation| rotation.ticket) {
            cx.answer(ticket, Answer::Failed(AskError::Stopped));
        }
    }

    /// False if there is no such key, or no room for a stream.
    fn offer(&mut self, offer: Offer, cx: &mut Context<'_>) -> bool {
        let has_key = offer.key == 0
            || cx
                .crypto
                .keyring()
                .is_some_and(|ring| ring.keys().count() > offer.key);
        let stream = has_key
            .then(|| cx.connect(offer.addr, Role::KeyOffer(offer.key)))
            .flatten();
        self.offers.extend(stream.map(|stream| (stream, offer)));
        stream.is_some()
    }

    fn store(&mut self, ring: Keyring, then: AfterStoring, cx: &mut Context<'_>) {
        let ticket = self.next_ticket();
        self.storing.insert(ticket, (ring.clone(), then));
        cx.act(Action::KeepKeys { ticket, ring });
    }

    fn next_ticket(&mut self) -> KeyTicket {
        self.last_ticket += 1;
        KeyTicket(self.last_ticket)
    }
}

fn is_inbound(stream: StreamId, cx: &Context<'_>) -> bool {
    matches!(
        cx.transport().role(stream),
        Some(Role::Inbound | Role::Pulled)
    )
}

fn answer_offer(stream: StreamId, cx: &mut Context<'_>) {
    if let Some(held) = held_keys(cx.crypto).filter(|_| is_inbound(stream, cx)) {
        cx.streams().send(stream, &Frame::KeysHeld(held));
    }
}

fn held_keys(crypto: &Crypto) -> Option<HeldKeys> {
    crypto.keyring().map(|ring| HeldKeys {
        generation: ring.generation(),
        ids: ring.infos().map(|info| info.id).collect(),
        plaintext: crypto.plaintext(),
    })
}
