//! Encodes cuts and rosters for members that are behind, and for storage.

use std::net::SocketAddr;

use super::Learner;
use crate::agreed_state::{
    CatchUp, Lineage, Removal, Roster, RosterEntry, RosterHead, Signature, Signed, SignedHash,
    View, VoterKey,
};
use crate::agreement::RoleContext;
use crate::base::{Fields, limits};
use crate::members::NameHash;
use crate::wire::rates::RateKey;
use crate::wire::wiped::Wiped;
use crate::wire::{CoordinatorMessage, Frame, ViewHeader, encode_frame};

/// A roster that is being received in parts.
#[derive(Debug, Default)]
pub(crate) struct RosterParts {
    head: Option<Box<RosterHead>>,
    entries: Vec<RosterEntry>,
    removed: Vec<Removal>,
}

impl RosterParts {
    /// Adds a part. Returns false if it contradicts the earlier parts or exceeds a limit.
    pub(crate) fn add(
        &mut self,
        head: Box<RosterHead>,
        entries: Vec<RosterEntry>,
        removed: Vec<Removal>,
    ) -> bool {
        let same = self.head.as_ref().is_none_or(|known| *known == head);
        let few = self.entries.len() + entries.len() <= limits::MEMBERS
            && self.removed.len() + removed.len() <= limits::REMOVALS;
        if !same || !few {
            return false;
        }
        self.head = Some(head);
        self.entries.extend(entries);
        self.removed.extend(removed);
        true
    }

    /// Assembles the parts. Returns `None` if they are not a valid roster.
    pub(crate) fn finish(&mut self, fields: &Fields) -> Option<Roster> {
        let RosterParts {
            head,
            entries,
            removed,
        } = std::mem::take(self);
        Roster::from_parts(*head?, entries, removed, fields)
    }
}

/// The most cuts that are sent in response to one datagram.
const PUSHED_CUTS: usize = 4;

impl Learner {
    /// The frames that bring a member at `view` of `lineage` up to date. Returns `None` if this
    /// node has no history. `omits_last` leaves out the last cut, and `key` signs a roster.
    pub(crate) fn catch_up_frames(
        &self,
        lineage: Option<Lineage>,
        view: View,
        omits_last: bool,
        key: Option<&VoterKey>,
    ) -> Option<Vec<Wiped>> {
        let history = self.history.as_ref().filter(|_| !self.withholds_views())?;
        Some(match history.catch_up(lineage, view) {
            CatchUp::Nothing | CatchUp::Cuts(_) if lineage != Some(history.lineage()) => Vec::new(),
            CatchUp::Nothing => vec![cuts_frame(history.lineage(), view.next(), Vec::new())],
            CatchUp::Cuts(mut cuts) => {
                cuts.pop_if(|_| omits_last);
                vec![cuts_frame(history.lineage(), view.next(), cuts)]
            }
            CatchUp::Roster => {
                let roster = history.roster();
                let view = history.view();
                let signed_hash =
                    |lineage| SignedHash::roster(lineage, view, &encode_roster(roster));
                // A joining member knows no voters, so a signature is of no use to it. A member
                // that is behind may know this node as a voter, even if it no longer is one.
                let asked = lineage == Some(history.lineage());
                let signature = key
                    .filter(|_| asked)
                    .and_then(|key| self.sign(key, signed_hash));
                roster_frames(roster, signature)
            }
        })
    }

    /// Sends the next few cuts in datagrams to a member of this history that is behind.
    pub(crate) fn push_missed_cuts(
        &self,
        theirs: ViewHeader,
        to: (NameHash, SocketAddr),
        cx: &mut RoleContext<'_>,
    ) {
        let is_behind = theirs.lineage == self.lineage_hash() && theirs.view < self.view();
        let history = self.history.as_ref().filter(|_| !self.withholds_views());
        let Some(history) = history.filter(|_| is_behind && cx.may_ask(RateKey::Views(to.1.ip())))
        else {
            return;
        };
        let CatchUp::Cuts(cuts) = history.catch_up(Some(history.lineage()), theirs.view) else {
            return;
        };
        let mut view = theirs.view;
        for (cut, signature) in cuts.into_iter().take(PUSHED_CUTS) {
            view = view.next();
            let bytes = self.rosters.encoding(&cut);
            if bytes.len() > limits::DATAGRAM_CUT_BYTES {
                return;
            }
            let cut = bytes.to_vec();
            cx.send(
                to,
                CoordinatorMessage::Cut {
                    view,
                    cut,
                    signature,
                },
            );
        }
    }
}

fn cuts_frame(lineage: Lineage, first: View, cuts: Vec<Signed>) -> Wiped {
    let frame: Frame = Frame::Cuts {
        lineage,
        first,
        cuts,
    };
    encode_frame(&frame)
}

/// Splits a roster into frames that each stay within the size limit.
pub(crate) fn roster_frames(roster: &Roster, signature: Option<Signature>) -> Vec<Wiped> {
    let (removed, fields) = roster.parts();
    let mut parts: Vec<(Vec<RosterEntry>, Vec<Removal>)> = roster
        .entries()
        .chunks(limits::ROSTER_PART)
        .map(|part| (part.to_vec(), Vec::new()))
        .collect();
    parts.extend(
        removed
            .chunks(limits::ROSTER_PART)
            .map(|part| (Vec::new(), part.to_vec())),
    );
    if parts.is_empty() {
        parts.push(Default::default());
    }
    let count = parts.len();
    let frames = parts.into_iter().enumerate();
    frames
        .map(|(at, (entries, removed))| {
            let frame: Frame = Frame::Roster {
                head: Box::new(roster.head.clone()),
                entries,
                removed,
                fields: fields.clone(),
                last: at + 1 == count,
                signature: signature.filter(|_| at + 1 == count),
            };
            encode_frame(&frame)
        })
        .collect()
}

pub(crate) fn encode_roster(roster: &Roster) -> Vec<u8> {
    let (removed, fields) = roster.parts();
    let bytes = postcard::to_allocvec(&(&roster.head, roster.entries(), removed));
    [
        bytes.expect("rosters serialize into memory"),
        fields.trailer(),
    ]
    .concat()
}

pub(crate) fn decode_roster(bytes: &[u8]) -> Option<Roster> {
    let ((head, entries, removed), fields) = Fields::after(bytes)?;
    Roster::from_parts(head, entries, removed, &fields)
}
