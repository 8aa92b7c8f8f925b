//! The life cycle of a coordinator's term: taking the lead, starting the term, and pausing it while
//! there is no lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::coordinator::{REVIEW_INTERVAL, Term};
use super::flapping::Flapping;
use super::prospects::Prospects;
use super::surroundings::{Context, Surroundings};
use super::voter_slots::VotersChecked;
use super::{Arbitration, Output, Replica, Timer, nominal_lease};
use crate::history::Change;
use crate::members::{Instance, Name, Status};
use crate::time::Time;

/// A planned handover may take the longest lease divided by this, enough for a few saves and round
/// trips.
const HANDOVER: u32 = 3;

/// The limits within which a coordinator may grant locks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockLimits {
    /// When its term started.
    pub(crate) since: Time,
    /// The time by which every lock lease that it grants now must expire.
    pub(crate) until: Time,
    /// When all lock leases granted by earlier coordinators have expired.
    pub(crate) former_until: Time,
    /// Where the tokens of this epoch begin.
    pub(crate) micros: u64,
}

impl Replica {
    /// Whether this node may decide now: it holds the lease, its epoch is committed, and it has not
    /// resigned.
    pub(crate) fn decides(&self, cx: &Surroundings<'_>) -> bool {
        let term = self.term.as_ref();
        let stays = term.is_some_and(|term| term.resigned.is_none());
        stays && self.leads(cx) && self.is_leader(cx)
    }

    /// How much longer the lack of a coordinator counts as a planned handover. That applies if this
    /// node has resigned, or is about to lead a new configuration.
    pub(crate) fn handover_left(&self, cx: &Surroundings<'_>) -> Option<Duration> {
        let resigned = self.term.as_ref().and_then(|term| term.resigned);
        let began = resigned.max(self.voting.as_ref()?.since)?;
        let left = (nominal_lease(cx.config.lease) / HANDOVER).checked_sub(cx.now.since(began))?;
        (self.is_leader(cx) && !self.decides(cx)).then_some(left)
    }

    /// The limits on granting locks in the current epoch, or `None` while this node cannot decide.
    pub(crate) fn lock_limits(&self, cx: &Surroundings<'_>) -> Option<LockLimits> {
        let term = self.term.as_ref().filter(|_| self.decides(cx))?;
        let until = self.voting.as_ref()?.consensus.lock_deadline(cx.now)?;
        let is_first = self.epochs.first == Some(term.epoch);
        Some(LockLimits {
            since: term.since,
            until,
            former_until: match is_first {
                true => term.since,
                false => term.earlier_locks_end.max(term.since),
            },
            micros: self.epochs.first_token(term.epoch),
        })
    }

    pub(super) fn leads(&self, cx: &Surroundings<'_>) -> bool {
        let voting = self.voting.as_ref();
        voting.is_some_and(|voting| voting.consensus.leads(cx.now))
    }

    pub(super) fn is_leader(&self, cx: &Surroundings<'_>) -> bool {
        let roster = self.roster();
        let leader = roster.and_then(|roster| roster.head.leader.as_ref());
        leader.is_some_and(|leader| {
            leader.coordinator == cx.me.name && leader.instance == cx.me.instance
        })
    }

    /// Pauses the term while there is no lease, which is usually a brief gap during a change of
    /// voters. Ends it if the gap is too long or another leader is committed.
    pub(super) fn pause_term(&mut self, cx: &mut Context<'_>) {
        let (holds, longest) = (self.is_leader(cx), nominal_lease(cx.config.lease));
        if let Some(term) = &mut self.term {
            self.timers.cancel(&Timer::Govern);
            let since = *term.paused_since.get_or_insert(cx.now);
            if !holds || cx.now.since(since) > longest {
                self.term = None;
            }
        }
    }

    /// Continues the current term, and returns false if there is none to continue. After a pause of
    /// at most one lease, open cases are rechecked instead of dropped, which would restart
    /// `stall_timeout`.
    pub(super) fn continue_term(&mut self, cx: &mut Context<'_>) -> bool {
        let (epoch, longest) = (self.epoch(), nominal_lease(cx.config.lease));
        let Some(term) = &mut self.term else {
            return false;
        };
        let paused = term.paused_since.take();
        if term.epoch != epoch || paused.is_some_and(|since| cx.now.since(since) > longest) {
            self.term = None;
            return false;
        }
        if let Some(since) = paused {
            self.resume(cx.now.since(since), cx);
        }
        true
    }

    /// Rechecks every pending decision that the pause may have made stale.
    fn resume(&mut self, pause: Duration, cx: &mut Context<'_>) {
        let (all_names, voters) = (self.all_names(cx), self.all_voters(cx));
        let Some(term) = &mut self.term else {
            return;
        };
        term.review = all_names;
        for rulings in &mut term.rulings {
            rulings.retain(|ruling| !ruling.convicts());
        }
        term.rulings.retain(|rulings| !rulings.is_empty());
        // Drop requested removals of present members. The requester repeats its request.
        let table = &cx.members;
        term.urgent.retain(|name, change| {
            let held = table.get(name.as_str()).map(|held| held.statement.status);
            let present = matches!(held, Some(Status::Alive | Status::Suspect));
            !(present && matches!(change, Change::Dead { .. }))
        });
        term.arbitration.recheck_cases(&voters, pause, cx.now);
        self.monitor_all_degraded(cx);
    }

    /// The names of all members in the view or in the member table.
    fn all_names(&self, cx: &Surroundings<'_>) -> BTreeSet<Name> {
        let standings = self.roster().map(|roster| roster.standings());
        let names = standings.unwrap_or_default().iter().map(|held| &held.name);
        names
            .chain(cx.members.iter().map(|held| &held.statement.record.name))
            .cloned()
            .collect()
    }

    pub(super) fn begin_term(&mut self, cx: &mut Context<'_>) {
        let voting = self.voting.as_ref();
        let earlier_locks_end = voting.map(|voting| voting.consensus.earlier_locks_end());
        self.term = Some(Term {
            arbitration: Arbitration::new(cx.config, &cx.me.name, cx.now),
            since: cx.now,
            earlier_locks_end: earlier_locks_end.unwrap_or(cx.now),
            epoch: self.epoch(),
            resigned: None,
            paused_since: None,
            review: self.all_names(cx),
            absent: BTreeSet::new(),
            next_review: cx.now + REVIEW_INTERVAL,
            urgent: BTreeMap::new(),
            newcomers: BTreeMap::new(),
            window: None,
            rulings: VecDeque::new(),
            admitted: BTreeMap::new(),
            prospects: Prospects::default(),
            flapping: Flapping::default(),
            stopped: BTreeMap::new(),
            few_since: None,
            surplus_since: None,
            voters_checked: VotersChecked::default(),
        });
        self.monitor_all_degraded(cx);
        let me = cx.me.name.clone();
        for name in std::mem::take(&mut self.abandoned) {
            self.remove_on_request(&name, false, &me, cx);
        }
    }

    /// Resumes monitoring of the members that the view marks as degraded.
    fn monitor_all_degraded(&mut self, cx: &mut Context<'_>) {
        let standings = self.roster().map(|roster| roster.standings());
        let degraded: Vec<(Name, Instance)> = standings
            .unwrap_or_default()
            .iter()
            .filter(|standing| standing.degraded)
            .map(|standing| (standing.name.clone(), standing.instance))
            .collect();
        for (name, instance) in degraded {
            self.monitor_degraded(&name, instance, cx);
        }
    }

    /// Notifies local clients each time this node starts deciding, even in the same epoch. A client
    /// that was refused while there was no lease is waiting for that.
    pub(super) fn announce_deciding(&mut self, cx: &mut Context<'_>) {
        let epoch = self.decides(cx).then(|| self.epoch());
        if epoch.is_some() && self.announced_epoch != epoch {
            self.emit(Output::Decides);
        }
        self.announced_epoch = epoch;
    }

    /// Notices a lease that expired while the replica was idle, so that its return is announced.
    pub(crate) fn notice_lapse(&mut self, cx: &mut Context<'_>) {
        if self.announced_epoch.is_some() && !self.decides(cx) {
            self.announced_epoch = None;
        }
    }
}
