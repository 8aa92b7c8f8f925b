//! Catching up with the agreed views. A member that is behind pulls the missing cuts, or the whole
//! roster, from any member that advertises a later view (design: Verdicts).

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use super::Learner;
use crate::agreed_state::{Lineage, Signed, View, is_alone};
use crate::agreement::{NodeState, Output, RoleContext};
use crate::base::{StreamId, Time, limits};
use crate::members::{Name, Status};
use crate::wire::LineageHash;
use crate::wire::rates::RateKey;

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
    pub(super) voters_missing_since: Option<Time>,
    /// Cuts that arrived in one batch and are not yet applied. The first produces the view `first`.
    cuts: VecDeque<Signed>,
    first: View,
    /// The history that each member last advertised, while this node has none or is alone in it.
    lineages: BTreeMap<Name, LineageHash>,
}

impl CatchUpState {
    /// Takes the queued cut that follows the view `ours`, and discards those before it.
    fn next_cut(&mut self, ours: View) -> Option<Signed> {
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

    /// The history that this member last advertised, if it is recorded.
    pub(crate) fn lineage_of(&self, name: &Name) -> Option<LineageHash> {
        self.lineages.get(name).copied()
    }

    /// Whether a pull is in progress that began within this time.
    fn is_throttled(&self, pause: Duration, now: Time) -> bool {
        self.stream.is_some() && self.last.is_some_and(|last| now.since(last) < pause)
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

/// How long a pull may take before another one can start.
const PULL_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a member is ignored after it failed to deliver a view that it advertised. This is
/// short, because the member may only have been unreachable.
const IGNORE_FOR: Duration = Duration::from_secs(3);

impl Learner {
    pub(crate) fn catch_up_state(&self) -> &CatchUpState {
        &self.catch_up_state
    }

    /// Fetches the history of the cluster that this node has begun to join.
    pub(crate) fn fetch_history(&mut self, at: SocketAddr, cx: &mut RoleContext<'_>) {
        if self.history.is_none() {
            self.catch_up(at, PULL_TIMEOUT, cx);
        }
    }

    /// Pulls from a member of this history if the view that it advertises is ahead.
    pub(crate) fn on_advertised_view(
        &mut self,
        view: View,
        from: &str,
        at: SocketAddr,
        cx: &mut RoleContext<'_>,
    ) {
        let ours = self.view();
        // Leases are lost meanwhile if nobody else has the view.
        if cx.members.present() <= 2 || self.has_restarted(from, cx) {
            self.catch_up_state.ignored.retain(|(name, _)| name != from);
        }
        if view <= ours && !self.is_rolled_back || self.catch_up_state.ignores(from, cx.now) {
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

    /// Whether a member runs as a later instance than the one in this node's view.
    fn has_restarted(&self, name: &str, cx: &NodeState<'_>) -> bool {
        let record = cx.members.get(name).map(|of| &of.statement.record);
        record.is_some_and(|of| {
            self.admitted_instance(&of.name)
                .is_some_and(|old| old < of.instance)
        })
    }

    /// The highest plausible view: within the absolute limit, and not too far ahead of this node's.
    pub(crate) fn max_plausible_view(&self) -> u64 {
        let ours = self.view();
        limits::VIEWS.min(ours.0.saturating_add(limits::VIEWS_AHEAD))
    }

    /// Records the history that a member advertises. A coordinator that is alone in its history
    /// admits only members that have shown that they are in no other. Returns a member that
    /// the coordinator should review.
    pub(crate) fn note_lineage(&mut self, lineage_hash: LineageHash, from: &str) -> Option<Name> {
        let roster = self
            .history
            .as_ref()
            .map(crate::agreed_state::History::roster);
        let lineages = &mut self.catch_up_state.lineages;
        if roster.is_some_and(|roster| !is_alone(roster)) {
            lineages.clear();
            return None;
        }
        if lineages.get(from) == Some(&lineage_hash) {
            return None;
        }
        let room = lineages.len() < limits::MEMBERS || lineages.contains_key(from);
        let name = Name::new(from).ok().filter(|_| room)?;
        (lineages.insert(name.clone(), lineage_hash) != Some(lineage_hash)).then_some(name)
    }

    /// Whether a live member advertises any history. Used while this node has none.
    pub(crate) fn knows_a_history(&self, cx: &NodeState<'_>) -> bool {
        let present = |name: &Name| {
            let held = cx.members.get(name.as_str());
            held.is_some_and(|held| held.statement.status == Status::Alive)
        };
        let mut shown = self.catch_up_state.lineages.iter();
        shown.any(|(name, lineage_hash)| !lineage_hash.is_none() && present(name))
    }

    /// Starts a pull, unless one is in progress or was too recent. Returns whether it did.
    pub(crate) fn catch_up(
        &mut self,
        from: SocketAddr,
        pause: Duration,
        cx: &mut RoleContext<'_>,
    ) -> bool {
        if self.catch_up_state.is_throttled(pause, cx.now) {
            return false;
        }
        // Any earlier pull has timed out by now.
        let ours = self.view();
        self.catch_up_state.finish_pull(ours, cx.now);
        self.catch_up_state.last = Some(cx.now);
        self.catch_up_state.asks_voter = false;
        cx.emit(Output::CatchUp { from });
        true
    }

    /// Pulls immediately from a voter, which can sign its roster. Does nothing if the unsigned
    /// roster already came from such a pull.
    pub(super) fn ask_voter(&mut self, cx: &mut RoleContext<'_>) {
        if !self.catch_up_state.asks_voter {
            self.pull_from_voter(cx);
        }
    }

    pub(super) fn pull_from_voter(&mut self, cx: &mut RoleContext<'_>) {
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

    /// Records the stream of a pull, or `None` if no stream could be opened.
    pub(crate) fn on_catch_up_opened(&mut self, stream: Option<StreamId>) {
        self.catch_up_state.stream = stream;
        if stream.is_none() {
            self.catch_up_state.asked = None;
        }
    }

    /// Handles the end of a pull's stream, whether it succeeded or not.
    pub(crate) fn on_catch_up_closed(&mut self, stream: StreamId, cx: &mut RoleContext<'_>) {
        if self.catch_up_state.stream == Some(stream) {
            self.catch_up_state.stream = None;
            self.end_roster_request();
            self.judge_pull(cx.now);
        }
    }

    /// A pull's progress shows only when its cuts have been applied.
    pub(crate) fn judge_pull(&mut self, now: Time) {
        if self.catch_up_state.stream.is_none() && !self.has_queued_cuts() {
            self.catch_up_state.finish_pull(self.view(), now);
        }
    }

    /// Queues the cuts that a pull returned.
    pub(crate) fn on_cuts(
        &mut self,
        lineage: Lineage,
        first: View,
        cuts: Vec<Signed>,
        cx: &mut RoleContext<'_>,
    ) {
        let ours = self.history.as_ref().map(|held| held.lineage());
        if ours != Some(lineage) {
            return;
        }
        self.catch_up_state.cuts = cuts.into();
        self.catch_up_state.first = first;
        cx.schedule_work();
    }

    pub(crate) fn has_queued_cuts(&self) -> bool {
        !self.catch_up_state.cuts.is_empty()
    }

    pub(crate) fn next_queued_cut(&mut self) -> Option<Signed> {
        self.catch_up_state.next_cut(self.view())
    }

    pub(crate) fn discard_queued_cuts(&mut self) {
        self.catch_up_state.cuts.clear();
    }
}
