//! Read-only queries of a replica's agreed state.

use std::sync::Arc;

use super::Replica;
use super::api::{Agreement, CaseFile, Mark, Quorum, Role};
use super::surroundings::Surroundings;
use crate::history::{History, Lineage, OpenCase};
use crate::lifecycle::Lifecycle;
use crate::limits;
use crate::members::{Instance, Name, Status};
use crate::wire::Outlook;

#[cfg(feature = "sim")]
use crate::history::{Verdict, View, VoterId, Voters};

impl Replica {
    /// Whether the last coordinator may continue in the same epoch, for example after a brief gap
    /// in its lease. Returns `None` if there has never been a coordinator.
    pub(crate) fn epoch_may_go_on(&self, cx: &Surroundings<'_>) -> Option<bool> {
        let roster = self.roster()?;
        let last = roster.head.leader.as_ref()?;
        let standing = roster.standing(last.coordinator.as_str());
        let is_member = standing.is_some_and(|standing| standing.instance == last.instance);
        let term = self.term.as_ref();
        let resigned = term.is_some_and(|term| term.resigned.is_some());
        let ends = last.coordinator == cx.me.name && cx.lifecycle == Lifecycle::Leaving;
        Some(is_member && !resigned && !ends)
    }

    /// This node's position in its history, or `None` if it has none.
    pub(crate) fn mark(&self) -> Option<Mark> {
        let roster = self.roster()?;
        let leader = roster.head.leader.as_ref();
        Some(Mark {
            lineage: roster.head.lineage,
            view: roster.head.view,
            epoch: roster.epoch(),
            chain: roster.head.chain,
            coordinator: leader.map(|leader| (leader.coordinator.clone(), leader.instance)),
        })
    }

    /// The voters of the latest view that this node knows.
    #[cfg(feature = "sim")]
    pub(crate) fn electorate(&self) -> Option<&Voters> {
        let roster = self.roster()?;
        Some(&roster.head.voters)
    }

    /// The state of this node's consensus log, while it votes.
    #[cfg(feature = "sim")]
    pub(crate) fn voter_log(&self) -> Option<VoterLog> {
        let voting = self.voting.as_ref().filter(|_| !self.saves.failed)?;
        let (accepted, length) = voting.consensus.extent();
        Some(VoterLog {
            configuration: voting.configuration,
            voters: voting.voters.len(),
            accepted,
            length,
            committed: voting.taken,
        })
    }

    /// This node's voter id, while it is able to vote.
    #[cfg(feature = "sim")]
    pub(crate) fn memory(&self) -> Option<VoterId> {
        let fails = self.saves.failed || self.voter == VoterId::NEVER;
        (!fails).then_some(self.voter)
    }

    /// The verdict on an instance and the view that contains it, as far as this node knows.
    #[cfg(feature = "sim")]
    pub(crate) fn verdict_on(&self, name: &str, instance: Instance) -> Option<(Verdict, View)> {
        self.roster()?.verdict(name, instance)
    }

    /// The agreed state as this node currently knows it.
    pub(crate) fn agreement(&self, cx: &Surroundings<'_>) -> Agreement {
        let agreed = self;
        let quorum = self.reported_quorum(cx);
        let roster = agreed.roster();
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
        let lease = agreed.voting.as_ref();
        let lease = lease.filter(|_| self.decides(cx));
        Agreement {
            lineage: roster.map(|roster| roster.head.lineage),
            view: agreed.view(),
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
            conflict: agreed.conflict(cx),
            memory_failed: agreed.saves.failed,
        }
    }

    /// The evidence so far in an open case about a member. Only the coordinator has it.
    pub(crate) fn open_case(&self, name: &str) -> Option<OpenCase> {
        let term = self.term.as_ref()?;
        term.arbitration.open_case(&Name::new(name).ok()?)
    }

    /// The recently decided cases about a member, newest first, even if the member is forgotten.
    pub(crate) fn case_files(&self, name: &str) -> Vec<CaseFile> {
        let history = self.history.as_ref();
        let files = history.into_iter().flat_map(|history| history.files(name));
        files
            .map(|file| CaseFile {
                name: file.name.clone(),
                instance: file.instance,
                view: file.view,
                at: file.at,
                removed: file.removed,
                evidence: Arc::clone(&file.evidence),
            })
            .collect()
    }

    /// The history that this node belongs to.
    pub(crate) fn lineage(&self) -> Option<Lineage> {
        self.history.as_ref().map(History::lineage)
    }

    /// The names of the voters of the latest view.
    pub(crate) fn voter_names(&self) -> impl Iterator<Item = &Name> {
        let voters = self.roster().map(|roster| &roster.head.voters.voters);
        voters.into_iter().flatten().map(|voter| &voter.name)
    }

    /// The other voters that are not known to be running.
    pub(crate) fn missing_voters(&self, cx: &Surroundings<'_>) -> Vec<Name> {
        let missing = self
            .peer_voters(cx)
            .filter(|voter| !self.is_present(voter, cx));
        missing.map(|voter| voter.name.clone()).collect()
    }

    /// The instance of a member that is in the view.
    pub(crate) fn admitted_instance(&self, name: &Name) -> Option<Instance> {
        Some(self.roster()?.standing(name.as_str())?.instance)
    }

    /// Whether a healthy coordinator is there to decide about suspects.
    pub(crate) fn expects_verdicts(&self, cx: &Surroundings<'_>) -> bool {
        match self
            .coordinator_name(cx)
            .filter(|_| self.quorum(cx) == Quorum::Held)
        {
            Some(coordinator) if coordinator == cx.me.name => self.decides(cx),
            Some(coordinator) => {
                let held = cx.members.get(coordinator.as_str());
                held.is_some_and(|member| member.statement.status == Status::Alive)
            }
            None => false,
        }
    }

    /// Whether a save failed or timed out.
    pub(crate) fn memory_failed(&self) -> bool {
        self.saves.failed
    }

    pub(crate) fn is_unverified(&self) -> bool {
        self.is_unverified
    }

    /// The history, view and quorum age that this node advertises in message headers.
    pub(crate) fn outlook(&self, cx: &Surroundings<'_>) -> Outlook {
        let steps = self.quorum_age(cx).map(|age| {
            age.as_nanos()
                .div_ceil(limits::QUORUM_AGE_STEP.as_nanos().max(1))
        });
        Outlook {
            lineage: self.tag(),
            view: self.view(),
            quorum_age: steps.map_or(u8::MAX, |steps| u8::try_from(steps).unwrap_or(u8::MAX)),
        }
    }
}

/// The state of a voter's consensus log.
#[cfg(feature = "sim")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VoterLog {
    pub(crate) configuration: u32,
    /// The number of voters in this configuration.
    pub(crate) voters: usize,
    /// The last accepted ballot, as its number and its voter.
    pub(crate) accepted: (u32, u64),
    /// The number of cuts in the log.
    pub(crate) length: u64,
    /// How many of them the replica has taken as committed.
    pub(crate) committed: u64,
}
