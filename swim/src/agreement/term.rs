//! When this node is the coordinator: it takes the lead, begins a term, and rests from it while
//! it has no lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::leading::{LOOK, Term};
use super::prospects::Prospects;
use super::seats::Content;
use super::surroundings::{Context, Surroundings};
use super::{Arbitration, Change, Cut, Epoch, Leader, Output, Replica, Timer};
use crate::members::{Instance, Name, Status};
use crate::time::Time;

/// The part of the longest lease that a planned change may take: a few saves and round trips.
const HANDOVER: u32 = 3;

/// What a coordinator may lend, as locks are.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lends {
    /// Since when it decides in this epoch.
    pub(crate) since: Time,
    /// When all must be back that it lends now.
    pub(crate) until: Time,
    /// When all are back that earlier coordinators lent.
    pub(crate) former_until: Time,
    /// In the first epoch of a cluster: at which microsecond of its second this node's process
    /// began. One that forgot all, and began anew in the same second, has the same epoch.
    pub(crate) micros: u64,
}

impl Replica {
    /// Whether this node decides now: it leads, holds the lease, and its lead was committed.
    pub(crate) fn decides(&self, cx: &Surroundings<'_>) -> bool {
        let term = self.term.as_ref();
        let stays = term.is_some_and(|term| term.resigned.is_none());
        stays && self.leads(cx) && self.is_leader(cx)
    }

    /// For how much longer this node takes a missing coordinator for a change that was planned: it
    /// resigned, or it is to lead voters that have just begun.
    pub(crate) fn handover_left(&self, cx: &Surroundings<'_>) -> Option<Duration> {
        let resigned = self.term.as_ref().and_then(|term| term.resigned);
        let began = resigned.max(self.voting.as_ref()?.since)?;
        let left = (cx.config.lease / HANDOVER).checked_sub(cx.now.since(began))?;
        (self.is_leader(cx) && !self.decides(cx)).then_some(left)
    }

    /// What this node may lend in the present epoch. `None` while it does not decide.
    pub(crate) fn lends(&self, cx: &Surroundings<'_>) -> Option<Lends> {
        let term = self.term.as_ref().filter(|_| self.decides(cx))?;
        let until = self.voting.as_ref()?.consensus.loans_end(cx.now)?;
        let is_first = self.first_epoch == Some(term.epoch);
        Some(Lends {
            since: term.since,
            until,
            former_until: match is_first {
                true => term.since,
                false => term.former_loans_end.max(term.since),
            },
            micros: match is_first {
                true => cx.me.instance.micros(),
                false => 0,
            },
        })
    }

    /// Has the voters agree on another epoch, in which this node goes on.
    pub(crate) fn begin_epoch(&mut self) {
        self.wants_epoch = true;
        self.agree();
    }

    pub(crate) fn leads(&self, cx: &Surroundings<'_>) -> bool {
        let voting = self.voting.as_ref();
        voting.is_some_and(|voting| voting.consensus.leads(cx.now))
    }

    pub(crate) fn is_leader(&self, cx: &Surroundings<'_>) -> bool {
        let roster = self.roster();
        let leader = roster.and_then(|roster| roster.head.leader.as_ref());
        leader.is_some_and(|leader| {
            leader.coordinator == cx.me.name && leader.instance == cx.me.instance
        })
    }

    pub(crate) fn take_the_lead(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(roster) = self.roster() else {
            return false;
        };
        let before = roster.head.leader.as_ref();
        let first = || Epoch::first(cx.me.instance);
        let leader = Leader {
            epoch: before.map_or_else(first, |leader| leader.epoch.next()),
            coordinator: cx.me.name.clone(),
            instance: cx.me.instance,
        };
        let cut = Cut {
            leader: Some(leader),
            ..Cut::default()
        };
        self.propose(cut, cx)
    }

    /// Zero before there is a history.
    pub(crate) fn epoch(&self) -> Epoch {
        self.roster().map_or(Epoch(0), |roster| roster.epoch())
    }

    /// It has no lease, for a moment as a rule: voters are exchanged.
    pub(crate) fn rest(&mut self, cx: &mut Context<'_>) {
        let (holds, longest) = (self.is_leader(cx), cx.config.lease);
        if let Some(term) = &mut self.term {
            self.timers.cancel(&Timer::Govern);
            let since = *term.rests_since.get_or_insert(cx.now);
            if !holds || cx.now.since(since) > longest {
                self.term = None;
            }
        }
    }

    /// True when it is at work. The cases of one that rested no longer than a lease are heard again
    /// and not begun anew: patience with a stalled process would begin anew as well.
    pub(crate) fn go_on_leading(&mut self, cx: &mut Context<'_>) -> bool {
        let (epoch, longest) = (self.epoch(), cx.config.lease);
        let Some(term) = &mut self.term else {
            return false;
        };
        let rested = term.rests_since.take();
        if term.epoch != epoch || rested.is_some_and(|since| cx.now.since(since) > longest) {
            self.term = None;
            return false;
        }
        if rested.is_some() {
            self.resume(cx);
        }
        true
    }

    /// What could have become untrue meanwhile is found again before it is decided.
    fn resume(&mut self, cx: &mut Context<'_>) {
        let (everybody, voters) = (self.everybody(cx), self.all_voters(cx));
        let Some(term) = &mut self.term else {
            return;
        };
        term.review = everybody;
        for rulings in &mut term.rulings {
            rulings.retain(|ruling| !ruling.convicts());
        }
        term.rulings.retain(|rulings| !rulings.is_empty());
        // Whoever asks for the removal of one that is there asks again.
        let table = &cx.members;
        term.urgent.retain(|name, change| {
            let held = table.get(name.as_str()).map(|held| held.statement.status);
            let present = matches!(held, Some(Status::Alive | Status::Suspect));
            !(present && matches!(change, Change::Dead { .. }))
        });
        term.arbitration.hear_again(&voters, cx.now);
        self.take_up_degraded(cx);
    }

    /// All that are in the view, or in the table.
    fn everybody(&self, cx: &Surroundings<'_>) -> BTreeSet<Name> {
        let standings = self.roster().map(|roster| roster.standings());
        let names = standings.unwrap_or_default().iter().map(|held| &held.name);
        names
            .chain(cx.members.iter().map(|held| &held.statement.record.name))
            .cloned()
            .collect()
    }

    pub(crate) fn begin_term(&mut self, cx: &mut Context<'_>) {
        let voting = self.voting.as_ref();
        let former_loans_end = voting.map(|voting| voting.consensus.former_loans_end());
        self.term = Some(Term {
            arbitration: Arbitration::new(cx.config, &cx.me.name, cx.now),
            since: cx.now,
            former_loans_end: former_loans_end.unwrap_or(cx.now),
            epoch: self.epoch(),
            resigned: None,
            rests_since: None,
            review: self.everybody(cx),
            absent: BTreeSet::new(),
            next_look: cx.now + LOOK,
            urgent: BTreeMap::new(),
            newcomers: BTreeMap::new(),
            window: None,
            rulings: VecDeque::new(),
            admitted: BTreeMap::new(),
            prospects: Prospects::default(),
            stopped: BTreeMap::new(),
            few_since: None,
            surplus_since: None,
            content: Content::default(),
        });
        self.take_up_degraded(cx);
        let me = cx.me.name.clone();
        for name in std::mem::take(&mut self.given_up) {
            self.remove_on_request(&name, false, &me, cx);
        }
    }

    /// Members that an earlier coordinator found degraded are looked at again.
    fn take_up_degraded(&mut self, cx: &mut Context<'_>) {
        let standings = self.roster().map(|roster| roster.standings());
        let degraded: Vec<(Name, Instance)> = standings
            .unwrap_or_default()
            .iter()
            .filter(|standing| standing.degraded)
            .map(|standing| (standing.name.clone(), standing.instance))
            .collect();
        for (name, instance) in degraded {
            self.take_up(&name, instance, cx);
        }
    }

    /// Tells the users that this node decides, each time that it begins to: who asked in between,
    /// while it had no lease, was refused and waits for that.
    pub(crate) fn tell_deciding(&mut self, cx: &mut Context<'_>) {
        let epoch = self.decides(cx).then(|| self.epoch());
        if epoch.is_some() && self.told_deciding != epoch {
            self.put_out(Output::Decides);
        }
        self.told_deciding = epoch;
    }

    /// A lease that ran out while nothing happened here was missed by who asked.
    pub(crate) fn notice_lapse(&mut self, cx: &mut Context<'_>) {
        if self.told_deciding.is_some() && !self.decides(cx) {
            self.told_deciding = None;
        }
    }
}
