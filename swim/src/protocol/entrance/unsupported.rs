//! Remembers the peers that were refused for their release, so that the operator learns of them
//! (design: Releases).

use std::net::SocketAddr;

use crate::agreement::{NodeState, Replica};
use crate::base::{Time, limits};
use crate::members::{Name, Record};
use crate::runtime::Context;
use crate::wire::LineageHash;

/// The most peers that are remembered.
const MOST: usize = 16;

/// A peer is forgotten after this many reconnect intervals. It retries sooner if it still runs.
const INTERVALS: u32 = 3;

/// Why a peer is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// It supports no higher version than this.
    Release(u8),
    /// It runs the previous release, but this history has not risen to that release's version.
    ClusterVersion(LineageHash),
}

#[derive(Debug)]
pub(crate) struct RefusedPeer {
    /// The other end of the stream.
    pub(crate) addr: SocketAddr,
    pub(crate) name: Option<Name>,
    pub(crate) obstacle: Obstacle,
    last: Time,
}

impl RefusedPeer {
    /// Whether the obstacle may remain. The peer's record shows an upgrade immediately.
    fn is_current(&self, agreed: &Replica, cx: &NodeState<'_>) -> bool {
        let is_recent = cx.now.since(self.last) < cx.config.reconnect_interval * INTERVALS;
        let required = agreed.required_version();
        match self.obstacle {
            Obstacle::Release(protocol) if protocol >= required => return false,
            Obstacle::Release(_) => {}
            Obstacle::ClusterVersion(lineage) => {
                let has_risen = agreed.lineage_hash() == lineage && !agreed.version().is_obsolete();
                return is_recent && !has_risen;
            }
        }
        let record = match &self.name {
            Some(name) => cx
                .members
                .get(name.as_str())
                .map(|of| &of.statement)
                .filter(|of| of.status.is_present())
                .map(|of| &*of.record),
            None => present_at(self.addr, cx),
        };
        record.map_or(is_recent, |record| record.fields.is_older_than(required))
    }
}

fn present_at<'a>(addr: SocketAddr, cx: &NodeState<'a>) -> Option<&'a Record> {
    let mut all = cx.members.iter().map(|of| &of.statement);
    Some(
        &all.find(|of| of.status.is_present() && of.record.addr == addr)?
            .record,
    )
}

#[derive(Debug, Default)]
pub(super) struct UnsupportedPeers(Vec<RefusedPeer>);

impl UnsupportedPeers {
    pub(super) fn add(
        &mut self,
        addr: SocketAddr,
        name: Option<Name>,
        obstacle: Obstacle,
        cx: &Context<'_>,
    ) {
        self.forget_past(cx);
        let cx = &cx.around();
        let name = name.or_else(|| Some(present_at(addr, cx)?.name.clone()));
        let is_same = |of: &&mut RefusedPeer| {
            of.addr.ip() == addr.ip() && (name.is_none() || of.name.is_none() || of.name == name)
        };
        if let Some(known) = self.0.iter_mut().find(is_same) {
            known.obstacle = obstacle;
            (known.name, known.last) = (name.or(known.name.take()), cx.now);
        } else if self.0.len() < MOST {
            self.0.push(RefusedPeer {
                addr,
                name,
                obstacle,
                last: cx.now,
            });
        }
    }

    pub(super) fn forget_past(&mut self, cx: &Context<'_>) {
        self.0
            .retain(|peer| peer.is_current(cx.agreed, &cx.around()));
    }

    /// Whether a peer is in a cluster that this node cannot join at any version.
    pub(super) fn has_obsolete(&self) -> bool {
        self.0.iter().any(|peer| match peer.obstacle {
            Obstacle::Release(protocol) => protocol < limits::OLDEST_PROTOCOL,
            Obstacle::ClusterVersion(_) => true,
        })
    }

    pub(super) fn current<'a>(
        &'a self,
        agreed: &'a Replica,
        cx: &'a NodeState<'_>,
    ) -> impl Iterator<Item = &'a RefusedPeer> {
        self.0
            .iter()
            .filter(move |peer| peer.is_current(agreed, cx))
    }
}
