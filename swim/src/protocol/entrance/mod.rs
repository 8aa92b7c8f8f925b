//! The one check of whose traffic may reach the other parts (design: Other clusters).
//!
//! Traffic of another cluster only starts a [meeting](meetings). Traffic under the name of a live
//! member, from another process at another address, only has that member probed.

mod meetings;
mod rules;
mod streams;
mod unsupported;

use std::net::SocketAddr;
use std::sync::Arc;

use self::meetings::Meetings;
use self::rules::{DatagramFacts, DatagramRuling, Relation};
use self::unsupported::UnsupportedPeers;
use super::participation::Seeds;
use crate::agreement::{Input as ToReplica, NodeState, Replica};
use crate::members::{Instance, Record};
use crate::runtime::{Context, ToDetection, inbound};
use crate::wire::{CoordinatorMessage, Datagram, DropReason, Header, Message};
pub(crate) use streams::Passage;
pub(crate) use unsupported::{Obstacle, RefusedPeer};

/// The part of a node that keeps other clusters and unsupported releases out.
#[derive(Debug, Default)]
pub(crate) struct Entrance {
    meetings: Meetings,
    unsupported: UnsupportedPeers,
}

impl Entrance {
    pub(crate) fn unsupported_peers<'a>(
        &'a self,
        agreed: &'a Replica,
        cx: &'a NodeState<'_>,
    ) -> impl Iterator<Item = &'a RefusedPeer> {
        self.unsupported.current(agreed, cx)
    }

    /// Whether a datagram is refused for the release of its sender (design: Releases).
    fn is_unsupported(
        &mut self,
        datagram: &Datagram<'_>,
        from: SocketAddr,
        cx: &Context<'_>,
    ) -> bool {
        let header = &datagram.header;
        let held = cx.members.get(header.from).map(|of| &of.statement.record);
        let is_same_instance = |record: &&Arc<Record>| record.instance == header.instance;
        if cx.agreed.version().is_obsolete() {
            // Votes of an earlier release must not elect a coordinator that converts the history.
            let record = held.filter(is_same_instance);
            return record.is_none_or(|record| cx.agreed.is_unsupported(record));
        }
        if self.unsupported.has_obsolete() {
            self.unsupported.forget_past(cx);
            // Gossip must not make this node a member of a cluster whose streams it has refused.
            let is_admitted = cx.agreed.admitted_instance(&cx.me.name) == Some(cx.me.instance);
            if !is_admitted && held.is_none() {
                return true;
            }
        }
        let is_old =
            |record: &&Arc<Record>| cx.config.parts.verdicts && cx.agreed.is_unsupported(record);
        let Some(record) = held.filter(is_same_instance).filter(is_old) else {
            return false;
        };
        // A sender with a later view knows of a downgrade.
        let theirs = header.view_header;
        if let Some(profile) = record.fields.profile()
            && theirs.lineage == cx.agreed.lineage_hash()
            && theirs.view <= cx.agreed.view()
        {
            self.unsupported.add(
                from,
                Some(record.name.clone()),
                Obstacle::Release(profile.protocol),
                cx,
            );
            return true;
        }
        matches!(
            datagram.message,
            Message::Call(_) | Message::Coordinator(CoordinatorMessage::Consensus { .. })
        )
    }

    pub(crate) fn check_datagram(
        &mut self,
        datagram: &Datagram<'_>,
        from: SocketAddr,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) -> Result<(), DropReason> {
        if self.is_unsupported(datagram, from, cx) {
            return Err(DropReason::Version);
        }
        let header = &datagram.header;
        let theirs = header.view_header.lineage;
        let relation = Relation::between(cx.agreed.claimed_lineage(), theirs);
        let target = target_of(&datagram.message);
        let knows_me = target == Some(cx.me.instance);
        let must_meet = target.is_some() || cx.agreed.may_be_restored();
        // The usual datagram needs no lookup.
        let is_known = relation != Relation::Same && is_known(header.from, header.instance, cx);
        let facts = DatagramFacts {
            is_joining: header.view_header.joined_lineage().is_none(),
            is_acquainted: relation == Relation::Same
                || knows_me
                || is_known
                || seeds.name(from, cx.now),
            may_be_copy: !knows_me && may_be_copy(header, must_meet, cx),
        };
        match rules::on_datagram(relation, facts) {
            DatagramRuling::Pass => {}
            DatagramRuling::Join => cx.emit(ToReplica::Expect(theirs)),
            DatagramRuling::Drop => return Err(DropReason::Unexpected),
            DatagramRuling::Meet => {
                let at = inbound::stream_address(header, from, cx.members);
                self.meetings.start((theirs, at), is_known, seeds, cx);
                return Err(DropReason::Unexpected);
            }
            DatagramRuling::Doubt => {
                cx.emit(ToReplica::Sighted(from, header.view_header, None));
                if must_meet {
                    self.meetings.start((theirs, from), false, seeds, cx);
                }
                return Err(DropReason::Unexpected);
            }
        }
        match is_namesake((header.from, header.instance), |of| of.addr == from, cx) {
            true => Err(DropReason::Unexpected),
            false => Ok(()),
        }
    }
}

/// The instance that a probe is for.
fn target_of(message: &Message) -> Option<Instance> {
    let (Message::Ping { target, .. } | Message::Beat { target, .. }) = message else {
        return None;
    };
    Some(*target)
}

/// Whether an unknown sender with a quorum offers a later view, or must be met first.
fn may_be_copy(header: &Header<'_>, must_meet: bool, cx: &Context<'_>) -> bool {
    let admitted = || cx.agreed.roster()?.entry(header.from).map(|of| of.instance);
    (must_meet || header.view_header.view > cx.agreed.view())
        && !is_known(header.from, header.instance, cx)
        && admitted() != Some(header.instance)
        && cx.agreed.both_have_quorum(header.view_header, &cx.around())
}

/// Whether the table has this very process. It has then been in this node's cluster.
fn is_known(name: &str, instance: Instance, cx: &Context<'_>) -> bool {
    let held = cx.members.get(name);
    held.is_some_and(|held| held.statement.record.instance == instance)
}

/// Whether the sender would take the name of a member that keeps it. That member is then probed,
/// because the sender may be its successor.
fn is_namesake(
    (name, instance): (&str, Instance),
    is_at_address: impl Fn(&Record) -> bool,
    cx: &mut Context<'_>,
) -> bool {
    let keeper = cx.agreed.keeper_of_name(name, instance, &cx.around());
    let keeper = keeper.filter(|of| !is_at_address(of));
    if let Some(other) = keeper.filter(|of| of.name != cx.me.name) {
        cx.emit(ToDetection::Probe(other.name.clone()));
    }
    keeper.is_some()
}
