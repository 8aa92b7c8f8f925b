//! Chooses the next voters. A voter's slot goes to a spare member if there is one, and otherwise
//! waits for its owner (design: Voters).

use std::time::Duration;

use super::history_check::{Check, PROBE_INTERVAL};
use super::voter_choice::{
    Candidate, Presence, choose_voters, suitable_voters, without_zone_majority,
};
use super::{ActiveTerm, Term};
use crate::agreement::{LocalVoter, NodeState, Output, RoleContext, Timer};
use crate::base::{Lifecycle, Time, limits};
use crate::history::{Leader, RosterEntry, Verdict, View, Voter, VoterId, Voters};
use crate::members::{Intent, Name, Record, Status};
use crate::wire::{LineageHash, ViewHeader};

/// How long a member must have been in the view before it can become a voter.
const STEADY: Duration = Duration::from_millis(500);

/// How long surplus slots stay if they cost no fault tolerance, so that a restart changes nothing.
const SURPLUS: Duration = Duration::from_secs(60);

/// How long the slot of a voter that stopped gracefully is kept although there is a spare. A quick
/// restart then changes nothing, and neither does stopping a whole cluster.
const RESTART: Duration = Duration::from_secs(1);

/// How long to wait before the few remaining voters take over, in case they are being stopped too.
/// A member that is about to stop must not become the only voter, because then only it would know
/// what was agreed.
pub(crate) const SETTLED: Duration = Duration::from_millis(300);

/// The inputs to the choice of voters, apart from time: mainly the member table and the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChoiceInputs {
    table: u64,
    lineage: LineageHash,
    view: View,
    leaving: bool,
}

/// Caches the finding that the voters need no change. The coordinator checks after every message,
/// and must not scan all members each time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VotersChecked {
    with: Option<ChoiceInputs>,
    pub(crate) until: Option<Time>,
}

impl VotersChecked {
    fn is_current(&self, with: ChoiceInputs, now: Time) -> bool {
        self.with == Some(with) && self.until.is_none_or(|until| now < until)
    }
}

impl Term {
    /// The next time at which the choice of voters may change without any other event.
    fn reconsider_at(&self, now: Time) -> Option<Time> {
        let steady = self.admitted.values().map(|at| *at + STEADY);
        // A voter that stopped before this term, such as the last coordinator, counts from its
        // start.
        let stopped = self.stopped.values().chain([&self.since]);
        let restarts = stopped.map(|at| *at + RESTART);
        let surplus = self.surplus_since.map(|since| since + SURPLUS);
        let times = steady.chain(restarts).chain(surplus);
        times.filter(|at| *at > now).min()
    }
}

impl ActiveTerm<'_> {
    /// The desired number of voters, given the present members and the absent voters. It is the
    /// highest that the settings of any of them call for.
    fn voters_target(&mut self, candidates: &[Candidate], cx: &NodeState<'_>) -> usize {
        let is_live = |candidate: &&Candidate| candidate.presence != Presence::Gone;
        let live = candidates.iter().filter(is_live).count();
        let settings: Vec<usize> = candidates
            .iter()
            .filter_map(|of| self.voters_setting(&of.voter.name, cx))
            .chain([cx.config.voters])
            .collect();
        let (fixed, is_automatic) = (
            settings.iter().copied().max().unwrap_or(0),
            settings.contains(&0),
        );
        // Deaths alone never leave fewer than three slots.
        let automatic = suitable_voters(live.max(candidates.len().min(3)));
        let roster = self.learner.roster();
        let voters = roster.map_or(0, |roster| roster.head.voters.voters.len());
        let tolerance = |slots: usize| live.min(slots).checked_sub(slots / 2 + 1);
        let spread = |slots| match is_automatic {
            true => without_zone_majority(slots, candidates).max(fixed),
            false => slots,
        };
        let target = spread(if is_automatic { automatic } else { fixed });
        if voters <= target || tolerance(voters) < tolerance(target) || spread(voters) < voters {
            self.term.surplus_since = None;
            return target;
        }
        let since = *self.term.surplus_since.get_or_insert(cx.now);
        if cx.now.since(since) < SURPLUS {
            voters
        } else {
            target
        }
    }

    fn voters_setting(&self, name: &Name, cx: &NodeState<'_>) -> Option<usize> {
        let record = &cx.members.get(name.as_str())?.statement.record;
        Some(usize::from(record.tags.profile()?.voters).min(limits::VOTERS))
    }

    /// The next configuration, if one is due: the voters change, another voter takes the lead, or
    /// the log must be replaced.
    pub(super) fn next_voters(
        &mut self,
        voter: &LocalVoter,
        cx: &mut RoleContext<'_>,
    ) -> Option<Voters> {
        let voting = voter.voting();
        let long = voting.is_some_and(|voting| voting.is_long()) || self.downgrade().is_some();
        let choice = self.choice(cx);

        if !long && self.term.voters_checked.is_current(choice, cx.now) {
            return None;
        }
        let awaited = self.term.copies.awaited.take();
        let present = self.learner.roster()?.head.voters.clone();
        let mut candidates = self.voter_candidates(cx);
        let here = candidates
            .iter()
            .filter(|candidate| candidate.votes)
            .count();
        let absent = self.absent(&candidates, cx);
        let few = 2 * here <= present.voters.len();
        if self.is_settling(few, cx) {
            return None;
        }
        // If the remaining voters are no majority, the leaving ones lose their slots. That can be
        // committed only now, while they still vote.
        let absent = if few { Vec::new() } else { absent };
        candidates.extend(absent);
        candidates.extend(self.restored_slot(&candidates, cx));
        let mut next = choose_voters(self.voters_target(&candidates, cx), candidates);
        if !long && self.awaits_prospects(&next, &present.voters, cx) {
            return None;
        }
        let is_same =
            next.len() == present.voters.len() && next.iter().all(|of| present.voters.contains(of));
        if !is_same && !next.is_empty() && !self.term.roll_call.has_majority(&next, cx) {
            if !long {
                self.term.voters_checked = VotersChecked {
                    with: Some(choice),
                    until: Some(cx.now + PROBE_INTERVAL),
                };
                return None;
            }
            next.clear();
        }
        let is_due = long || !next.is_empty() && (!is_same || self.gives_up_the_lead(cx));
        let wanted = if next.is_empty() {
            &present.voters
        } else {
            &next
        };
        if is_due && !self.have_table(wanted, voter) {
            if !(long && self.have_table(&present.voters, voter)) {
                self.await_table(wanted.clone(), awaited, cx);
                self.term.voters_checked = VotersChecked {
                    with: Some(choice),
                    until: Some(cx.now + PROBE_INTERVAL),
                };
                return None;
            }
            next.clear();
        }
        self.term.roll_call = Default::default();
        let successor = next.last().filter(|last| last.name != cx.me.name);
        let successor = successor.filter(|_| self.gives_up_the_lead(cx));
        let changes = !next.is_empty() && (!is_same || successor.is_some());
        if let Some(successor) = successor {
            self.resign(&successor.name, cx);
        }
        if !changes && !long {
            self.term.voters_checked = VotersChecked {
                with: Some(choice),
                until: self.term.reconsider_at(cx.now),
            };
            return None;
        }
        Some(Voters {
            configuration: present.configuration.checked_add(1)?,
            voters: if next.is_empty() {
                present.voters
            } else {
                next
            },
        })
    }

    /// The next term, if this node is handing over. The last of the new voters leads it.
    pub(super) fn successor_as_leader(
        &self,
        voters: &Voters,
        cx: &NodeState<'_>,
    ) -> Option<Leader> {
        let successor = &voters.voters.last()?.name;
        let entry = self.learner.roster()?.entry(successor.as_str())?;
        let ends = self.gives_up_the_lead(cx) && *successor != cx.me.name;
        ends.then(|| Leader {
            epoch: self.learner.epoch().next(),
            coordinator: successor.clone(),
            instance: entry.instance,
        })
    }

    /// Whether a new voter has yet to show its history. Asks it for that.
    fn awaits_prospects(
        &mut self,
        next: &[Voter],
        present: &[Voter],
        cx: &mut RoleContext<'_>,
    ) -> bool {
        let (choice, ours) = (self.choice(cx), self.learner.lineage_hash());
        // A handover must not wait.
        if choice.leaving {
            return false;
        }
        let is_new = |voter: &&Voter| !present.contains(voter) && voter.name != cx.me.name;
        let new = next.iter().filter(is_new).map(|voter| &voter.name);
        let is_pending =
            |name: &&Name| self.term.prospects.check(name, ours, cx.now) == Check::Pending;
        let mut pending: Vec<Name> = new.filter(is_pending).cloned().collect();
        if pending.is_empty() {
            return false;
        }
        self.term.voters_checked = VotersChecked {
            with: Some(choice),
            until: Some(cx.now + PROBE_INTERVAL),
        };
        pending.retain(|name| self.term.prospects.consider(name, cx.now));
        for name in pending {
            cx.emit(Output::Probe { name });
        }
        true
    }

    /// Records the history named in a member's datagram. A member that does not know the present
    /// voters could not verify its appointment, so it must catch up first.
    pub(crate) fn observe_prospect(
        &mut self,
        from: &str,
        theirs: ViewHeader,
        cx: &mut RoleContext<'_>,
    ) {
        let roster = self
            .learner
            .roster()
            .filter(|_| theirs.lineage == self.learner.lineage_hash());
        let is_behind =
            roster.is_some_and(|of| theirs.view < of.head.base && of.entry(from).is_some());
        let has_answered = roster.is_some() && self.term.roll_call.on_heard(from, cx.now);
        if !is_behind && self.term.prospects.observe(from, theirs.lineage) || has_answered {
            self.term.voters_checked = VotersChecked::default();
            self.term.review.extend(Name::new(from));
            cx.set_timer(Timer::Govern, cx.now);
        }
    }

    /// From now on this node reports that it does not decide.
    fn resign(&mut self, successor: &Name, cx: &mut RoleContext<'_>) {
        if self.term.resigned.is_none() {
            self.term.resigned = Some(cx.now);
            let successor = successor.clone();
            cx.emit(Output::Resigns { successor });
        }
    }

    /// Whether it is too early to let the `few` remaining voters take over.
    fn is_settling(&mut self, few: bool, cx: &mut RoleContext<'_>) -> bool {
        let choice = self.choice(cx);
        if !few {
            self.term.few_since = None;
            return false;
        }
        let until = *self.term.few_since.get_or_insert(cx.now) + SETTLED;
        if until <= cx.now {
            return false;
        }
        self.term.voters_checked = VotersChecked {
            with: Some(choice),
            until: Some(until),
        };
        true
    }

    fn choice(&self, cx: &NodeState<'_>) -> ChoiceInputs {
        ChoiceInputs {
            table: cx.members.revision(),
            lineage: self.learner.lineage_hash(),
            view: self.learner.view(),
            leaving: self.gives_up_the_lead(cx),
        }
    }

    /// Whether this node must hand over the lead, because it is leaving or can no longer vote.
    pub(super) fn gives_up_the_lead(&self, cx: &NodeState<'_>) -> bool {
        cx.lifecycle == Lifecycle::Leaving || cx.me.voter == VoterId::NEVER
    }

    /// The members that are present and can vote.
    pub(crate) fn voter_candidates(&self, cx: &NodeState<'_>) -> Vec<Candidate> {
        let Some(roster) = self.learner.roster() else {
            return Vec::new();
        };
        let ends = self.gives_up_the_lead(cx);
        let entries = roster.entries().iter();
        let candidates = entries.filter_map(|entry| self.candidate(entry, cx));
        let mut candidates: Vec<Candidate> = candidates
            .filter(|candidate| !(ends && candidate.leads))
            .collect();
        if ends {
            // Prefer the most recently started member: in a rolling restart, it is not the next to
            // stop.
            let steady = candidates.iter_mut().filter(|candidate| candidate.steady);
            if let Some(next) =
                steady.max_by_key(|next| (!next.is_degraded, next.votes, next.since))
            {
                next.leads = true;
            }
        }
        candidates
    }

    fn candidate(&self, entry: &RosterEntry, cx: &NodeState<'_>) -> Option<Candidate> {
        let head = &self.learner.roster()?.head;
        let voters = &head.voters.voters;

        let held = &cx.members.get(entry.name.as_str())?.statement;
        // Any member can forge a record that gives a voter another id. So while a voter runs as the
        // instance that was appointed, the only accepted change is that it stops voting.
        let same_instance = held.record.instance == entry.instance;
        let named = self.was_named(entry, &held.record);
        let ends = held.record.voter == VoterId::NEVER;
        let known = voters.iter().find(|voter| voter.name == entry.name);
        let known = known.filter(|_| named && !ends);
        let voter = Voter {
            name: entry.name.clone(),
            id: known.map_or(held.record.voter, |voter| voter.id),
        };
        if voter.id == VoterId::NEVER || cx.left_directly(&entry.name) {
            return None;
        }
        let votes = voters.contains(&voter);
        let check = (!votes).then(|| {
            self.term
                .prospects
                .check(&entry.name, self.learner.lineage_hash(), cx.now)
        });
        if check == Some(Check::Unanswered) {
            return None;
        }
        if !votes && self.learner.is_unsupported(&held.record) {
            return None;
        }
        let admitted = self.term.admitted.get(&entry.name);
        let formed = self.partners.contains(&entry.name);
        let long = formed || admitted.is_none_or(|at| cx.now.since(*at) >= STEADY);
        let standing = self.learner.standing_of(held);
        Some(Candidate {
            votes,
            zone: held.record.tags.value("zone").map(str::to_owned),
            since: entry.since,
            steady: same_instance && held.status == Status::Alive && long && standing.is_present(),
            is_degraded: standing.is_degraded(),
            leads: entry.name == cx.me.name,
            presence: Presence::Here,
            voter,
        })
    }

    /// The absent voters whose slots are reserved for them.
    pub(super) fn absent(&self, here: &[Candidate], cx: &NodeState<'_>) -> Vec<Candidate> {
        let Some(roster) = self.learner.roster() else {
            return Vec::new();
        };
        let is_here = |voter: &Voter| here.iter().any(|candidate| candidate.voter == *voter);
        let voters = roster.head.voters.voters.iter();
        voters
            .filter(|voter| !is_here(voter) && self.may_return(voter, cx))
            .map(|voter| Candidate {
                votes: true,
                zone: cx
                    .members
                    .get(voter.name.as_str())
                    .and_then(|of| of.statement.record.tags.value("zone"))
                    .map(str::to_owned),
                since: roster.head.view,
                steady: false,
                is_degraded: false,
                leads: false,
                presence: self.presence_of(&voter.name, cx),
                voter: voter.clone(),
            })
            .collect()
    }

    /// Whether an absent voter may return with its storage. One that returns without it, or leaves
    /// permanently, loses its slot.
    pub(super) fn may_return(&self, voter: &Voter, cx: &NodeState<'_>) -> bool {
        let Some(held) = cx.members.get(voter.name.as_str()) else {
            return true;
        };
        let statement = &held.statement;
        let intent = self.intent_of(&voter.name, cx);
        if intent == Some(Intent::Retires) && statement.status == Status::Left {
            return false;
        }
        if statement.record.voter != VoterId::NEVER {
            return statement.record.voter == voter.id;
        }
        // Its disk failed. It is the same voter once the disk is fixed.
        let roster = self.learner.roster();
        let entry = roster.and_then(|roster| roster.entry(voter.name.as_str()));
        let was_named = entry.is_none_or(|entry| self.was_named(entry, &statement.record));
        let would_vote = was_named || intent == Some(Intent::Votes);
        would_vote && statement.status != Status::Left
    }

    /// Whether a voter still runs as the instance that was appointed.
    fn was_named(&self, entry: &RosterEntry, record: &Record) -> bool {
        let roster = self.learner.roster();
        let base = roster.map(|roster| roster.head.base);
        record.instance == entry.instance && base.is_some_and(|base| entry.since < base)
    }

    fn presence_of(&self, name: &Name, cx: &NodeState<'_>) -> Presence {
        let held = cx.members.get(name.as_str());
        let votes_no_more = held.is_some_and(|held| held.statement.record.voter == VoterId::NEVER);
        let roster = self.learner.roster();
        let removal = roster.and_then(|roster| roster.removal(name.as_str()));

        let stopped = match removal {
            Some(removal) if removal.verdict == Verdict::Left => Some(
                self.term
                    .stopped
                    .get(name)
                    .copied()
                    .unwrap_or(self.term.since),
            ),
            Some(_) => None,
            None if votes_no_more => None,
            None => Some(cx.now),
        };
        match stopped {
            Some(at) if cx.now.since(at) < RESTART => Presence::Expected,
            Some(_) | None => Presence::Gone,
        }
    }
}
