//! Forms a new cluster: one member starts the history, once enough others agree (design: Voters).
//!
//! With `expect`, that many members must find each other, at any addresses (compare Consul's
//! `bootstrap-expect`). All of them must agree to the one with the first name, and each supports
//! only one founder at a time. Two histories can therefore start only among twice the expected
//! number, split into halves that do not know each other.
//!
//! Without `expect`, the participants are the hosts in the seed list, which operators give to all
//! hosts alike. More than half of them are enough, and each supports only a founder with the same
//! list, so one list never produces two histories. Two lists match if they resolve to the same
//! hosts. Between hosts that are on the list, they also match if their text is the same, so it does
//! not matter if one host cannot resolve a name. A member with no seed but itself has a list of
//! one.
//!
//! The hosts of a seed list may also be the reinstalled seeds of a running cluster, which they do
//! not know. That cluster keeps trying its absent seeds, so a founder first gives it the time to
//! arrive. Otherwise both clusters would grant the same locks until they merge.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::agenda::Timer;
use super::context::{Listing, NodeState, RoleContext, SeedHosts};
use super::learner::Learner;
use super::output::Output;
use super::voter::LocalVoter;
use crate::agreed_state::VoterId;
use crate::base::{Lifecycle, Time};
use crate::members::{Name, NameHash, Status};
use crate::wire::CoordinatorMessage;

/// This node's progress in forming a cluster, or in supporting another founder.
#[derive(Debug, Default)]
pub(crate) struct Formation {
    link: Link,
    /// When this node started looking for others.
    since: Option<Time>,
    /// When it last had its seeds resolved.
    resolved: Option<Time>,
    asking: Option<GrantRound>,
    /// The founder that this node supports, and until when.
    granted: Option<(Name, Time)>,
}

/// The state of the host's network link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Link {
    /// It has been up since this node started.
    #[default]
    Up,
    Down,
    UpSince(Time),
}

/// One round of asking other members for permission to form the cluster.
#[derive(Debug)]
struct GrantRound {
    seq: u32,
    asked: BTreeSet<Name>,
    granted: BTreeSet<Name>,
    /// The number of grants that suffices when the round times out.
    enough: usize,
}

/// The hashes by which seed lists are compared.
#[derive(Debug)]
struct SeedList {
    /// The hash of the hosts that the list resolves to.
    hosts: u64,
    /// The hash of the list's text, if this host is on the list.
    text: Option<u64>,
}

impl SeedList {
    fn new(hosts: &BTreeSet<String>, cx: &NodeState<'_>, seeds: &dyn SeedHosts) -> SeedList {
        let hash = |list: &BTreeSet<String>| {
            let lines: Vec<&str> = list.iter().map(String::as_str).collect();
            xxh3_64(lines.join("\n").as_bytes())
        };
        SeedList {
            hosts: hash(hosts),
            text: seeds.own_list(cx.me.addr).as_ref().map(hash),
        }
    }

    fn hashes(&self) -> impl Iterator<Item = u64> {
        let text = self.text.filter(|text| *text != self.hosts);
        [self.hosts].into_iter().chain(text)
    }
}

/// The members that form a cluster together.
#[derive(Debug)]
struct Founders {
    /// Their seed list, or `None` if they are only counted, for `expect`.
    list: Option<SeedList>,
    /// The other participants that are alive.
    present: BTreeSet<Name>,
    /// How many are required, including this node.
    quota: usize,
}

/// How often a member checks whether enough participants are present.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a grant excludes other founders. It must outlast a round of requests.
const GRANT: Duration = Duration::from_secs(2);

/// How long to look for a running cluster while a seed does not respond.
const SEARCH: Duration = Duration::from_secs(10);

/// How often a member that seeks a cluster resolves its seeds: DNS may have been out of date.
const RESOLVE: Duration = Duration::from_secs(3);

/// How long the hosts behind one name have to reveal a running cluster before another is formed.
/// Trying all of them takes up to a second, and a lost SYN another.
const SWEEP: Duration = Duration::from_secs(2);

impl Formation {
    pub(crate) fn set_link(&mut self, is_up: bool, now: Time) {
        self.link = match (self.link, is_up) {
            (_, false) => Link::Down,
            (Link::Down, true) => Link::UpSince(now),
            (link, true) => link,
        };
    }

    /// Whether this node forms no cluster until its link is up.
    pub(crate) fn awaits_link(&self, cx: &NodeState<'_>) -> bool {
        self.link == Link::Down && may_be_a_lost_seed(cx)
    }

    /// Whether a running cluster that has this host as a seed would have reached it by now. `since`
    /// is when this node began to look for one.
    fn would_have_been_reached(&self, since: Time, cx: &NodeState<'_>) -> bool {
        match self.link {
            _ if !may_be_a_lost_seed(cx) => true,
            Link::Down => false,
            Link::Up => cx.now.since(since) >= cx.config.founding_wait,
            Link::UpSince(up) => cx.now.since(since.max(up)) >= cx.config.founding_wait,
        }
    }

    /// Whether this node knows of no cluster that a new one would compete with.
    pub(crate) fn is_free(
        &self,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &NodeState<'_>,
        seeds: &dyn SeedHosts,
    ) -> bool {
        if learner.roster().is_some() {
            return learner.is_orphan(voter.status(cx), cx, seeds);
        }
        if !learner.claimed_lineage().is_none() {
            return false;
        }
        let is_sweeping = |listing: &&Listing| {
            let is_new = cx.now.since(listing.grew) < SWEEP;
            is_new && listing.addresses.len() > 1 && !listing.is_complete(cx)
        };
        let listings = seeds.listings().unwrap_or_default();
        cx.config.expect == 1 || !(listings.iter().any(is_sweeping) || learner.knows_a_history(cx))
    }

    /// Whether this node is able to start a history.
    fn may_found(
        &self,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &NodeState<'_>,
        seeds: &dyn SeedHosts,
    ) -> bool {
        cx.config.parts.verdicts
            && self.is_free(learner, voter, cx, seeds)
            && voter.id() != VoterId::NEVER
            && !voter.memory_failed()
            && cx.lifecycle == Lifecycle::Member
    }

    /// Returns the members that have agreed, if this node is to form the cluster now.
    pub(crate) fn on_found_timeout(
        &mut self,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) -> Option<BTreeSet<Name>> {
        let never = voter.id() == VoterId::NEVER || !cx.config.parts.verdicts;
        if never || learner.roster().is_some() && !learner.is_newcomer() {
            return None;
        }
        let since = *self.since.get_or_insert(cx.now);
        let resolved = self.resolved.unwrap_or(since);
        if cx.now.since(resolved) >= RESOLVE && learner.seeks_cluster(voter.status(cx), cx) {
            self.resolved = Some(cx.now);
            cx.emit(Output::ResolveSeeds);
        }
        let round = self.asking.take();
        if !self.may_found(learner, voter, cx, cx.seeds) || !self.would_have_been_reached(since, cx)
        {
            cx.set_timer(Timer::Found, cx.now + CHECK_INTERVAL);
            return None;
        }
        if let Some(round) = round.filter(|round| round.granted.len() >= round.enough) {
            return Some(round.granted);
        }
        let Some(founders) = self.founders(cx, cx.seeds) else {
            cx.set_timer(Timer::Found, cx.now + CHECK_INTERVAL);
            return None;
        };
        if founders.quota == 1 {
            // No retry is armed in this case. A change in what the seeds resolve to triggers a new
            // check.
            return Some(BTreeSet::new());
        }
        cx.set_timer(Timer::Found, cx.now + CHECK_INTERVAL);
        let enough = founders.present.len() + 1 >= founders.quota;
        if enough
            && self.is_turn(&founders, since, learner, cx, cx.seeds)
            && self.may_grant(None, cx)
        {
            self.ask_founders(founders, cx);
        }
        None
    }

    /// The members that this node would form a cluster with, or `None` if its seeds do not
    /// determine them.
    fn founders(&self, cx: &NodeState<'_>, seeds: &dyn SeedHosts) -> Option<Founders> {
        if cx.config.expect > 1 {
            return Some(Founders {
                list: None,
                present: self.candidates(|_| true, cx),
                quota: cx.config.expect,
            });
        }
        let hosts = seeds.hosts(cx.me.addr)?;
        Some(Founders {
            list: Some(SeedList::new(&hosts, cx, seeds)),
            present: self.candidates(|addr| hosts.contains(&addr.to_string()), cx),
            quota: hosts.len() / 2 + 1,
        })
    }

    /// The other live members that can vote and whose address satisfies `at`.
    fn candidates(&self, at: impl Fn(SocketAddr) -> bool, cx: &NodeState<'_>) -> BTreeSet<Name> {
        let members = cx.members.iter().map(|member| &member.statement);
        members
            .filter(|held| held.status == Status::Alive && held.record.voter != VoterId::NEVER)
            .filter(|held| at(held.record.addr))
            .map(|held| held.record.name.clone())
            .filter(|name| *name != cx.me.name)
            .collect()
    }

    /// Whether this node should ask now. The member with the first name asks. With a seed list,
    /// everyone first looks for a running cluster, and the others also ask after a delay, because
    /// the first member may have a different list.
    fn is_turn(
        &self,
        founders: &Founders,
        since: Time,
        learner: &Learner,
        cx: &NodeState<'_>,
        seeds: &dyn SeedHosts,
    ) -> bool {
        let first = founders.present.first();
        let first = first.is_none_or(|first| cx.me.name < *first);
        if founders.list.is_none() {
            return first;
        }
        let looked = cx.now.since(since);
        let searched = looked >= SEARCH || !seeds.is_any_silent();
        searched && !learner.knows_a_history(cx) && (first || looked >= 2 * SEARCH)
    }

    fn ask_founders(&mut self, founders: Founders, cx: &mut RoleContext<'_>) {
        let seq = cx.next_seq();
        for name in &founders.present {
            match &founders.list {
                Some(list) => {
                    for list in list.hashes() {
                        cx.send_to(name, CoordinatorMessage::Form { seq, list });
                    }
                }
                None => cx.send_to(name, CoordinatorMessage::Found { seq }),
            }
        }
        let enough = match founders.list {
            Some(_) => founders.quota - 1,
            None => founders.present.len(),
        };
        self.asking = Some(GrantRound {
            seq,
            asked: founders.present,
            granted: BTreeSet::new(),
            enough,
        });
    }

    /// Whether this node has no unexpired grant to anyone but `founder`.
    fn may_grant(&self, founder: Option<&str>, cx: &NodeState<'_>) -> bool {
        match &self.granted {
            Some((name, until)) => *until <= cx.now || Some(name.as_str()) == founder,
            None => true,
        }
    }

    pub(crate) fn on_found(
        &mut self,
        seq: u32,
        from: &str,
        at: SocketAddr,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) {
        let candidates = self.candidates(|_| true, cx);
        let first = candidates.first().map(Name::as_str) == Some(from);
        if first && from < cx.me.name.as_str() {
            self.grant_founder(seq, from, at, learner, voter, cx);
        }
    }

    /// Handles a request to form a cluster by seed list. If this node has the same list but also
    /// has `expect` set, it agrees only once that many members are present.
    pub(crate) fn on_form(
        &mut self,
        (seq, list): (u32, u64),
        from: &str,
        at: SocketAddr,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) {
        let own = cx.seeds.hosts(cx.me.addr);
        let own = own.map(|hosts| SeedList::new(&hosts, cx, cx.seeds));
        let are_here =
            cx.config.expect == 1 || self.founders_missing(learner, voter, cx, cx.seeds) == Some(0);
        let same = are_here && own.is_some_and(|own| own.hashes().any(|own| own == list));
        // If two members ask each other, the one with the first name continues.
        let asks = self.asking.is_some();
        if same && !learner.knows_a_history(cx) && !(asks && cx.me.name.as_str() < from) {
            self.grant_founder(seq, from, at, learner, voter, cx);
        }
    }

    fn grant_founder(
        &mut self,
        seq: u32,
        from: &str,
        at: SocketAddr,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) {
        let Ok(founder) = Name::new(from) else {
            return;
        };
        let joins = matches!(cx.lifecycle, Lifecycle::Joining | Lifecycle::Member);
        let free = self.is_free(learner, voter, cx, cx.seeds) && joins;
        let votes = voter.id() != VoterId::NEVER;
        if !free || !votes || !self.may_grant(Some(from), cx) {
            return;
        }
        self.asking = None;
        self.granted = Some((founder, cx.now + GRANT));
        cx.send((NameHash::of(from), at), CoordinatorMessage::Grant { seq });
    }

    /// Returns the same as [`Formation::on_found_timeout`].
    pub(crate) fn on_grant(
        &mut self,
        seq: u32,
        from: &str,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) -> Option<BTreeSet<Name>> {
        let may_found = self.may_found(learner, voter, cx, cx.seeds);
        let round = self.asking.as_mut()?;
        let name = round.asked.get(from).filter(|_| round.seq == seq)?;
        round.granted.insert(name.clone());
        (round.granted == round.asked && may_found).then(|| std::mem::take(&mut round.granted))
    }

    /// Stops trying to form a cluster, because this node now has a history.
    pub(crate) fn stop_founding(&mut self, cx: &mut RoleContext<'_>) {
        *self = Formation::default();
        cx.cancel_timer(Timer::Found);
    }

    /// Whether enough time has passed for some member to have formed a cluster.
    pub(crate) fn formation_timed_out(&self, cx: &NodeState<'_>) -> bool {
        self.since.is_some_and(|since| {
            cx.now.since(since) >= 2 * SEARCH + GRANT && self.would_have_been_reached(since, cx)
        })
    }

    /// Whether this node could form a cluster, but cannot determine how many members that takes.
    pub(crate) fn lacks_quota(
        &self,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &NodeState<'_>,
        seeds: &dyn SeedHosts,
    ) -> bool {
        self.may_found(learner, voter, cx, seeds) && self.founders(cx, seeds).is_none()
    }

    /// How many more members must appear before a cluster forms, or `None` if this node is not
    /// waiting for that.
    pub(crate) fn founders_missing(
        &self,
        learner: &Learner,
        voter: &LocalVoter,
        cx: &NodeState<'_>,
        seeds: &dyn SeedHosts,
    ) -> Option<usize> {
        if voter.id() == VoterId::NEVER || learner.roster().is_some() {
            return None;
        }
        let founders = self.founders(cx, seeds)?;
        Some(founders.quota.saturating_sub(founders.present.len() + 1))
    }
}

/// With `expect`, the founders are more than half of all hosts. No other host reaches a loopback
/// address.
fn may_be_a_lost_seed(cx: &NodeState<'_>) -> bool {
    cx.config.expect == 1 && !cx.me.addr.ip().is_loopback()
}
