//! What a replica sees of the member that it is a part of.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Deref;

use crate::config::Config;
use crate::lifecycle::Lifecycle;
use crate::members::{Name, Record, Status, Table};
use crate::rates::{RateKey, RateLimiter};
use crate::rng::Rng;
use crate::stats::Stats;
use crate::time::Time;
use crate::wire::encryption::Crypto;

/// What is to be seen: the replica changes none of it.
#[derive(Clone, Copy)]
pub(crate) struct Surroundings<'a> {
    pub(crate) now: Time,
    pub(crate) config: &'a Config,
    pub(crate) cluster: &'a Name,
    /// What this member says of itself.
    pub(crate) me: &'a Record,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) members: &'a Table,
    pub(crate) seeds: &'a dyn SeedHosts,
    /// Its local health score.
    pub(crate) health: u8,
    /// Whether it hears nobody at all.
    pub(crate) is_isolated: bool,
    /// Whether its socket can send to IPv4 addresses, and to IPv6 ones.
    pub(crate) socket: [bool; 2],
}

/// What the seeds of a member tell of the hosts that are to form a cluster.
pub(crate) trait SeedHosts {
    /// The hosts, as all that were given the same seeds see them: those that the seeds stand for,
    /// and the one at `me`. `None` when a seed stands for several.
    fn hosts(&self, me: SocketAddr) -> Option<BTreeSet<String>>;

    /// The seeds as they were named, on a host that is one of them.
    fn own_list(&self, me: SocketAddr) -> Option<BTreeSet<String>>;

    /// Whether one has not answered.
    fn is_any_silent(&self) -> bool;
}

impl Surroundings<'_> {
    /// Whether this member has a member's goodbye from the member itself.
    pub(crate) fn left_directly(&self, name: &Name) -> bool {
        let held = self.members.get(name.as_str());
        let left = held.filter(|member| member.statement.status == Status::Left);
        left.is_some_and(|member| member.left_directly || *name == self.me.name)
    }

    /// Whether this member can send to an address of that kind at all.
    pub(crate) fn can_send(&self, to: SocketAddr) -> bool {
        to.ip().is_loopback() || self.socket[usize::from(to.is_ipv6())]
    }
}

/// The same with what a replica shares with the rest of its member.
pub(crate) struct Context<'a> {
    pub(crate) around: Surroundings<'a>,
    pub(crate) rng: &'a mut Rng,
    pub(crate) stats: &'a mut Stats,
    pub(crate) rates: &'a mut RateLimiter,
    pub(crate) seal: &'a mut Crypto,
    /// The number of the last question or ping.
    pub(crate) last_seq: &'a mut u32,
}

impl<'a> Deref for Context<'a> {
    type Target = Surroundings<'a>;

    fn deref(&self) -> &Surroundings<'a> {
        &self.around
    }
}

impl Context<'_> {
    pub(crate) fn next_seq(&mut self) -> u32 {
        *self.last_seq = self.last_seq.wrapping_add(1);
        *self.last_seq
    }

    /// Whether whoever has this share may ask once more; counts it when not.
    pub(crate) fn may_ask(&mut self, share: RateKey) -> bool {
        self.rates.allow(share, self.around.now, self.stats)
    }
}
