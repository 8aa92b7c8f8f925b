//! A meeting: two members of different clusters introduce themselves on a stream of their own. Each
//! then leaves it to its replica whether to merge.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::{Entrance, is_known};
use crate::agreement::{Encounter, Input as ToReplica};
use crate::base::{Role, StreamId, Time};
use crate::protocol::participation::Seeds;
use crate::runtime::{Action, Affiliation, Change, Context, StreamEvent};
use crate::wire::rates::RateKey;
use crate::wire::{Frame, FrameKind, Introduction, LineageHash};

/// This node starts at most `MOST` meetings in this time, and one of each kind with one cluster.
const INTERVAL: Duration = Duration::from_secs(2);
const MOST: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Meetings {
    /// Each with whether it might lead to a merge, which no other meeting may hold up.
    recent: Vec<(Time, LineageHash, bool)>,
    open: BTreeMap<StreamId, SocketAddr>,
}

impl Meetings {
    /// Meets the member of another cluster at this address, unless it is too soon.
    pub(super) fn start(
        &mut self,
        (lineage_hash, at): (LineageHash, SocketAddr),
        is_known: bool,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) {
        let may_merge = is_known || seeds.have_named(at).is_some();
        self.recent
            .retain(|(since, ..)| cx.now.since(*since) < INTERVAL);
        if self.recent.len() >= MOST
            || self
                .recent
                .iter()
                .any(|of| (of.1, of.2) == (lineage_hash, may_merge))
        {
            return;
        }
        self.recent.push((cx.now, lineage_hash, may_merge));
        let stream = cx.connect(at, Role::Meeting);
        self.open.extend(stream.map(|stream| (stream, at)));
    }

    pub(super) fn on_introduction(
        &mut self,
        (stream, role): (StreamId, Role),
        theirs: &Introduction,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) {
        let is_greeted = cx.transport().affiliation(stream) != Affiliation::Unstated;
        let peer = cx
            .transport()
            .peer(stream)
            .filter(|_| is_greeted && role.expects(FrameKind::Meet));
        if !peer.is_some_and(|peer| cx.may_ask(RateKey::Requests(peer.ip()))) {
            return cx.streams().reject(stream);
        }
        let addr = self.open.get(&stream).map_or(theirs.addr, |at| *at);
        if role == Role::Inbound {
            introduce(stream, addr, seeds, cx);
        }
        cx.streams().close(stream);
        let position = theirs.position;
        // A member that has just started has no quorum yet, but has refused this node as a seed.
        let is_refused = theirs.is_to_seed
            && position.view_header.view > cx.agreed.view()
            && theirs.lineage == cx.agreed.lineage()
            && !is_known(theirs.name.as_str(), position.instance, cx);
        cx.emit(ToReplica::Sighted(
            addr,
            position.view_header,
            Some(position.configuration),
        ));
        if is_refused
            || cx.agreed.is_copy(position, &cx.around())
            || cx.agreed.has_diverged(position)
        {
            return cx.emit(ToReplica::MetCopy(addr));
        }
        let is_asked = theirs.is_to_seed
            || seeds.name(addr, cx.now)
            || is_known(theirs.name.as_str(), position.instance, cx);
        let Some(lineage) = theirs.lineage.filter(|of| Some(*of) != cx.agreed.lineage()) else {
            return;
        };
        if !is_asked {
            cx.emit(Change::AddressTaken { addr, by: None });
        }
        cx.emit(ToReplica::Met(Encounter {
            lineage_hash: LineageHash::of(lineage),
            lineage,
            addr,
            is_asked,
            is_own_seed: seeds.name(addr, cx.now),
            has_quorum: position.coordinator.is_some(),
            shares_address: theirs.knows_address || knows_address(addr, cx),
            is_deserted: theirs.is_deserted,
        }));
    }
}

impl Entrance {
    /// Everything on the stream of a meeting but the peer's introduction.
    pub(crate) fn handle_stream(
        &mut self,
        stream: StreamId,
        event: &StreamEvent<'_>,
        seeds: &Seeds,
        cx: &mut Context<'_>,
    ) {
        let Some(&at) = self.meetings.open.get(&stream) else {
            return;
        };
        match event {
            StreamEvent::Connected | StreamEvent::KeyRejected => {}
            StreamEvent::Ready => introduce(stream, at, seeds, cx),
            StreamEvent::Frame(_) => cx.streams().reject(stream),
            StreamEvent::Closed(_) => drop(self.meetings.open.remove(&stream)),
        }
    }
}

fn knows_address(addr: SocketAddr, cx: &Context<'_>) -> bool {
    cx.members.iter().any(|of| of.statement.record.addr == addr)
}

fn introduce(stream: StreamId, to: SocketAddr, seeds: &Seeds, cx: &mut Context<'_>) {
    let is_to_seed = seeds.name(to, cx.now);
    if let Some(seed) = seeds.have_named(to).filter(|_| !is_to_seed) {
        // The address may have been given to another host since.
        cx.act(Action::Resolve {
            seed: seed.to_owned(),
        });
    }
    let ours = Introduction {
        name: cx.me.name.clone(),
        position: cx.agreed.position(&cx.around()),
        addr: cx.me.addr,
        lineage: cx.agreed.lineage(),
        is_to_seed,
        knows_address: knows_address(to, cx),
        is_deserted: cx.agreed.is_deserted(&cx.around()),
    };
    cx.streams().send(stream, &Frame::Meet(Box::new(ours)));
}
