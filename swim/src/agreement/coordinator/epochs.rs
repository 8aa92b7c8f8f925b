//! Chooses epochs, so that they increase within a history and from one history to the next (design:
//! Epochs).

use super::{ActiveTerm, Coordinator};
use crate::agreed_state::{Cut, Epoch, Leader, Roster, StateUpdate};
use crate::agreement::{Learner, LocalVoter, NodeState, RoleContext};
use crate::base::{Time, limits};
use crate::members::{Instance, Name};

/// What this node knows about epochs, beyond the current one.
#[derive(Debug)]
pub(super) struct Epochs {
    /// When this node started. Its instance is the wall clock at that time.
    started: Time,
    /// The epoch that began this history, if this node saw that. No earlier leases exist.
    first: Option<Epoch>,
    /// The last epoch that this node took from the clock, and the time at which it did.
    clocked: Option<(Epoch, Instance)>,
    /// As the coordinator, this node must commit an epoch after this one.
    wanted_after: Option<Epoch>,
    /// The highest epoch of a history that this node left for one with no higher epoch.
    abandoned: Option<Epoch>,
}

impl Epochs {
    pub(super) fn new(now: Time) -> Epochs {
        Epochs {
            started: now,
            first: None,
            clocked: None,
            wanted_after: None,
            abandoned: None,
        }
    }

    pub(super) fn is_first(&self, epoch: Epoch) -> bool {
        self.first == Some(epoch)
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.wanted_after.is_some()
    }

    /// The Unix time in microseconds.
    fn wall_clock(&self, cx: &NodeState<'_>) -> Instance {
        let running = cx.now.since(self.started).as_micros();
        let running = u64::try_from(running).unwrap_or(u64::MAX);
        cx.me.instance.later_by(running)
    }

    /// Records that the epoch after this time is about to be committed.
    fn take_from_clock(&mut self, clock: Instance) -> Epoch {
        let epoch = Epoch::first(clock);
        self.clocked = Some((epoch, clock));
        epoch
    }

    /// Where the tokens of an epoch begin. Two histories that start within one second share their
    /// first epoch, so the later one starts with higher tokens.
    pub(super) fn first_token(&self, epoch: Epoch) -> u64 {
        let clocked = self.clocked.filter(|(of, _)| *of == epoch);
        clocked.map_or(0, |(_, clock)| clock.micros())
    }

    /// This node has left a history in the epoch `old`, for one in the epoch `new`.
    pub(super) fn on_new_history(&mut self, old: Epoch, new: Epoch) {
        self.wanted_after = None;
        self.first = None;
        if old >= new && old != Epoch(0) {
            self.abandoned = self.abandoned.max(Some(old));
        }
    }
}

/// A leader that no instance matches, so that whoever leads next commits the epoch `next`.
pub(crate) fn vacancy(next: Epoch, cx: &NodeState<'_>) -> Leader {
    Leader {
        epoch: next.previous(),
        coordinator: cx.me.name.clone(),
        instance: Instance(0),
    }
}

/// Whether all voters have restarted since this view, so that their disks may come from snapshots
/// and later epochs may have been used. A formation or recovery has read the clock already.
fn may_be_restored(roster: &Roster, cx: &NodeState<'_>) -> bool {
    let has_survived = |name: &Name| {
        let both = roster
            .entry(name.as_str())
            .zip(cx.members.get(name.as_str()));
        both.is_some_and(|(entry, held)| entry.instance == held.statement.record.instance)
    };
    let leader = roster
        .head
        .leader
        .as_ref()
        .map_or(Instance(0), |of| of.instance);
    ![Instance(0), cx.me.instance].contains(&leader)
        && !roster
            .head
            .voters
            .voters
            .iter()
            .any(|of| has_survived(&of.name))
}

impl Coordinator {
    /// Whether this member has merged, and the coordinator is about to pass the epoch that it has
    /// left. A lease that it requested before that would have a lower token than its earlier ones.
    pub(crate) fn awaits_higher_epoch(&self, learner: &Learner) -> bool {
        let is_ahead = |epoch: Epoch| (learner.epoch().0..limits::EPOCHS).contains(&epoch.0);
        learner.roster().is_some() && self.epochs.abandoned.is_some_and(is_ahead)
    }

    /// A cluster that this one has replaced by a recovery has used the epoch `theirs`.
    pub(crate) fn note_foreign_epoch(&mut self, theirs: Epoch, ours: Epoch) {
        if theirs >= ours {
            self.epochs.abandoned = self.epochs.abandoned.max(Some(theirs));
        }
    }

    /// The Unix time, for display.
    pub(crate) fn unix_time(&self, cx: &NodeState<'_>) -> std::time::Duration {
        std::time::Duration::from_micros(self.epochs.wall_clock(cx).0)
    }

    pub(crate) fn abandoned_epoch(&self) -> Option<Epoch> {
        self.epochs.abandoned
    }

    /// An epoch for a new history, from the wall clock.
    pub(crate) fn epoch_from_clock(&mut self, cx: &NodeState<'_>) -> Epoch {
        self.epochs.take_from_clock(self.epochs.wall_clock(cx))
    }

    /// Records the epoch that began this history.
    pub(crate) fn set_first_epoch(&mut self, epoch: Option<Epoch>) {
        self.epochs.first = epoch;
    }

    /// Asks the voters to commit a new epoch for this coordinator.
    pub(crate) fn begin_epoch(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        self.epochs.wanted_after = self.epochs.wanted_after.max(Some(learner.epoch()));
        cx.schedule_work();
    }

    /// Proposes a new epoch, with this node as its coordinator.
    pub(super) fn take_the_lead(
        &mut self,
        learner: &Learner,
        voter: &mut LocalVoter,
        cx: &mut RoleContext<'_>,
    ) -> bool {
        let Some(roster) = learner.roster() else {
            return false;
        };
        let before = roster.head.leader.as_ref().map(|leader| leader.epoch);
        let wanted_after = self.epochs.wanted_after.take();
        let epoch = match before {
            Some(before) => {
                let next = before.max(wanted_after.unwrap_or_default()).next();
                let clock = self.epochs.wall_clock(cx);
                let is_ahead = (next.0..limits::EPOCHS).contains(&Epoch::first(clock).0);
                match is_ahead && may_be_restored(roster, cx) {
                    true => self.epochs.take_from_clock(clock),
                    false => next,
                }
            }
            None => self.epochs.take_from_clock(cx.me.instance),
        };
        let leader = Leader {
            epoch,
            coordinator: cx.me.name.clone(),
            instance: cx.me.instance,
        };
        // Only members of this release have elected this node at an obsolete version, so no earlier
        // release still has a majority.
        let update = StateUpdate {
            version: roster.state.version.raised(),
            ..StateUpdate::default()
        };
        let cut = Cut {
            leader: Some(leader),
            ..Cut::of(Vec::new(), &update)
        };
        voter.propose(cut, cx)
    }
}

impl ActiveTerm<'_> {
    /// Begins a new epoch if this member has seen one elsewhere that is not lower than the current
    /// one. Returns whether it has, in which case it must be reviewed again.
    pub(super) fn pass_abandoned_epoch(&mut self, name: &Name, cx: &mut RoleContext<'_>) -> bool {
        let record = match cx.members.get(name.as_str()) {
            _ if *name == cx.me.name => cx.me,
            Some(member) => &*member.statement.record,
            None => return false,
        };
        let abandoned = record.fields.profile().and_then(|of| of.abandoned_epoch);
        let is_ahead = |epoch: &Epoch| (self.learner.epoch().0..limits::EPOCHS).contains(&epoch.0);
        let Some(abandoned) = abandoned.filter(is_ahead) else {
            return false;
        };
        self.epochs.wanted_after = self.epochs.wanted_after.max(Some(abandoned));
        true
    }
}
