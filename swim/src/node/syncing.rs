//! Table synchronization: a member that is behind pulls only the differences, over a stream
//! (design: Verdicts, Dissemination).
//!
//! The puller sends its record and the digests of its buckets. The peer answers with its own
//! digests, and with its members in the buckets that differ. The puller then sends back the entries
//! for which it has newer information.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hashbrown::HashMap;
use smallvec::SmallVec;

use super::streams::Purpose;
use super::{Node, SeedError, Timer};
use crate::limits;
use crate::members::{Member, MemberId, Name, Rank, Record, RecordRef, Status};
use crate::rates::RateKey;
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::wiped::Wiped;
use crate::wire::{Entry, Frame, Outlook, Refusal, encode_frame};

/// The state that decides when to pull.
#[derive(Clone, Debug, Default)]
pub(super) struct Syncing {
    /// When the first differing digest since the last equal one arrived.
    differs_since: Option<Time>,
    last_pull: Option<Time>,
    /// The digest of a member with a later view, to compare once this node has caught up.
    put_off: Option<PutOff>,
    /// The latest pull that is not for a seed, while it is running.
    stream: Option<StreamId>,
}

/// A comparison that is deferred until both tables are at the same view.
#[derive(Clone, Copy, Debug)]
struct PutOff {
    outlook: Outlook,
    digest: u64,
    from: SocketAddr,
}

/// A pull that this node started.
#[derive(Debug)]
pub(super) struct Pull {
    pub(super) addr: SocketAddr,
    /// The seed, if this is an attempt to join.
    pub(super) seed: Option<String>,
    /// Whether it starts with the name check.
    pub(super) asks_name: bool,
    /// Whether the request was sent.
    pub(super) spoke: bool,
    /// Whether the peer turned out to be this node.
    led_back: bool,
    /// Why the pull was refused.
    pub(super) refused: Option<SeedError>,
    complete: bool,
    theirs: Vec<u64>,
    /// The number of entries received.
    entries: usize,
    /// The rank of each entry received.
    received: HashMap<MemberId, Rank>,
}

impl Pull {
    /// Stores the peer's bucket digests, which only its first frame carries.
    pub(super) fn on_buckets(&mut self, buckets: Vec<u64>) {
        if self.theirs.is_empty() {
            self.theirs = buckets;
        }
    }
}

/// The state of an inbound stream, such as another member's pull.
#[derive(Debug)]
pub(super) struct Serve {
    /// The peer's address.
    from: IpAddr,
    puller: Option<Name>,
    told_name: bool,
    told_views: bool,
}

impl Serve {
    pub(super) fn new(from: IpAddr) -> Serve {
        Serve {
            from,
            puller: None,
            told_name: false,
            told_views: false,
        }
    }

    /// Whether the peer has pulled, and so may send back its newer entries.
    pub(super) fn expects_state(&self) -> bool {
        self.puller.is_some()
    }

    /// Whether the peer may still request views. It may do so once, because the answer can be a
    /// whole roster.
    pub(super) fn may_tell_views(&self) -> bool {
        !self.expects_state() && !self.told_views
    }

    /// Whether the peer may still check its name: once, and before it pulls.
    pub(super) fn may_tell_name(&self) -> bool {
        !self.expects_state() && !self.told_name
    }

    pub(super) fn on_name_told(&mut self) {
        self.told_name = true;
    }

    pub(super) fn on_views_told(&mut self) {
        self.told_views = true;
    }
}

impl Node {
    /// Compares a received digest with the local one. Gossip usually repairs a difference, so this
    /// pulls only if the local table has settled, or the difference has lasted a quarter of a
    /// period. If the sender has a later view, that is usually the only difference. Catching up
    /// costs a tenth of a pull, so it gets half a period first.
    pub(super) fn compare_digest(
        &mut self,
        theirs: u64,
        outlook: Outlook,
        from: SocketAddr,
        now: Time,
    ) {
        if self.config.parts.push_pull.is_some() {
            return;
        }
        if theirs == self.table.digest().total() {
            self.syncing.differs_since = None;
            return self.credit_gossip();
        }
        let since = *self.syncing.differs_since.get_or_insert(now);
        let settled = now.since(self.table.changed()) > self.config.gossip_interval * SETTLING;
        let lasts = now.since(since);
        let tag = self.replica.tag();
        let ours = !tag.is_none() && outlook.lineage == tag;
        if ours && outlook.view > self.replica.view() && lasts < self.config.period / 2 {
            if settled {
                self.put_off(outlook, theirs, from);
            }
            return;
        }
        if settled || lasts > self.config.period / 4 {
            self.pull_news(from, now);
        }
    }

    /// Defers a comparison until this node has reached that view. The lowest view wins, so a member
    /// that advertises a nonexistent view cannot delay other comparisons.
    fn put_off(&mut self, outlook: Outlook, digest: u64, from: SocketAddr) {
        let (tag, view) = (self.replica.tag(), self.replica.view());
        let waits = |off: &PutOff| off.outlook.lineage == tag && off.outlook.view > view;
        let known = self.syncing.put_off.filter(waits);
        if known.is_none_or(|known| outlook.view < known.outlook.view) {
            self.syncing.put_off = Some(PutOff {
                outlook,
                digest,
                from,
            });
        }
    }

    /// Applies the rate limit for `share`, and counts a rejection.
    fn may_ask(&mut self, share: RateKey, now: Time) -> bool {
        self.rates.allow(share, now, &mut self.stats)
    }

    /// Runs the deferred comparison after a view change. A member that was cut off thus learns of
    /// its removal first, and only then that the others are alive.
    pub(super) fn compare_put_off(&mut self, now: Time) {
        let (tag, view) = (self.replica.tag(), self.replica.view());
        let same = |off: &PutOff| off.outlook.lineage == tag && off.outlook.view == view;
        let Some(off) = self.syncing.put_off.filter(same) else {
            return;
        };
        self.syncing.put_off = None;
        if off.digest == self.table.digest().total() {
            self.syncing.differs_since = None;
        } else {
            self.pull_news(off.from, now);
        }
    }

    /// A member with the same digest already has every queued update, except suspicions. After
    /// log2(members) such digests, an update that has been pushed needs no further sends.
    fn credit_gossip(&mut self) {
        let (times, limit) = (self.config.gossip_multiplier, self.send_limit());
        let pushed = self.pushes();
        let table = &self.table;
        let suspected = |id| table.member(id).is_suspect();
        self.news
            .queue
            .credit(times, pushed, limit, |id| !suspected(id));
    }

    /// Pulls the differences from the member at `to`, unless a pull began recently. A pull that
    /// hangs, for example on a stalled process, delays the next for only half a period.
    pub(super) fn pull_news(&mut self, to: SocketAddr, now: Time) {
        let running = self.syncing.stream.is_some();
        let pause = if running {
            self.config.period / 2
        } else {
            self.config.period / 8
        };
        let recent = |last: Time| now.since(last) < pause;
        if self.syncing.last_pull.is_some_and(recent) {
            return;
        }
        self.syncing.last_pull = Some(now);
        self.syncing.stream = self.pull_from(to, None, now);
    }

    /// Compares tables with a random member, whether they differ or not.
    pub(super) fn on_push_pull(&mut self, now: Time) {
        let Some(interval) = self.config.parts.push_pull else {
            return;
        };
        let next = now + self.rng.around(interval);
        self.set_timer(Timer::PushPull, next);
        let partner = self.table.random_present(1, &mut self.rng, |_| true).pop();
        let member = partner.and_then(|partner| self.table.get(partner.as_str()));
        if let Some(addr) = member.map(|member| member.statement.record.addr) {
            self.pull_news(addr, now);
        }
    }

    /// Opens a stream to pull from `to`. `seed` is set for an attempt to join.
    pub(super) fn pull_from(
        &mut self,
        to: SocketAddr,
        seed: Option<String>,
        now: Time,
    ) -> Option<StreamId> {
        let pull = Pull {
            addr: to,
            asks_name: seed.is_some() && self.asks_for_name(),
            spoke: false,
            led_back: false,
            seed,
            refused: None,
            complete: false,
            theirs: Vec::new(),
            entries: 0,
            received: HashMap::new(),
        };
        self.stats.pulls += 1;
        self.open_stream(to, Purpose::Pull(Box::new(pull)), now)
    }

    pub(super) fn pull_frame(&self) -> Frame<&Record> {
        Frame::Pull {
            cluster: self.cluster.clone(),
            record: &self.me,
            buckets: self.table.digest().fold(self.table.bucket_count()),
        }
    }

    /// Serves a pull, which may be a request to join.
    pub(super) fn on_pull(
        &mut self,
        stream: StreamId,
        cluster: &Name,
        record: RecordRef<'_>,
        theirs: &[u64],
        now: Time,
    ) {
        if *cluster != self.cluster {
            self.stats.dropped.cluster += 1;
            return self.send_frame(stream, &Frame::Refuse(Refusal::Cluster));
        }
        // A member that nobody can probe would never be removed.
        if !self.can_send(record.addr) {
            self.send_frame(stream, &Frame::Refuse(Refusal::NoWay));
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        let Some(from) = self.serve_on(stream).map(|serve| serve.from) else {
            return;
        };
        let pulls = RateKey::pulls(record.name.as_str(), from);
        if !self.may_ask(RateKey::Requests(from), now) || !self.may_ask(pulls, now) {
            return self.turn_away(stream, now);
        }
        self.tell_keys_if_behind(stream, now);
        let puller = record.name.to_name();
        let leaving = self.lifecycle == super::Lifecycle::Leaving;
        self.make_room_for(&puller, now);
        let room = self.table.has_room_for(&puller, record.addr.ip());
        if leaving || !room {
            return self.turn_away(stream, now);
        }
        if let Some(serve) = self.serve_on(stream) {
            serve.puller = Some(puller.clone());
        }
        // Take the digests before adding the puller, so that both sides compare their earlier
        // state.
        let ours = self.table.digest().fold(theirs.len());
        // A member that has left matters only to a peer that has entries in its bucket.
        let news = self
            .differing(&ours, theirs)
            .filter(|(_, member)| !has_left(member) || theirs[member.bucket(theirs.len())] != 0)
            .map(|(_, member)| entry(member, now));
        let frames = state_frames(&self.me.name, ours.clone(), news);
        self.send_bytes(stream, frames);
        let puller_itself = Entry {
            record,
            status: Status::Alive,
            lost_for_s: 0,
        };
        self.learn_entries(&[puller_itself], &puller, now);
    }

    /// The answer to a name check: the entries for that name and for the voters.
    pub(super) fn told_of(&self, name: &Name, now: Time) -> Vec<Wiped> {
        let roster = self.replica.roster().into_iter();
        let voters = roster.flat_map(|roster| &roster.head.voters.voters);
        let voters = voters
            .map(|voter| &voter.name)
            .filter(|voter| *voter != name);
        let told = std::iter::once(name).chain(voters);
        let held = told.filter_map(|name| self.table.get(name.as_str()));
        state_frames(
            &self.me.name,
            Vec::new(),
            held.map(|member| entry(member, now)),
        )
    }

    /// A pull reached this node itself, so the seed is another of its own addresses.
    pub(super) fn on_led_back(&mut self, stream: StreamId, now: Time) {
        if let Some(pull) = self.pull_on(stream) {
            pull.led_back = true;
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Applies the request rate limit to a catch-up request on this stream.
    pub(super) fn may_catch_up(&mut self, stream: StreamId, now: Time) -> bool {
        let from = self.serve_on(stream).map(|serve| serve.from);
        from.is_some_and(|from| self.may_ask(RateKey::Requests(from), now))
    }

    /// Refuses a request as `Full`, and closes the stream.
    pub(super) fn turn_away(&mut self, stream: StreamId, now: Time) {
        self.send_frame(stream, &Frame::Refuse(Refusal::Full));
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Handles the peer's entries from the buckets that differ.
    pub(super) fn on_pulled_state(
        &mut self,
        stream: StreamId,
        from: &Name,
        entries: &[Entry<RecordRef<'_>>],
        last: bool,
        now: Time,
    ) {
        let is_own = *from == self.me.name;
        let Some(pull) = self.pull_on(stream) else {
            return;
        };
        pull.entries += entries.len();
        if is_own && last && pull.entries == 0 {
            // Another member with this name would have sent a different record.
            return self.on_led_back(stream, now);
        }
        if pull.entries > limits::MEMBERS {
            // No table is this large, and the peer could keep sending forever.
            self.stats.dropped.too_long += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        let mut received = std::mem::take(&mut pull.received);
        let known = self.learn_entries(entries, from, now);
        let ranks = entries.iter().map(Entry::rank);
        received.reserve(entries.len());
        received.extend(
            known
                .into_iter()
                .zip(ranks)
                .filter_map(|(id, rank)| Some((id?, rank))),
        );
        if let Some(pull) = self.pull_on(stream) {
            pull.received = received;
        }
        if last && self.is_active() {
            self.return_state(stream, now);
            let held = self.table.get(from.as_str());
            if self.replica.roster().is_none()
                && self.config.parts.verdicts
                && let Some(addr) = held.map(|member| member.statement.record.addr)
            {
                self.agree(|replica, cx| replica.catch_up(addr, Duration::ZERO, cx));
            }
        }
    }

    /// Merges entries from another table, and returns the ID of each member that is known
    /// afterwards.
    fn learn_entries(
        &mut self,
        entries: &[Entry<RecordRef<'_>>],
        by: &Name,
        now: Time,
    ) -> SmallVec<[Option<MemberId>; 64]> {
        let names = entries.iter().map(|entry| entry.record.name.as_str());
        let mut known = self.table.ids(names.clone());
        let news = known.iter().filter(|known| known.is_none()).count();
        self.events.reserve(news);
        for ((entry, name), known) in entries.iter().zip(names).zip(&mut known) {
            self.learn_entry(entry, *known, by, now);
            *known = known.or_else(|| self.table.id(name));
        }
        known
    }

    /// Completes a pull by sending back the entries that are newer here.
    fn return_state(&mut self, stream: StreamId, now: Time) {
        let Some(pull) = self.pull_on(stream) else {
            return;
        };
        pull.complete = true;
        let (theirs, received) = (
            std::mem::take(&mut pull.theirs),
            std::mem::take(&mut pull.received),
        );
        if !theirs.is_empty() {
            let ours = self.table.digest().fold(theirs.len());
            let mut better = self
                .differing(&ours, &theirs)
                .filter(|(id, member)| match received.get(id) {
                    Some(rank) => member.statement.rank() > *rank,
                    None => !has_left(member),
                })
                .map(|(_, member)| entry(member, now))
                .peekable();
            if better.peek().is_some() {
                let frames = state_frames(&self.me.name, Vec::new(), better);
                self.send_bytes(stream, frames);
            }
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Handles the newer entries that the puller sends back.
    pub(super) fn on_returned_state(
        &mut self,
        stream: StreamId,
        entries: &[Entry<RecordRef<'_>>],
        last: bool,
        now: Time,
    ) {
        let Some(puller) = self.serve_on(stream).and_then(|serve| serve.puller.clone()) else {
            return;
        };
        self.learn_entries(entries, &puller, now);
        if last {
            self.end_stream(stream, StreamEnd::Closed, true, now);
        }
    }

    /// Handles the end of a pull, successful or not.
    pub(super) fn on_pull_over(&mut self, stream: StreamId, pull: Pull, end: StreamEnd, now: Time) {
        if self.syncing.stream == Some(stream) {
            self.syncing.stream = None;
        }
        let Some(seed) = pull.seed else { return };
        if pull.led_back {
            return self.on_seed_led_back(&seed, now);
        }
        if pull.asks_name && pull.refused.is_none() && end == StreamEnd::Closed {
            return self.on_name_untold(&seed, now);
        }
        let outcome = match (pull.complete, pull.refused, end) {
            (true, _, _) => Ok(()),
            (_, Some(refused), _) => Err(refused),
            (_, None, StreamEnd::Refused) => Err(SeedError::Refused),
            (_, None, StreamEnd::Failed) if pull.spoke => Err(SeedError::Stalled),
            (_, None, StreamEnd::Failed | StreamEnd::Closed | StreamEnd::Reset) => {
                Err(SeedError::Unanswered)
            }
        };
        self.on_seed_tried(&seed, outcome, now);
    }

    /// The members in the buckets whose digests differ. Suspects keep their status, so that a
    /// joining member suspects them too.
    fn differing(&self, ours: &[u64], theirs: &[u64]) -> impl Iterator<Item = (MemberId, &Member)> {
        let differs: Vec<bool> = ours.iter().zip(theirs).map(|(a, b)| a != b).collect();
        // For a joining member all buckets differ, so the bucket lookup can be skipped.
        let all = !differs.contains(&false);
        self.table
            .with_ids()
            .filter(move |(_, member)| all || differs[member.bucket(differs.len())])
    }
}

impl From<Refusal> for SeedError {
    fn from(refusal: Refusal) -> SeedError {
        match refusal {
            Refusal::Cluster => SeedError::OtherCluster,
            Refusal::Full | Refusal::Instance => SeedError::Full,
            Refusal::NoWay => SeedError::NoWayBack,
        }
    }
}

/// Splits entries into frames that stay within the size limit.
fn state_frames<'a>(
    from: &Name,
    buckets: Vec<u64>,
    entries: impl Iterator<Item = Entry<&'a Record>>,
) -> Vec<Wiped> {
    let mut frames = Vec::new();
    let mut bytes = buckets.len() * 10;
    let (mut buckets, mut members) = (buckets, Vec::new());
    let mut end = |members: &mut Vec<_>, last| {
        let frame = Frame::State {
            from: from.clone(),
            buckets: std::mem::take(&mut buckets),
            members: std::mem::take(members),
            last,
        };
        frames.push(encode_frame(&frame));
    };
    for entry in entries {
        bytes += longest(&entry);
        members.push(entry);
        if bytes > limits::FRAME_STATE_FILL {
            end(&mut members, false);
            bytes = 0;
        }
    }
    end(&mut members, true);
    frames
}

/// The number of gossip intervals without a table change after which a difference can no longer be
/// gossip in transit.
const SETTLING: u32 = 10;

fn has_left(member: &Member) -> bool {
    member.statement.status == Status::Left
}

/// A member as a table entry on the wire.
fn entry(member: &Member, now: Time) -> Entry<&Record> {
    let lost_for = match member.statement.status {
        Status::Unreachable => member.lost_for(now),
        Status::Alive | Status::Suspect | Status::Left => Duration::ZERO,
    };
    Entry {
        record: &member.statement.record,
        status: member.statement.status,
        lost_for_s: u32::try_from(lost_for.as_secs()).unwrap_or(u32::MAX),
    }
}

/// An upper bound on an entry's encoded size.
fn longest(entry: &Entry<&Record>) -> usize {
    let tags = entry.record.tags.iter();
    let tags: usize = tags.map(|(key, value)| key.len() + value.len() + 4).sum();
    entry.record.name.as_str().len() + tags + entry.record.apps.longest() + 48
}
