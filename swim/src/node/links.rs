//! Buddy links: one idle stream along each edge of a ring. A closed link is stronger evidence than
//! a missing ack (design: Watching; JGroups' FD_SOCK2 is a ring of such sockets).
//!
//! A member opens links to its successors. A voter also opens links to the voters that follow it by
//! name. Frames are sent only to open and close a link, so an idle link costs nothing. When a
//! process dies, its kernel closes its links, and all its buddies notice within one round trip.
//! Links also break for other reasons, so the buddies first probe the member by datagram and by a
//! new stream. If it answers, the link is reopened with exponential backoff.

mod info;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

pub use info::{LinkInfo, LinkState};

use super::ends::Named;
use super::streams::Purpose;
use super::{Lifecycle, Node, Timer};
use crate::detector;
use crate::limits;
use crate::members::{Instance, Name, Status};
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::{Frame, Refusal};

/// The delay before a failed link is reopened. It doubles with each further failure.
const AGAIN: Duration = Duration::from_secs(1);

/// The upper limit of that delay.
const AGAIN_MAX: Duration = Duration::from_secs(300);

/// The backoff is reset when a link has been up for this long.
const STEADY: Duration = Duration::from_secs(600);

/// How long a link from an unknown member is kept, because that member may have just joined.
const STRANGER: Duration = Duration::from_secs(10);

/// How long a clean close counts as evidence that a process is gone, unless the process answers.
const ENDED: Duration = Duration::from_secs(10);

/// A node's links, by peer name.
#[derive(Debug, Default)]
pub(super) struct Links {
    /// Opened by this node.
    ours: BTreeMap<Name, Ours>,
    /// Opened by others, at most [`limits::LINKS`].
    theirs: BTreeMap<Name, Theirs>,
    /// Instances that closed a link cleanly and have not answered since. Usually empty.
    ended: BTreeMap<Name, Ended>,
}

/// An instance that closed a link cleanly.
#[derive(Clone, Copy, Debug)]
struct Ended {
    instance: Instance,
    at: Time,
    /// There was no proxy in between, so only the peer's kernel can have closed it.
    by_kernel: bool,
}

impl Links {
    /// The established links with a member.
    pub(super) fn standing(&self, with: &Name) -> impl Iterator<Item = (StreamId, Named)> {
        let ours = self.ours.get(with);
        let ours = ours.and_then(|link| Some((link.stage.standing()?, link.named)));
        let theirs = self.theirs.get(with);
        ours.into_iter()
            .chain(theirs.map(|link| (link.stream, link.named)))
    }

    /// The endpoint exchange of an established link.
    pub(super) fn named_mut(&mut self, with: &Name, stream: StreamId) -> Option<&mut Named> {
        let ours = self.ours.get_mut(with);
        let ours = ours.filter(|link| link.stage.standing() == Some(stream));
        let theirs = self.theirs.get_mut(with);
        let theirs = theirs.filter(|link| link.stream == stream);
        let theirs = theirs.map(|link| &mut link.named);
        ours.map(|link| &mut link.named).or(theirs)
    }

    /// Whether an instance's link was recently closed as only the kernel of a dead process closes
    /// it.
    pub(super) fn was_killed(&self, name: &Name, instance: Instance, now: Time) -> bool {
        let ended = self.ended.get(name);
        ended.is_some_and(|of| of.instance == instance && of.by_kernel && now.since(of.at) < ENDED)
    }
}

#[derive(Debug)]
struct Ours {
    instance: Instance,
    stage: Stage,
    since: Time,
    /// The number of consecutive failures.
    breaks: u32,
    named: Named,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Opening(StreamId),
    Up(StreamId),
    Down(Time),
}

impl Ours {
    /// Whether the link needs no action now.
    fn waits(&self, now: Time) -> bool {
        match self.stage {
            Stage::Opening(_) | Stage::Up(_) => true,
            Stage::Down(again) => again > now,
        }
    }
}

impl Stage {
    fn stream(self) -> Option<StreamId> {
        match self {
            Stage::Opening(stream) | Stage::Up(stream) => Some(stream),
            Stage::Down(_) => None,
        }
    }
}

#[derive(Debug)]
struct Theirs {
    instance: Instance,
    stream: StreamId,
    since: Time,
    named: Named,
}

/// An instance that this node should have a link to.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    instance: Instance,
    addr: SocketAddr,
}

impl Node {
    /// This node's links, outbound ones first. See the example of [`LinkInfo`].
    pub fn links(&self) -> Vec<LinkInfo> {
        let ours = self.links.ours.iter().map(|(name, link)| LinkInfo {
            name: name.clone(),
            ours: true,
            state: match link.stage {
                Stage::Opening(_) => LinkState::Opening,
                Stage::Up(_) => LinkState::Up,
                Stage::Down(again) => LinkState::Down { again },
            },
            since: link.since,
        });
        let theirs = self.links.theirs.iter().map(|(name, link)| LinkInfo {
            name: name.clone(),
            ours: false,
            state: LinkState::Up,
            since: link.since,
        });
        ours.chain(theirs).collect()
    }

    /// Opens and closes links to match the rings. This runs with each beat, not with each
    /// membership change, so that a mass join or leave changes few links.
    pub(super) fn tend_links(&mut self, now: Time) {
        if !self.config.parts.links {
            return;
        }
        self.name_ends(now);
        if self.links_are_as_wanted(now) {
            return;
        }
        let ours = self.links.ours.iter();
        let unwanted: Vec<Name> = ours
            .filter(|(name, link)| !self.wants_link(name, link.instance))
            .map(|(name, _)| name.clone())
            .collect();
        for name in unwanted {
            if let Some(link) = self.links.ours.remove(&name)
                && let Some(stream) = link.stage.stream()
            {
                self.unlink(stream, now);
            }
        }
        self.drop_strangers(now);
        let wanted: BTreeMap<Name, Wanted> = self
            .wanted_links()
            .map(|(name, wanted)| (name.clone(), wanted))
            .collect();
        for (name, wanted) in wanted {
            if !self
                .links
                .ours
                .get(&name)
                .is_some_and(|link| link.waits(now))
            {
                self.open_link(&name, wanted, now);
            }
        }
    }

    /// Checks, without allocating, for the usual case that no link needs to change.
    fn links_are_as_wanted(&self, now: Time) -> bool {
        let mut wanted = self.wanted_links();
        let all_wait = wanted.all(|(name, wanted)| {
            let link = self.links.ours.get(name);
            link.is_some_and(|link| link.instance == wanted.instance && link.waits(now))
        });
        let mut ours = self.links.ours.iter();
        let mut theirs = self.links.theirs.iter();
        all_wait
            && ours.all(|(name, link)| self.wants_link(name, link.instance))
            && theirs.all(|(name, link)| !self.is_stranger(name, link, now))
    }

    fn wants_link(&self, name: &Name, instance: Instance) -> bool {
        self.wanted_links()
            .any(|(wanted, life)| wanted == name && life.instance == instance)
    }

    /// This node's successors and, for a voter, the voters that follow it by name. May contain
    /// duplicates.
    fn wanted_links(&self) -> impl Iterator<Item = (&Name, Wanted)> {
        let rings = self.table.rings();
        let successors = (0..rings.ring_count()).filter_map(|ring| rings.successor(ring));
        let roster = self.replica.roster().filter(|_| self.replica.votes());
        let voters = roster.map(|roster| roster.head.voters.voters.iter());
        let voters = voters.into_iter().flatten().map(|voter| &voter.name);
        let voters = voters.filter(|name| **name > self.me.name);
        successors.chain(voters).filter_map(|name| {
            let held = &self.table.get(name.as_str())?.statement;
            let (instance, addr) = (held.record.instance, held.record.addr);
            is_present(held.status).then_some((name, Wanted { instance, addr }))
        })
    }

    fn open_link(&mut self, name: &Name, wanted: Wanted, now: Time) {
        let to = name.clone();
        let Some(stream) = self.open_stream(wanted.addr, Purpose::Link { to }, now) else {
            return;
        };
        let breaks = self.links.ours.get(name).map_or(0, |link| link.breaks);
        let link = Ours {
            instance: wanted.instance,
            stage: Stage::Opening(stream),
            since: now,
            breaks,
            named: Named::default(),
        };
        self.links.ours.insert(name.clone(), link);
    }

    /// Sends the opening frame of an outbound link.
    pub(super) fn introduce(&mut self, stream: StreamId, to: &Name) {
        let Some(link) = self.links.ours.get(to) else {
            return;
        };
        let frame = Frame::Link {
            cluster: self.cluster.clone(),
            from: self.me.name.clone(),
            instance: self.me.instance,
            target: link.instance,
        };
        self.send_frame(stream, &frame);
    }

    /// The peer has accepted the link.
    pub(super) fn on_linked(&mut self, stream: StreamId, to: &Name, now: Time) {
        if let Some(link) = self.links.ours.get_mut(to)
            && link.stage == Stage::Opening(stream)
        {
            (link.stage, link.since) = (Stage::Up(stream), now);
            self.timers.cancel(&Timer::Stream(stream));
            self.name_ends(now);
        }
    }

    /// Handles a peer's request to use this stream as a link.
    pub(super) fn on_link(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        (from, instance): (Name, Instance),
        target: Instance,
        now: Time,
    ) {
        let links = &self.links.theirs;
        let known = links.get(&from).map(|link| (link.instance, link.stream));
        let refusal = if *cluster != self.cluster {
            self.stats.dropped.cluster += 1;
            Some(Refusal::Cluster)
        } else if target != self.me.instance || from == self.me.name {
            Some(Refusal::Instance)
        } else if known.is_some_and(|(known, _)| known > instance) {
            self.stats.dropped.stale += 1;
            Some(Refusal::Instance)
        } else if known.is_none() && links.len() >= limits::LINKS || !self.config.parts.links {
            self.stats.dropped.busy += 1;
            Some(Refusal::Full)
        } else {
            None
        };
        if let Some(refusal) = refusal {
            self.send_frame(stream, &Frame::Refuse(refusal));
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        if let Some((_, old)) = known {
            self.links.theirs.remove(&from);
            self.end_stream(old, StreamEnd::Closed, true, now);
        }
        if let Some(purpose) = self.streams.purpose_mut(stream) {
            *purpose = Purpose::Linked { by: from.clone() };
        }
        self.timers.cancel(&Timer::Stream(stream));
        let since = now;
        let link = Theirs {
            instance,
            stream,
            since,
            named: Named::default(),
        };
        self.links.theirs.insert(from, link);
        self.send_frame(stream, &Frame::Linked);
        self.name_ends(now);
    }

    /// The peer has closed the link deliberately.
    pub(super) fn on_unlink(&mut self, stream: StreamId, with: &Name, now: Time) {
        if let Some(link) = self.links.ours.get_mut(with)
            && link.stage.stream() == Some(stream)
        {
            (link.stage, link.since) = (Stage::Down(now + AGAIN), now);
        }
        self.forget_theirs(with, stream);
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// The peer has refused the link.
    pub(super) fn on_link_refused(
        &mut self,
        stream: StreamId,
        to: &Name,
        refusal: Refusal,
        now: Time,
    ) {
        // Another instance answers at that address, so the expected one must be probed.
        let end = match refusal {
            Refusal::Instance => StreamEnd::Refused,
            Refusal::Cluster | Refusal::Full | Refusal::NoWay => StreamEnd::Failed,
        };
        self.on_our_link_over(stream, to, end, now);
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Handles the end of an outbound link's stream, unless the link has a newer stream.
    pub(super) fn on_our_link_over(
        &mut self,
        stream: StreamId,
        to: &Name,
        end: StreamEnd,
        now: Time,
    ) {
        let Some(link) = self.links.ours.get_mut(to) else {
            return;
        };
        let stood = match link.stage {
            Stage::Up(of) if of == stream => true,
            Stage::Opening(of) if of == stream => false,
            Stage::Up(_) | Stage::Opening(_) | Stage::Down(_) => return,
        };
        if stood && now.since(link.since) >= STEADY {
            link.breaks = 0;
        }
        let pause = (AGAIN * 2u32.pow(link.breaks.min(16))).min(AGAIN_MAX);
        link.breaks = link.breaks.saturating_add(1);
        (link.stage, link.since) = (Stage::Down(now + self.rng.around(pause)), now);
        let (instance, named) = (link.instance, link.named);
        if stood || end == StreamEnd::Refused {
            self.stats.links_broken += u64::from(stood);
            if stood && end == StreamEnd::Closed {
                self.on_link_ended(to, instance, named, now);
            }
            self.challenge(to, instance, now);
        }
    }

    /// Handles the end of an inbound link's stream, unless the link has a newer stream.
    pub(super) fn on_their_link_over(
        &mut self,
        stream: StreamId,
        by: &Name,
        end: StreamEnd,
        now: Time,
    ) {
        if let Some(link) = self.forget_theirs(by, stream) {
            self.stats.links_broken += 1;
            if end == StreamEnd::Closed {
                self.on_link_ended(by, link.instance, link.named, now);
            }
            self.challenge(by, link.instance, now);
        }
    }

    fn forget_theirs(&mut self, by: &Name, stream: StreamId) -> Option<Theirs> {
        let of_it = self.links.theirs.get(by);
        of_it.filter(|link| link.stream == stream)?;
        self.links.theirs.remove(by)
    }

    /// Records a clean close without an `Unlink` frame, which is how the kernel closes the links of
    /// a dead process. A firewall can forge a reset or a refusal, but not this.
    pub(super) fn on_link_ended(
        &mut self,
        name: &Name,
        instance: Instance,
        named: Named,
        now: Time,
    ) {
        // With two links to one instance, either may provide the evidence.
        let by_kernel = named.fits || self.links.was_killed(name, instance, now);
        let ended = &mut self.links.ended;
        ended.retain(|_, ended| now.since(ended.at) < ENDED);
        let end = Ended {
            instance,
            at: now,
            by_kernel,
        };
        ended.insert(name.clone(), end);
        for seq in self.probes.ended(name, instance) {
            self.on_process_refused(name, instance, now);
            self.on_round_failed(seq, None, now);
        }
    }

    /// Whether a refusal proves that this instance is gone. With links disabled, it always does.
    pub(super) fn has_ended(&self, name: &Name, instance: Instance, now: Time) -> bool {
        let ended = self.links.ended.get(name);
        let recent = ended.is_some_and(|of| of.instance == instance && now.since(of.at) < ENDED);
        recent || !self.config.parts.links
    }

    /// The member has answered, so its closed link is no longer evidence.
    pub(super) fn on_ended_answers(&mut self, name: &Name) {
        if !self.links.ended.is_empty() {
            self.links.ended.remove(name);
        }
    }

    /// Probes an instance by datagram and by stream at once, after its host closed or refused a
    /// link.
    fn challenge(&mut self, name: &Name, instance: Instance, now: Time) {
        let held = self
            .table
            .get(name.as_str())
            .map(|member| &member.statement);
        let concerns =
            held.is_some_and(|held| held.record.instance == instance && is_present(held.status));
        if !concerns || !self.is_active() || self.lifecycle == Lifecycle::Leaving {
            return;
        }
        self.probe(name, detector::Purpose::Watch, now);
        if let Some(seq) = self.probes.number_for(name) {
            self.stream_beside(seq, now);
        }
    }

    /// Closes inbound links from instances that are gone or never became known.
    fn drop_strangers(&mut self, now: Time) {
        let theirs = self.links.theirs.iter();
        let strangers: Vec<(Name, StreamId)> = theirs
            .filter(|(name, link)| self.is_stranger(name, link, now))
            .map(|(name, link)| (name.clone(), link.stream))
            .collect();
        for (name, stream) in strangers {
            self.links.theirs.remove(&name);
            self.unlink(stream, now);
        }
    }

    fn is_stranger(&self, name: &Name, link: &Theirs, now: Time) -> bool {
        let held = self.table.get(name.as_str());
        let present = held.is_some_and(|member| {
            let held = &member.statement;
            held.record.instance == link.instance && is_present(held.status)
        });
        !present && now.since(link.since) >= STRANGER
    }

    /// Closes a link after notifying the peer that this is deliberate.
    fn unlink(&mut self, stream: StreamId, now: Time) {
        self.send_frame(stream, &Frame::Unlink);
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Closes all links deliberately, so that this node's shutdown does not look like a crash.
    pub(super) fn unlink_all(&mut self, now: Time) {
        let links = std::mem::take(&mut self.links);
        let ours = links.ours.into_values();
        let ours = ours.filter_map(|link| link.stage.stream());
        let theirs = links.theirs.into_values().map(|link| link.stream);
        for stream in ours.chain(theirs) {
            self.unlink(stream, now);
        }
    }

    pub(super) fn check_links(&self) {
        assert!(self.links.theirs.len() <= limits::LINKS);
        for (name, link) in &self.links.ours {
            let Some(stream) = link.stage.stream() else {
                continue;
            };
            let purpose = self.streams.purpose(stream);
            assert!(
                matches!(purpose, Some(Purpose::Link { to }) if to == name),
                "the link to {name} has a stream"
            );
            let waits = self.timers.is_set(&Timer::Stream(stream));
            let opening = matches!(link.stage, Stage::Opening(_));
            assert_eq!(
                waits, opening,
                "the link to {name} has a timeout only while it is opening"
            );
        }
        for (name, link) in &self.links.theirs {
            let purpose = self.streams.purpose(link.stream);
            assert!(
                matches!(purpose, Some(Purpose::Linked { by }) if by == name),
                "the link from {name} has a stream"
            );
        }
    }
}

fn is_present(status: Status) -> bool {
    match status {
        Status::Alive | Status::Suspect => true,
        Status::Unreachable | Status::Left => false,
    }
}
