//! Catching up with the agreed views. A member that is behind pulls the missing cuts, or the whole
//! roster, from any member that advertises a later view (design: Verdicts).

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::api::Quorum;
use super::storage::encode_roster;
use super::surroundings::{Context, Surroundings};
use super::{Output, Replica, Timer};
use crate::history::{
    CatchUp, Cut, Lineage, Meeting, Removal, Roster, RosterHead, Signature, Signed, SignedHash,
    Standing, View, Voter, VoterId, VoterKey, is_alone, meet,
};
use crate::limits;
use crate::members::{Name, NameHash, Status};
use crate::rates::RateKey;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::wiped::Wiped;
use crate::wire::{CoordinatorMessage, Frame, LineageTag, Outlook, encode_frame};

/// Decides when to pull, and from whom.
#[derive(Debug, Default)]
pub(crate) struct CatchUpState {
    stream: Option<StreamId>,
    last: Option<Time>,
    /// The last advertised view that was ahead of this node's, and the member that advertised it.
    shown: Option<(View, String)>,
    /// The pull in progress, if an advertised view triggered it.
    asked: Option<Pull>,
    /// Members that advertised a view and then did not deliver it. Each is ignored until the given
    /// time, so that other members get asked.
    ignored: VecDeque<(String, Time)>,
    /// Whether the last pull went to a voter because a roster arrived without a valid signature.
    asks_voter: bool,
    /// Since when no majority of the known voters has been present. It is checked every period, so
    /// that an occasional message cannot keep a stale value in place.
    pub(crate) voters_missing_since: Option<Time>,
    /// Cuts that arrived in one batch and are not yet applied. The first produces the view `first`.
    pub(super) cuts: VecDeque<Signed>,
    first: View,
    /// The history that each member last advertised. It covers all members while this node has no
    /// history or is alone in it, and otherwise only the voters.
    tags: BTreeMap<Name, LineageTag>,
}

impl CatchUpState {
    /// Takes the queued cut that follows the view `ours`, and discards those before it.
    pub(super) fn next_cut(&mut self, ours: View) -> Option<Signed> {
        while let Some(signed) = self.cuts.pop_front() {
            let view = self.first;
            self.first = view.next();
            if view == ours.next() {
                return Some(signed);
            }
        }
        None
    }

    /// Forgets the advertised view, which means nothing in another history.
    pub(crate) fn forget_advertised(&mut self) {
        self.shown = None;
    }

    /// Whether `lineage` is the history that this voter last advertised.
    pub(super) fn advertised(&self, lineage: Lineage, name: &Name) -> bool {
        self.tags.get(name) == Some(&LineageTag::of(lineage))
    }

    /// The history that this member last advertised, if it is recorded.
    pub(super) fn tag_of(&self, name: &Name) -> Option<LineageTag> {
        self.tags.get(name).copied()
    }

    /// Whether a pull is in progress, or the last one was too recent to start another.
    fn is_throttled(&self, pause: Duration, now: Time) -> bool {
        let recent = self.last.is_some_and(|last| now.since(last) < pause);
        recent && (self.stream.is_some() || pause > PULL_TIMEOUT)
    }

    /// Whether this member's advertised views are currently ignored.
    fn ignores(&self, name: &str, now: Time) -> bool {
        let mut ignored = self.ignored.iter();
        ignored.any(|(known, until)| known == name && now < *until)
    }

    /// Ends a pull that left this node at the view `ours`. If it brought no progress, the source is
    /// ignored for a while.
    fn finish_pull(&mut self, ours: View, now: Time) {
        let Some(asked) = self.asked.take() else {
            return;
        };
        if ours >= asked.view || ours > asked.ours {
            return;
        }
        if self
            .shown
            .as_ref()
            .is_some_and(|(_, name)| *name == asked.name)
        {
            self.shown = None;
        }
        self.ignored.retain(|(name, _)| *name != asked.name);
        self.ignored.push_back((asked.name, now + IGNORE_FOR));
        if self.ignored.len() > limits::DOUBTED {
            self.ignored.pop_front();
        }
    }

    /// A member that advertised a later view than `ours`, and that view.
    pub(crate) fn ahead(&self, ours: View) -> Option<(&str, View)> {
        let (view, name) = self.shown.as_ref()?;
        (*view > ours).then_some((name, *view))
    }
}

/// A pull from a member that advertised a later view.
#[derive(Debug)]
struct Pull {
    name: String,
    /// The view that it advertised.
    view: View,
    /// This node's view when the pull started.
    ours: View,
}

/// A roster that is being received in parts.
#[derive(Debug, Default)]
pub(crate) struct RosterParts {
    head: Option<Box<RosterHead>>,
    standings: Vec<Standing>,
    removed: Vec<Removal>,
}

impl RosterParts {
    /// Adds a part. Returns false if it contradicts the earlier parts or exceeds a limit.
    pub(crate) fn add(
        &mut self,
        head: Box<RosterHead>,
        standings: Vec<Standing>,
        removed: Vec<Removal>,
    ) -> bool {
        let same = self.head.as_ref().is_none_or(|known| *known == head);
        let few = self.standings.len() + standings.len() <= limits::MEMBERS
            && self.removed.len() + removed.len() <= limits::REMOVALS;
        if !same || !few {
            return false;
        }
        self.head = Some(head);
        self.standings.extend(standings);
        self.removed.extend(removed);
        true
    }

    /// Assembles the parts. Returns `None` if they are not a valid roster.
    pub(crate) fn finish(&mut self) -> Option<Roster> {
        let RosterParts {
            head,
            standings,
            removed,
        } = std::mem::take(self);
        Roster::from_parts(*head?, standings, removed)
    }
}

/// How long a pull may take before another one can start.
const PULL_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a member is ignored after it failed to deliver a view that it advertised. This is
/// short, because the member may only have been unreachable.
const IGNORE_FOR: Duration = Duration::from_secs(3);

/// The most cuts that are sent in response to one datagram.
const PUSHED_CUTS: usize = 4;

/// The minimum interval between pulls from members of another history.
const FOREIGN_PULL_INTERVAL: Duration = Duration::from_secs(2);

/// For how many periods a conflict is reported after the last message from the other cluster.
const CONFLICT_PERIODS: u32 = 50;

impl Replica {
    /// Handles the history, view and quorum age that another member advertises in a header.
    pub(crate) fn on_outlook(
        &mut self,
        theirs: Outlook,
        from: &str,
        at: SocketAddr,
        cx: &mut Context<'_>,
    ) {
        if !cx.config.parts.verdicts {
            return;
        }
        self.note_tag(theirs.lineage, from, cx);
        self.observe_prospect(from, theirs.lineage, cx);
        if theirs.lineage.is_none() {
            return;
        }
        if theirs.lineage != self.tag() {
            if let Some((other, heard)) = &mut self.conflict
                && LineageTag::of(*other) == theirs.lineage
            {
                *heard = cx.now;
            }
            let pause = if self.history.is_some() {
                FOREIGN_PULL_INTERVAL
            } else {
                PULL_TIMEOUT
            };
            self.catch_up(at, pause, cx);
            return;
        }
        if theirs.quorum_age < u8::MAX {
            let age = limits::QUORUM_AGE_STEP * u32::from(theirs.quorum_age);
            self.on_quorum_heard(age, cx);
        }
        self.on_advertised_view(theirs.view, from, at, cx);
    }

    /// Pulls from a member of this history if the view that it advertises is ahead.
    fn on_advertised_view(&mut self, view: View, from: &str, at: SocketAddr, cx: &mut Context<'_>) {
        let ours = self.view();
        if view.0 > self.max_plausible_view() {
            cx.stats.dropped.absurd += 1;
            return;
        }
        self.note_successor_view(from, view);
        if view <= ours || self.catch_up_state.ignores(from, cx.now) {
            return;
        }
        self.catch_up_state.shown = Some((view, from.to_owned()));
        if !self.catch_up_state.is_throttled(PULL_TIMEOUT, cx.now)
            && cx.may_ask(RateKey::Views(at.ip()))
            && self.catch_up(at, PULL_TIMEOUT, cx)
        {
            let name = from.to_owned();
            self.catch_up_state.asked = Some(Pull { name, view, ours });
        }
    }

    /// The highest plausible view: within the absolute limit, and not too far ahead of this node's.
    fn max_plausible_view(&self) -> u64 {
        let ours = self.view();
        limits::VIEWS.min(ours.0.saturating_add(limits::VIEWS_AHEAD))
    }

    /// Records the history that a member advertises. A coordinator that is alone in its history
    /// admits only members that have shown that they are in no other.
    fn note_tag(&mut self, tag: LineageTag, from: &str, cx: &mut Context<'_>) {
        let roster = self.history.as_ref().map(crate::history::History::roster);
        let tags = &mut self.catch_up_state.tags;
        if let Some(roster) = roster.filter(|roster| !is_alone(roster)) {
            let voters = &roster.head.voters.voters;
            tags.retain(|name, _| voters.iter().any(|voter| voter.name == *name));
            if let Some(voter) = voters.iter().find(|voter| voter.name.as_str() == from) {
                tags.insert(voter.name.clone(), tag);
            }
            return;
        }
        if tags.get(from) == Some(&tag) {
            return;
        }
        let room = tags.len() < limits::MEMBERS || tags.contains_key(from);
        if let Ok(name) = Name::new(from)
            && room
            && tags.insert(name.clone(), tag) != Some(tag)
        {
            self.schedule_review(&name, cx);
        }
    }

    /// Whether a live member advertises any history. Used while this node has none.
    pub(super) fn knows_a_history(&self, cx: &Surroundings<'_>) -> bool {
        let present = |name: &Name| {
            let held = cx.members.get(name.as_str());
            held.is_some_and(|held| held.statement.status == Status::Alive)
        };
        let mut shown = self.catch_up_state.tags.iter();
        shown.any(|(name, tag)| !tag.is_none() && present(name))
    }

    /// The conflicting history, unless its members have been silent for long.
    pub(super) fn conflict(&self, cx: &Surroundings<'_>) -> Option<Lineage> {
        let (other, heard) = self.conflict?;
        (cx.now.since(heard) < cx.config.period * CONFLICT_PERIODS).then_some(other)
    }

    /// Starts a pull, unless one is in progress or was too recent. Returns whether it did.
    pub(super) fn catch_up(
        &mut self,
        from: SocketAddr,
        pause: Duration,
        cx: &mut Context<'_>,
    ) -> bool {
        if self.catch_up_state.is_throttled(pause, cx.now) {
            return false;
        }
        // Any earlier pull has timed out by now.
        let ours = self.view();
        self.catch_up_state.finish_pull(ours, cx.now);
        self.catch_up_state.last = Some(cx.now);
        self.catch_up_state.asks_voter = false;
        self.emit(Output::CatchUp { from });
        true
    }

    /// Records the stream of a pull, or `None` if no stream could be opened.
    pub(super) fn on_catch_up_opened(&mut self, stream: Option<StreamId>) {
        self.catch_up_state.stream = stream;
        if stream.is_none() {
            self.catch_up_state.asked = None;
        }
    }

    /// The frames that bring a member at `view` of `lineage` up to date. Returns `None` if this
    /// node has no history.
    pub(crate) fn catch_up_frames(
        &self,
        lineage: Option<Lineage>,
        view: View,
    ) -> Option<Vec<Wiped>> {
        let history = self.history.as_ref()?;
        Some(match history.catch_up(lineage, view) {
            CatchUp::Nothing | CatchUp::Cuts(_) if lineage != Some(history.lineage()) => Vec::new(),
            CatchUp::Nothing => vec![cuts_frame(history.lineage(), view.next(), Vec::new())],
            CatchUp::Cuts(cuts) => vec![cuts_frame(history.lineage(), view.next(), cuts)],
            CatchUp::Roster => {
                let roster = history.roster();
                let view = history.view();
                let signed_hash =
                    |lineage| SignedHash::roster(lineage, view, &encode_roster(roster));
                // A joining member knows no voters, so a signature is of no use to it. A member
                // that is behind may know this node as a voter, even if it no longer is one.
                let asked = lineage == Some(history.lineage());
                let signs = asked && self.voter != VoterId::NEVER;
                let signature = signs.then(|| self.sign(signed_hash)).flatten();
                roster_frames(roster, signature)
            }
        })
    }

    /// Sends the next few cuts in datagrams to a member of this history that is behind.
    pub(crate) fn push_missed_cuts(
        &mut self,
        theirs: Outlook,
        to: (NameHash, SocketAddr),
        cx: &mut Context<'_>,
    ) {
        let is_behind = theirs.lineage == self.tag() && theirs.view < self.view();
        let history = self.history.as_ref();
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
            self.send(
                to,
                CoordinatorMessage::Cut {
                    view,
                    cut,
                    signature,
                },
            );
        }
    }

    /// Queues the cuts that a pull returned.
    pub(super) fn on_cuts(&mut self, lineage: Lineage, first: View, cuts: Vec<Signed>) {
        let ours = self.history.as_ref().map(|held| held.lineage());
        if ours != Some(lineage) {
            return;
        }
        self.catch_up_state.cuts = cuts.into();
        self.catch_up_state.first = first;
        self.schedule_work();
    }

    /// Adopts a roster that another member sent, if it should replace this node's.
    pub(crate) fn consider(
        &mut self,
        theirs: Roster,
        signature: Option<Signature>,
        cx: &mut Context<'_>,
    ) {
        let Some(ours) = self.roster() else {
            self.adopt(theirs, cx);
            return self.schedule_work();
        };
        let (our, their) = (ours.head.lineage, theirs.head.lineage);
        if our != their && !self.may_return_to(&theirs) {
            return;
        }
        if our.family == their.family && theirs.head.view.0 > self.max_plausible_view() {
            cx.stats.dropped.absurd += 1;
            return;
        }
        let takes = if our == their {
            let later = theirs.head.view > ours.head.view;
            if later && !self.is_signed(&theirs, signature) {
                if !self.accepts_unsigned_roster(cx) {
                    cx.stats.dropped.forged += 1;
                    return self.ask_voter(cx);
                }
                self.stop_voting(&theirs);
            }
            later
        } else if our.family == their.family {
            // An operator has run a recovery. If this node has a quorum, the recovery was
            // unnecessary and the decisions made here stand. Views must not go backwards either. A
            // node that has just started follows immediately: if two old voters waited first, they
            // would restore the old quorum.
            let later = their > our;
            let gives_up = self.quorum(cx) != Quorum::Held && theirs.head.view > ours.head.view;
            if later && !gives_up {
                self.conflict = Some((their, cx.now));
            }
            later && gives_up
        } else if let Some(prefers) = self.prefers(&theirs, cx) {
            prefers
        } else {
            let meeting = meet(ours, &theirs);
            if meeting == Meeting::Conflict {
                self.conflict = Some((their, cx.now));
            }
            meeting == Meeting::Yields
        };
        if takes {
            self.adopt(theirs, cx);
            self.schedule_work();
        }
    }

    /// Whether a later roster of this history is signed by a voter that this node knows.
    fn is_signed(&self, theirs: &Roster, signature: Option<Signature>) -> bool {
        let Some(ours) = self.roster() else {
            return true;
        };
        let (lineage, view) = (theirs.head.lineage, theirs.head.view);
        let signed_hash = || SignedHash::roster(lineage, view, &encode_roster(theirs));
        let known = signature.filter(|signature| signature.is_from(&ours.head.voters.voters));
        known.is_some_and(|signature| self.rosters.verify(&signature, signed_hash()))
    }

    /// Whether to accept a later roster of this history without a known signature, as a joining
    /// member does. That requires either that too few of the known voters are present for a quorum,
    /// or that this node is a non-voter that has lost sight of the quorum. It is never allowed
    /// before this node has had time to find the voters, or while it knows who holds the lease.
    fn accepts_unsigned_roster(&mut self, cx: &mut Context<'_>) -> bool {
        let voting = self.voting.as_ref();
        if voting.is_some_and(|voting| voting.consensus.leader(cx.now).is_some()) {
            return false;
        }
        let blind = self.voting.is_none() && self.quorum(cx) != Quorum::Held;
        self.check_voter_presence(cx);
        let missed = self.catch_up_state.voters_missing_since;
        let gone = missed.is_some_and(|since| cx.now.since(since) > self.quorum_patience(cx));
        self.has_looked(cx) && (blind || gone)
    }

    /// Stops voting until restart, before this node adopts a roster that it could not verify. The
    /// roster may be forged and other members trust this node's key, so a node that votes now or
    /// would vote in that roster must not sign anything that builds on it.
    fn stop_voting(&mut self, theirs: &Roster) {
        let voters = &theirs.head.voters.voters;
        // A voter whose disk has failed may resume with its key.
        let own = self.key.as_ref().map(VoterKey::id);
        let named = voters.iter().any(|voter| Some(voter.id) == own);
        if self.voting.is_some() || named {
            (self.voter, self.is_unverified) = (VoterId::NEVER, true);
            self.term = None;
            self.voting = None;
            self.timers.cancel(&Timer::Voting);
            self.emit(Output::VoterId(VoterId::NEVER));
        }
    }

    /// Tracks since when no majority of the known voters has been present. Their last decision may
    /// have been to appoint other voters, and the remaining ones may be as far behind as this node.
    /// A sole voter never counts as missing, because nobody else can decide in its history.
    pub(super) fn check_voter_presence(&mut self, cx: &mut Context<'_>) {
        let others = self.peer_voters(cx);
        let (others, present) = others.fold((0, 0), |(all, present), voter| {
            (all + 1, present + usize::from(self.is_present(voter, cx)))
        });
        // The only known voter may be an earlier instance of this node, or one whose storage is
        // lost.
        let own = usize::from(self.votes());
        let missed = 2 * (present + own) <= others + own;
        let since = self.catch_up_state.voters_missing_since.unwrap_or(cx.now);
        self.catch_up_state.voters_missing_since = missed.then_some(since);
    }

    pub(super) fn peer_voters(&self, cx: &Surroundings<'_>) -> impl Iterator<Item = &Voter> {
        let roster = self.roster().into_iter();
        let voters = roster.flat_map(|roster| &roster.head.voters.voters);
        voters.filter(|voter| voter.name != cx.me.name)
    }

    /// Whether a voter is alive or suspect, and still has the voter id that it was appointed with.
    pub(super) fn is_present(&self, voter: &Voter, cx: &Surroundings<'_>) -> bool {
        let member = cx.members.get(voter.name.as_str());
        member.is_some_and(|member| {
            let held = &member.statement;
            let answers = match held.status {
                Status::Alive | Status::Suspect => true,
                Status::Unreachable | Status::Left => false,
            };
            answers && held.record.voter == voter.id
        })
    }

    /// Whether this node has been in its history long enough to have heard of any quorum.
    pub(super) fn has_looked(&self, cx: &Surroundings<'_>) -> bool {
        cx.now.since(self.since) > self.quorum_patience(cx)
    }

    /// Pulls immediately from a voter, which can sign its roster. Does nothing if the unsigned
    /// roster already came from such a pull.
    fn ask_voter(&mut self, cx: &mut Context<'_>) {
        if self.catch_up_state.asks_voter {
            return;
        }
        let present = self
            .peer_voters(cx)
            .filter(|voter| self.is_present(voter, cx));
        let mut voters: Vec<Name> = present.map(|voter| voter.name.clone()).collect();
        if voters.is_empty() {
            return;
        }
        let name = voters.swap_remove(cx.rng.below(voters.len()));
        if let Some(member) = cx.members.get(name.as_str()) {
            let addr = member.statement.record.addr;
            self.catch_up_state.stream = None;
            self.catch_up(addr, Duration::ZERO, cx);
            self.catch_up_state.asks_voter = true;
        }
    }

    /// Whether this node may adopt a history that it abandoned earlier.
    ///
    /// Two single-member clusters can each abandon their history for the other's, which leaves both
    /// without a voter. So a sole voter may return, if the roster includes all that it had decided.
    /// One of several voters may not, because it has forgotten its promises to the others.
    fn may_return_to(&self, theirs: &Roster) -> bool {
        let known = self.left.filter(|(left, _)| *left == theirs.head.lineage);
        let Some((_, view)) = known else {
            return true;
        };
        let voters = &theirs.head.voters.voters;
        let own = self.key.as_ref().map(VoterKey::id);
        let votes = voters.iter().any(|voter| Some(voter.id) == own);
        !votes || voters.len() == 1 && theirs.head.view >= view
    }

    /// Handles the end of a pull's stream, whether it succeeded or not.
    pub(super) fn on_catch_up_closed(&mut self, stream: StreamId, cx: &mut Context<'_>) {
        if self.catch_up_state.stream == Some(stream) {
            self.catch_up_state.stream = None;
            let ours = self.view();
            self.catch_up_state.finish_pull(ours, cx.now);
        }
    }

    /// Handles a pushed cut. If it is not the next one, it is ignored: the message header triggers
    /// a pull for anything that is missing.
    pub(crate) fn on_cut(
        &mut self,
        tag: LineageTag,
        view: View,
        (bytes, signature): (&[u8], Signature),
        cx: &mut Context<'_>,
    ) {
        if tag != self.tag() || view != self.view().next() {
            return;
        }
        match postcard::take_from_bytes::<Cut>(bytes) {
            Ok((cut, [])) => {
                self.take_cut(&(Arc::new(cut), signature), cx);
                self.schedule_work();
            }
            Ok(_) | Err(_) => cx.stats.dropped.malformed += 1,
        }
    }

    /// Applies a cut that another member sent. Returns false if it cannot be the next cut, or if no
    /// current voter signed it.
    pub(super) fn take_cut(&mut self, signed: &Signed, cx: &mut Context<'_>) -> bool {
        let (cut, signature) = signed;
        let Some(roster) = self.roster().filter(|roster| roster.can_follow(cut)) else {
            cx.stats.dropped.malformed += 1;
            return false;
        };
        let (lineage, view) = (roster.head.lineage, roster.head.view.next());
        let bytes = self.rosters.encoding(cut);
        let is_voters = signature.is_from(&roster.head.voters.voters);
        let signed_hash = SignedHash::cut(lineage, view, &bytes);
        if !is_voters || !self.rosters.verify(signature, signed_hash) {
            cx.stats.dropped.forged += 1;
            return false;
        }
        self.apply(signed, &bytes, cx);
        true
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
fn roster_frames(roster: &Roster, signature: Option<Signature>) -> Vec<Wiped> {
    let removed: Vec<Removal> = roster.removed().cloned().collect();
    let mut parts: Vec<(Vec<Standing>, Vec<Removal>)> = roster
        .standings()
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
        .map(|(at, (standings, removed))| {
            let frame: Frame = Frame::Roster {
                head: Box::new(roster.head.clone()),
                standings,
                removed,
                last: at + 1 == count,
                signature: signature.filter(|_| at + 1 == count),
            };
            encode_frame(&frame)
        })
        .collect()
}
