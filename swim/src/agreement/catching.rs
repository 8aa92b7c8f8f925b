//! Catching up with the agreed views: who is behind pulls the missing cuts, or the whole roster,
//! from whoever shows that it is ahead (design: Verdicts).

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::report::Quorum;
use super::saving::encode_roster;
use super::surroundings::{Context, Surroundings};
use super::{
    CatchUp, Cut, Lineage, Meeting, Output, Removal, Replica, Roster, RosterHead, Said, Signature,
    Signed, Standing, Timer, View, Voter, VoterId, is_alone, meet,
};
use crate::limits;
use crate::members::{Name, Status};
use crate::rates::RateKey;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::wiped::Wiped;
use crate::wire::{Frame, LineageTag, Outlook, encode_frame};

/// When to catch up.
#[derive(Debug, Default)]
pub(crate) struct Catching {
    stream: Option<StreamId>,
    last: Option<Time>,
    /// A later view than this node's that somebody showed, and who.
    shown: Option<(View, String)>,
    /// Who is asked for the view that it showed.
    asked: Option<Asked>,
    /// Who showed a view that it did not have: asked again only after a while, for the others are
    /// to have their turn.
    doubted: VecDeque<(String, Time)>,
    /// Whether a voter is asked, after somebody told a roster that no voter had signed.
    asks_voter: bool,
    /// Since when no majority of the known voters is there. Looked at with each period, so that
    /// nobody can keep it by a word now and then.
    pub(crate) voters_missed: Option<Time>,
    /// Cuts that came together and wait for their turn, and the view of the first.
    pub(super) cuts: VecDeque<Signed>,
    first: View,
    /// Which history each one showed last: the voters, and everybody while this node is in none or
    /// alone in its own.
    tags: BTreeMap<Name, LineageTag>,
}

impl Catching {
    /// The next one of the cuts that wait, after the view `ours`.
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

    /// What was shown of another lineage says nothing about this one.
    pub(crate) fn forget_shown(&mut self) {
        self.shown = None;
    }

    /// Whether this voter showed last that it is in this history.
    pub(super) fn showed(&self, lineage: Lineage, name: &Name) -> bool {
        self.tags.get(name) == Some(&LineageTag::of(lineage))
    }

    /// Whether somebody is being asked, or it is too soon to ask again.
    fn rests(&self, pause: Duration, now: Time) -> bool {
        let recent = self.last.is_some_and(|last| now.since(last) < pause);
        recent && (self.stream.is_some() || pause > PATIENCE)
    }

    /// Whether its word counts for nothing.
    fn doubts(&self, name: &str, now: Time) -> bool {
        let mut doubted = self.doubted.iter();
        doubted.any(|(known, until)| known == name && now < *until)
    }

    /// The exchange with whoever was asked is over, and led to this view.
    fn on_asked(&mut self, ours: View, now: Time) {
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
        self.doubted.retain(|(name, _)| *name != asked.name);
        self.doubted.push_back((asked.name, now + DOUBT));
        if self.doubted.len() > limits::DOUBTED {
            self.doubted.pop_front();
        }
    }

    /// Who knows a later view than this one.
    pub(crate) fn ahead(&self, ours: View) -> Option<(&str, View)> {
        let (view, name) = self.shown.as_ref()?;
        (*view > ours).then_some((name, *view))
    }
}

/// Somebody is asked for a view.
#[derive(Debug)]
struct Asked {
    name: String,
    /// The one that it showed.
    view: View,
    /// This node's then.
    ours: View,
}

/// A roster on its way.
#[derive(Debug, Default)]
pub(crate) struct Catch {
    head: Option<Box<RosterHead>>,
    standings: Vec<Standing>,
    removed: Vec<Removal>,
}

impl Catch {
    /// A part of it came; false when it does not fit to what came before.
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

    /// All of it has come: the roster, if it is one.
    pub(crate) fn finish(&mut self) -> Option<Roster> {
        let Catch {
            head,
            standings,
            removed,
        } = std::mem::take(self);
        Roster::from_parts(*head?, standings, removed)
    }
}

/// How long an exchange may take before another one is asked.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long somebody is not asked again who did not have what it showed. Short, for it may be that
/// it could not be reached.
const DOUBT: Duration = Duration::from_secs(3);

/// How long to rest between two exchanges with those of another history.
const REST: Duration = Duration::from_secs(2);

impl Replica {
    /// Somebody shows what it knows of the views.
    pub(crate) fn heed_outlook(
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
            let pause = if self.history.is_some() {
                REST
            } else {
                PATIENCE
            };
            self.catch_up(at, pause, cx);
            return;
        }
        if theirs.quorum_age < u8::MAX {
            let age = limits::QUORUM_AGE_STEP * u32::from(theirs.quorum_age);
            let nanos = u64::try_from(age.as_nanos()).unwrap_or(u64::MAX);
            let heard = Time::from_nanos(cx.now.as_nanos().saturating_sub(nanos));
            self.on_quorum_heard(heard, cx);
        }
        self.heed_view(theirs.view, from, at, cx);
    }

    /// Somebody shows that it knows this view.
    fn heed_view(&mut self, view: View, from: &str, at: SocketAddr, cx: &mut Context<'_>) {
        let ours = self.view();
        if view.0 > self.last_view() {
            cx.stats.dropped.absurd += 1;
            return;
        }
        self.note_heir(from, view);
        if view <= ours || self.catching.doubts(from, cx.now) {
            return;
        }
        self.catching.shown = Some((view, from.to_owned()));
        if !self.catching.rests(PATIENCE, cx.now)
            && cx.may_ask(RateKey::Views(at.ip()))
            && self.catch_up(at, PATIENCE, cx)
        {
            let name = from.to_owned();
            self.catching.asked = Some(Asked { name, view, ours });
        }
    }

    /// No cluster comes beyond that, nor without this node.
    fn last_view(&self) -> u64 {
        let ours = self.view();
        limits::VIEWS.min(ours.0.saturating_add(limits::VIEWS_AHEAD))
    }

    /// While a coordinator is alone in its history it admits only who showed to be in no other.
    fn note_tag(&mut self, tag: LineageTag, from: &str, cx: &mut Context<'_>) {
        let roster = self.history.as_ref().map(super::History::roster);
        let tags = &mut self.catching.tags;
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
            self.note_for_leader(&name, cx);
        }
    }

    /// Whether somebody who is there is of a history, while this node is in none.
    pub(crate) fn knows_a_history(&self, cx: &Surroundings<'_>) -> bool {
        let present = |name: &Name| {
            let held = cx.members.get(name.as_str());
            held.is_some_and(|held| held.statement.status == Status::Alive)
        };
        let mut shown = self.catching.tags.iter();
        shown.any(|(name, tag)| !tag.is_none() && present(name))
    }

    /// Whether a life that is no member may be of another history, to which it stays true.
    pub(crate) fn may_be_of_another_history(&self, name: &Name, cx: &Surroundings<'_>) -> bool {
        let alone = self.roster().is_none_or(is_alone);
        let shown = self.catching.tags.get(name);
        let free = |tag: &LineageTag| tag.is_none() || *tag == self.tag();
        alone && *name != cx.me.name && !shown.is_some_and(free)
    }

    /// Asks for what is missing, unless that is under way; whether it does.
    pub(crate) fn catch_up(
        &mut self,
        from: SocketAddr,
        pause: Duration,
        cx: &mut Context<'_>,
    ) -> bool {
        if self.catching.rests(pause, cx.now) {
            return false;
        }
        // Whoever was asked before did not answer in time.
        let ours = self.view();
        self.catching.on_asked(ours, cx.now);
        self.catching.last = Some(cx.now);
        self.catching.asks_voter = false;
        self.put_out(Output::CatchUp { from });
        true
    }

    /// Somebody is asked on this stream, or cannot be.
    pub(crate) fn on_catch_up(&mut self, stream: Option<StreamId>) {
        self.catching.stream = stream;
        if stream.is_none() {
            self.catching.asked = None;
        }
    }

    /// What one is told who knows this view of that history, in frames; `None` while this node
    /// knows none.
    pub(crate) fn tell_views(&self, lineage: Option<Lineage>, view: View) -> Option<Vec<Wiped>> {
        let history = self.history.as_ref()?;
        Some(match history.catch_up(lineage, view) {
            CatchUp::Nothing | CatchUp::Cuts(_) if lineage != Some(history.lineage()) => Vec::new(),
            CatchUp::Nothing => vec![cuts_frame(history.lineage(), view.next(), Vec::new())],
            CatchUp::Cuts(cuts) => vec![cuts_frame(history.lineage(), view.next(), cuts)],
            CatchUp::Roster => {
                let roster = history.roster();
                let view = history.view();
                let said = |lineage| Said::roster(lineage, view, &encode_roster(roster));
                // Who joins could not tell whose it is. Who voted once is known to those behind.
                let asked = lineage == Some(history.lineage());
                let signs = asked && self.voter != VoterId::NEVER;
                let signature = signs.then(|| self.sign(said)).flatten();
                roster_frames(roster, signature)
            }
        })
    }

    /// The cuts that were missing.
    pub(crate) fn on_cuts(&mut self, lineage: Lineage, first: View, cuts: Vec<Signed>) {
        let ours = self.history.as_ref().map(|held| held.lineage());
        if ours != Some(lineage) {
            return;
        }
        self.catching.cuts = cuts.into();
        self.catching.first = first;
        self.agree();
    }

    /// Whether a roster that somebody sent takes the place of ours.
    pub(crate) fn consider(
        &mut self,
        theirs: Roster,
        signature: Option<Signature>,
        cx: &mut Context<'_>,
    ) {
        let Some(ours) = self.roster() else {
            self.adopt(theirs, cx);
            return self.agree();
        };
        let (our, their) = (ours.head.lineage, theirs.head.lineage);
        if our != their && !self.may_return_to(&theirs) {
            return;
        }
        if our.family == their.family && theirs.head.view.0 > self.last_view() {
            cx.stats.dropped.absurd += 1;
            return;
        }
        let takes = if our == their {
            let later = theirs.head.view > ours.head.view;
            if later && !self.is_signed(&theirs, signature) {
                if !self.believes_strangers(cx) {
                    cx.stats.dropped.forged += 1;
                    return self.ask_voter(cx);
                }
                self.give_up_vote(&theirs);
            }
            later
        } else if our.family == their.family {
            // Somebody rebuilt a quorum. Where one is held that was without need, and what was
            // decided here stays; nor do views ever go back. Who was just started follows at once:
            // two old voters that looked first would hold the old quorum again.
            let later = their > our;
            let gives_up = self.quorum(cx) != Quorum::Held && theirs.head.view > ours.head.view;
            if later && !gives_up {
                self.conflict = Some(their);
            }
            later && gives_up
        } else {
            let meeting = meet(ours, &theirs);
            if meeting == Meeting::Conflict {
                self.conflict = Some(their);
            }
            meeting == Meeting::GivesWay
        };
        if takes {
            self.adopt(theirs, cx);
            self.agree();
        }
    }

    /// Whether a voter that this node knows told this later roster of its history.
    fn is_signed(&self, theirs: &Roster, signature: Option<Signature>) -> bool {
        let Some(ours) = self.roster() else {
            return true;
        };
        let (lineage, view) = (theirs.head.lineage, theirs.head.view);
        let said = || Said::roster(lineage, view, &encode_roster(theirs));
        let known = signature.filter(|signature| signature.is_of(&ours.head.voters.voters));
        known.is_some_and(|signature| self.rosters.holds(&signature, said()))
    }

    /// Whether a later roster of this history is taken from anybody, as by one that joins: when too
    /// few of the voters that this node knows are there to decide anything, or when it does not
    /// vote itself and lost sight of the quorum; but not before it had time to find others, nor
    /// while it knows who holds the lease.
    fn believes_strangers(&mut self, cx: &mut Context<'_>) -> bool {
        let voting = self.voting.as_ref();
        if voting.is_some_and(|voting| voting.consensus.leader(cx.now).is_some()) {
            return false;
        }
        let blind = self.voting.is_none() && self.quorum(cx) != Quorum::Held;
        self.look_for_voters(cx);
        let missed = self.catching.voters_missed;
        let gone = missed.is_some_and(|since| cx.now.since(since) > self.quorum_patience(cx));
        self.has_looked(cx) && (blind || gone)
    }

    /// What a stranger told may be made up, and the others know this node's key as that of a voter:
    /// whoever votes, or would vote then, ends to for this life before it follows, so that it signs
    /// nothing of what may be made up.
    fn give_up_vote(&mut self, theirs: &Roster) {
        let voters = &theirs.head.voters.voters;
        let named = voters.iter().any(|voter| voter.id == self.voter);
        if self.voting.is_some() || named {
            self.voter = VoterId::NEVER;
            self.term = None;
            self.voting = None;
            self.timers.cancel(&Timer::Voting);
            self.put_out(Output::VotesNoMore);
        }
    }

    /// Takes note of since when no majority of the voters that this node knows is there: what they
    /// decided last may have been to have others vote, and those that are left, this node among
    /// them, may be as far behind as it is. Nobody else decides in the history of one that votes
    /// alone.
    pub(crate) fn look_for_voters(&mut self, cx: &mut Context<'_>) {
        let others = self.others_that_vote(cx);
        let (others, there) = others.fold((0, 0), |(all, there), voter| {
            (all + 1, there + usize::from(self.is_there(voter, cx)))
        });
        // The only voter that it knows may be itself, in a life or with a memory that is gone.
        let own = usize::from(self.votes());
        let missed = 2 * (there + own) <= others + own;
        let since = self.catching.voters_missed.unwrap_or(cx.now);
        self.catching.voters_missed = missed.then_some(since);
    }

    pub(crate) fn others_that_vote(&self, cx: &Surroundings<'_>) -> impl Iterator<Item = &Voter> {
        let roster = self.roster().into_iter();
        let voters = roster.flat_map(|roster| &roster.head.voters.voters);
        voters.filter(|voter| voter.name != cx.me.name)
    }

    /// Whether a voter is there, with the memory with which it votes.
    pub(crate) fn is_there(&self, voter: &Voter, cx: &Surroundings<'_>) -> bool {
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

    /// Whether this node has known its history for long enough to have heard of a quorum, if there
    /// is one.
    fn has_looked(&self, cx: &Surroundings<'_>) -> bool {
        cx.now.since(self.since) > self.quorum_patience(cx)
    }

    /// Asks a voter at once, who can sign what it tells; unless that was one that could not.
    fn ask_voter(&mut self, cx: &mut Context<'_>) {
        if self.catching.asks_voter {
            return;
        }
        let there = self
            .others_that_vote(cx)
            .filter(|voter| self.is_there(voter, cx));
        let mut voters: Vec<Name> = there.map(|voter| voter.name.clone()).collect();
        if voters.is_empty() {
            return;
        }
        let name = voters.swap_remove(cx.rng.below(voters.len()));
        if let Some(member) = cx.members.get(name.as_str()) {
            let addr = member.statement.record.addr;
            self.catching.stream = None;
            self.catch_up(addr, Duration::ZERO, cx);
            self.catching.asks_voter = true;
        }
    }

    /// Two that are alone may each give up their own history for that of the other, and find it
    /// without a voter. Who decided alone in a history goes back to it, once it is shown all that
    /// was decided; one of several voters does not, for it forgot what it had promised them.
    fn may_return_to(&self, theirs: &Roster) -> bool {
        let known = self.left.filter(|(left, _)| *left == theirs.head.lineage);
        let Some((_, view)) = known else {
            return true;
        };
        let voters = &theirs.head.voters.voters;
        let votes = voters.iter().any(|voter| voter.id == self.voter);
        !votes || voters.len() == 1 && theirs.head.view >= view
    }

    /// An exchange is over, well or not.
    pub(crate) fn on_catch_over(&mut self, stream: StreamId, cx: &mut Context<'_>) {
        if self.catching.stream == Some(stream) {
            self.catching.stream = None;
            let ours = self.view();
            self.catching.on_asked(ours, cx.now);
        }
    }

    /// A cut, pushed. Where it is not the next one the header tells what to ask for.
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
                self.agree();
            }
            Ok(_) | Err(_) => cx.stats.dropped.malformed += 1,
        }
    }

    /// Applies the next cut as somebody told it; false when it cannot be the next one, or no voter
    /// says that it is.
    pub(super) fn take_cut(&mut self, signed: &Signed, cx: &mut Context<'_>) -> bool {
        let (cut, signature) = signed;
        let Some(roster) = self.roster().filter(|roster| roster.can_follow(cut)) else {
            cx.stats.dropped.malformed += 1;
            return false;
        };
        let (lineage, view) = (roster.head.lineage, roster.head.view.next());
        let bytes = self.rosters.encoding(cut);
        let is_voters = signature.is_of(&roster.head.voters.voters);
        let said = Said::cut(lineage, view, &bytes);
        if !is_voters || !self.rosters.holds(signature, said) {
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

/// A roster in frames that each keep their limit.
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
