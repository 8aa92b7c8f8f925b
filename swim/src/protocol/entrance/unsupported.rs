//! Remembers the peers that were refused for their release, so that the operator learns of them
//! (design: Releases).

use std::net::SocketAddr;

use crate::agreement::NodeState;
use crate::base::{Time, limits};
use crate::members::{Name, Record};
use crate::runtime::Context;

/// The most peers that are remembered.
const MOST: usize = 16;

/// A peer is forgotten after this many reconnect intervals. It retries sooner if it still runs.
const INTERVALS: u32 = 3;

#[derive(Debug)]
pub(super) struct Peer {
    /// The other end of the stream.
    pub(super) addr: SocketAddr,
    pub(super) name: Option<Name>,
    /// It supports no higher version.
    pub(super) protocol: u8,
    last: Time,
}

impl Peer {
    /// Whether it may still run that release. Its record shows an upgrade immediately.
    fn is_current(&self, required: u8, cx: &NodeState<'_>) -> bool {
        let record = match &self.name {
            Some(name) => cx
                .members
                .get(name.as_str())
                .map(|of| &of.statement)
                .filter(|of| of.status.is_present())
                .map(|of| &*of.record),
            None => present_at(self.addr, cx),
        };
        match record.map(|of| &of.tags) {
            _ if self.protocol >= required => false,
            Some(tags) if tags.is_older_than(required) => true,
            Some(tags) if tags.profile().is_some() => false,
            Some(_) | None => cx.now.since(self.last) < cx.config.reconnect_interval * INTERVALS,
        }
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
pub(super) struct UnsupportedPeers(Vec<Peer>);

impl UnsupportedPeers {
    pub(super) fn add(
        &mut self,
        addr: SocketAddr,
        name: Option<Name>,
        protocol: u8,
        cx: &Context<'_>,
    ) {
        self.forget_past(cx);
        let cx = &cx.around();
        let name = name.or_else(|| Some(present_at(addr, cx)?.name.clone()));
        let is_same = |of: &&mut Peer| {
            of.addr.ip() == addr.ip() && (name.is_none() || of.name.is_none() || of.name == name)
        };
        if let Some(known) = self.0.iter_mut().find(is_same) {
            known.protocol = protocol;
            (known.name, known.last) = (name.or(known.name.take()), cx.now);
        } else if self.0.len() < MOST {
            self.0.push(Peer {
                addr,
                name,
                protocol,
                last: cx.now,
            });
        }
    }

    pub(super) fn forget_past(&mut self, cx: &Context<'_>) {
        self.0
            .retain(|of| of.is_current(cx.agreed.required_version(), &cx.around()));
    }

    /// Whether a peer is too old for any cluster version.
    pub(super) fn has_obsolete(&self) -> bool {
        self.0
            .iter()
            .any(|of| of.protocol < limits::OLDEST_PROTOCOL)
    }

    pub(super) fn current<'a>(
        &'a self,
        required: u8,
        cx: &'a NodeState<'_>,
    ) -> impl Iterator<Item = &'a Peer> {
        self.0.iter().filter(move |of| of.is_current(required, cx))
    }
}
