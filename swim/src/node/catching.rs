//! Catch-up streams, on which agreed views are requested and sent.

use super::Node;
use super::streams::Purpose;
use crate::agreement::{Lineage, Removal, RosterHead, RosterParts, Signature, Standing, View};
use crate::members::Name;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::{Frame, Refusal};

impl Node {
    pub(super) fn catch_frame(&self) -> Frame {
        Frame::Catch {
            cluster: self.cluster.clone(),
            lineage: self.replica.lineage(),
            view: self.replica.view(),
        }
    }

    /// Serves a member that is behind or belongs to another history.
    pub(super) fn on_catch(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        lineage: Option<Lineage>,
        view: View,
        now: Time,
    ) {
        if *cluster != self.cluster {
            self.stats.dropped.cluster += 1;
            return self.send_frame(stream, &Frame::Refuse(Refusal::Cluster));
        }
        if !self.may_catch_up(stream, now) {
            return self.turn_away(stream, now);
        }
        self.tell_keys_if_behind(stream, now);
        match self.replica.catch_up_frames(lineage, view) {
            Some(frames) => self.send_bytes(stream, frames),
            None => self.send_frame(stream, &Frame::Refuse(Refusal::Instance)),
        }
    }

    /// Handles one part of a roster; the last part carries the signature. Returns whether the
    /// stream is finished.
    pub(super) fn on_roster(
        &mut self,
        stream: StreamId,
        head: Box<RosterHead>,
        standings: Vec<Standing>,
        removed: Vec<Removal>,
        last: Option<Option<Signature>>,
    ) -> bool {
        let Some(catch) = self.catch_on(stream) else {
            return true;
        };
        if !catch.add(head, standings, removed) {
            self.stats.dropped.unexpected += 1;
            return true;
        }
        let Some(signature) = last else {
            return false;
        };
        match catch.finish() {
            Some(roster) => self.agree(|replica, cx| replica.consider(roster, signature, cx)),
            None => self.stats.dropped.malformed += 1,
        }
        true
    }

    /// The roster parts received so far, if this is a catch-up stream.
    fn catch_on(&mut self, stream: StreamId) -> Option<&mut RosterParts> {
        match self.streams.purpose_mut(stream)? {
            Purpose::Catch(catch) => Some(catch),
            Purpose::Probe { .. }
            | Purpose::Pull(_)
            | Purpose::Serve(_)
            | Purpose::Consensus(_)
            | Purpose::Link { .. }
            | Purpose::Linked { .. }
            | Purpose::Holder { .. }
            | Purpose::Keys(_)
            | Purpose::Calls
            | Purpose::Called
            | Purpose::Speaks(_) => None,
        }
    }
}
