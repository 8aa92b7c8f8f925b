//! The queries that involve several roles.

use super::Replica;
use crate::agreed_state::{Lineage, View, VoterId};
use crate::agreement::{Agreement, Coordinator, Formation, LocalVoter, NodeState, Quorum, Role};
use crate::base::{Lifecycle, limits};
use crate::members::{Instance, Name, Record, Status};
use crate::wire::ViewHeader;
use crate::wire::wiped::Wiped;

impl Replica {
    pub(crate) fn voter(&self) -> &LocalVoter {
        &self.voter
    }

    pub(crate) fn coordinator(&self) -> &Coordinator {
        &self.coordinator
    }

    pub(crate) fn formation(&self) -> &Formation {
        &self.formation
    }

    /// Whether a downgrade is in effect, and this member's storage has the earlier format.
    pub(crate) fn is_prepared(&self) -> bool {
        self.version().is_held && self.voter.is_readable_by_previous_release()
    }

    pub(crate) fn votes(&self) -> bool {
        self.voter.votes()
    }

    pub(crate) fn decides(&self, cx: &NodeState<'_>) -> bool {
        self.coordinator.decides(self, &self.voter, cx)
    }

    pub(crate) fn quorum(&self, cx: &NodeState<'_>) -> Quorum {
        self.learner.quorum(self.voter.status(cx), cx)
    }

    pub(crate) fn seeks_cluster(&self, cx: &NodeState<'_>) -> bool {
        self.learner.seeks_cluster(self.voter.status(cx), cx)
    }

    pub(crate) fn expects_verdicts(&self, cx: &NodeState<'_>) -> bool {
        self.learner
            .expects_verdicts(self.decides(cx), self.voter.status(cx), cx)
    }

    /// The member that keeps its name against this later instance, unless that has its address: it
    /// is in the view, and the voters have not failed to reach it (design: Names).
    pub(crate) fn keeper_of_name<'a>(
        &self,
        name: &str,
        later: Instance,
        cx: &NodeState<'a>,
    ) -> Option<&'a Record> {
        let held = &cx.members.get(name)?.statement;
        let instance = held.record.instance;
        let keeps = instance < later
            && self.admitted_instance(&held.record.name) == Some(instance)
            && !self.is_unreachable(name, instance)
            && match held.status {
                Status::Alive => self.quorum(cx) == Quorum::Held,
                Status::Suspect => self.expects_verdicts(cx),
                Status::Unreachable | Status::Left => false,
            };
        keeps.then_some(&held.record)
    }

    pub(crate) fn catch_up_frames(
        &self,
        lineage: Option<Lineage>,
        view: View,
        omits_last: bool,
    ) -> Option<Vec<Wiped>> {
        let key = self
            .voter
            .key()
            .filter(|_| self.voter.id() != VoterId::NEVER);
        self.learner.catch_up_frames(lineage, view, omits_last, key)
    }

    /// The agreed state as this node currently knows it.
    pub(crate) fn agreement(&self, cx: &NodeState<'_>) -> Agreement {
        let quorum = self.reported_quorum(self.voter.status(cx), cx);
        let roster = self.roster();
        let holder = self.coordinator_name(cx).filter(|_| quorum == Quorum::Held);
        // A coordinator that has lost its lease must not report itself as the coordinator.
        let coordinator = holder.filter(|name| *name != cx.me.name || self.decides(cx));
        let held = coordinator
            .as_ref()
            .and_then(|name| cx.members.get(name.as_str()));
        let voters = roster.map(|roster| roster.head.voters.voters.iter());
        let mut voters: Vec<Name> = voters
            .into_iter()
            .flatten()
            .map(|voter| voter.name.clone())
            .collect();
        voters.sort();
        let lease = self.voter.voting();
        let lease = lease.filter(|_| self.decides(cx));
        Agreement {
            lineage: roster.map(|roster| roster.head.lineage),
            view: self.view(),
            epoch: self.epoch(),
            coordinator_addr: held.map(|member| member.statement.record.addr),
            coordinator,
            lease_left: lease.and_then(|voting| voting.consensus.lease_left(cx.now)),
            quorum,
            role: if self.votes() {
                Role::Voter
            } else {
                Role::NonVoting
            },
            voters,
            conflict: self.conflict(cx).map(|of| of.0),
            memory_failed: self.voter.memory_failed(),
        }
    }

    /// Whether the last coordinator may continue in the same epoch, for example after a brief gap
    /// in its lease. Returns `None` if there has never been a coordinator.
    pub(crate) fn epoch_may_go_on(&self, cx: &NodeState<'_>) -> Option<bool> {
        let roster = self.roster()?;
        let last = roster.head.leader.as_ref()?;
        let entry = roster.entry(last.coordinator.as_str());
        let is_member = entry.is_some_and(|entry| entry.instance == last.instance);
        let resigned = self.coordinator.has_resigned();
        let ends = last.coordinator == cx.me.name && cx.lifecycle == Lifecycle::Leaving;
        Some(is_member && !resigned && !ends)
    }

    /// The history, view and quorum age that this node advertises in message headers.
    pub(crate) fn view_header(&self, cx: &NodeState<'_>) -> ViewHeader {
        if self.withholds_views() {
            return ViewHeader {
                lineage: self.claimed_lineage(),
                ..ViewHeader::default()
            };
        }
        let steps = self.quorum_age(self.voter.status(cx), cx).map(|age| {
            age.as_nanos()
                .div_ceil(limits::QUORUM_AGE_STEP.as_nanos().max(1))
        });
        ViewHeader {
            lineage: self.claimed_lineage(),
            view: self.view(),
            quorum_age: steps.map_or(u8::MAX, |steps| u8::try_from(steps).unwrap_or(u8::MAX)),
        }
    }

    pub(crate) fn check_invariants(&self) {
        if let Some(history) = self.history() {
            history.check_invariants();
        }
        if let Some(voting) = self.voter.voting() {
            voting.consensus.check_invariants();
            assert!(
                voting.reached() <= self.view(),
                "a committed cut was not applied"
            );
        }
        self.coordinator.check_invariants();
    }
}
