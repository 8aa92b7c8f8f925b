//! Recovers a quorum after a majority of the voters is permanently lost. This happens only on an
//! operator's explicit request (design: Voters).

use super::Replica;
use super::api::{Quorum, RecoverError};
use super::epochs::vacancy;
use super::surroundings::{Context, Surroundings};
use crate::history::{Epoch, View, Voter, VoterId};
use crate::members::{Name, Status};

/// How far views skip ahead, to pass anything that the lost voters may have committed. It is
/// multiplied by the member's position in the view, so that independent recoveries in two parts of
/// a cluster do not use the same numbers. Epochs skip as far if the clock is of no use.
const JUMP: u64 = 1000;

impl Replica {
    /// Recovers a lost quorum. This node becomes the only voter, in a new generation of the
    /// lineage. `survivors` must list every member that responds, including this one. Views and
    /// epochs skip ahead, so that none is used twice.
    pub(crate) fn recover(
        &mut self,
        survivors: &[Name],
        cx: &mut Context<'_>,
    ) -> Result<(), RecoverError> {
        self.check_recovery(survivors, cx)?;
        let Some(mut roster) = self.roster().cloned() else {
            return Err(RecoverError::NoHistory);
        };
        let members = roster.standings().iter();
        let place = members.filter(|member| member.name < cx.me.name).count();
        let place = u16::try_from(place).unwrap_or(u16::MAX);
        let jump = JUMP * (u64::from(place) + 1);
        let head = &mut roster.head;
        head.lineage = head.lineage.recovered(place);
        head.view = View(head.view.0.saturating_add(jump));
        head.base = head.view;
        head.voters.configuration = head.voters.configuration.saturating_add(1);
        head.voters.voters = vec![Voter {
            name: cx.me.name.clone(),
            id: self.voter,
        }];
        // Even if this node knows of no coordinator, there may have been one.
        let instances = cx.members.iter().map(|held| held.statement.record.instance);
        let latest = instances.max().unwrap_or(cx.me.instance);
        let known = head.leader.as_ref().map(|leader| leader.epoch);
        let known = known.unwrap_or(Epoch::first(latest));
        let clock = self.epochs.wall_clock(cx);
        let epoch = match self.epochs.take_from_clock(clock) {
            epoch if epoch > known.next() => epoch,
            _ => Epoch(known.0.saturating_add(jump)).next(),
        };
        head.leader = Some(vacancy(epoch, cx));
        // The other members are removed on the operator's authority, because a lone survivor has no
        // witnesses to confirm their failure.
        let standings = roster.standings().iter();
        let abandoned = standings.map(|standing| &standing.name);
        let abandoned = abandoned.filter(|name| !survivors.contains(name));
        let abandoned = abandoned.filter(|name| **name != cx.me.name);
        let abandoned = abandoned.cloned().collect();
        self.adopt(roster, cx);
        self.abandoned = abandoned;
        self.schedule_work();
        Ok(())
    }

    fn check_recovery(
        &self,
        survivors: &[Name],
        cx: &Surroundings<'_>,
    ) -> Result<(), RecoverError> {
        if !cx.lifecycle.stays() {
            return Err(RecoverError::Stopped);
        }
        let roster = self.roster().ok_or(RecoverError::NoHistory)?;
        if self.voter == VoterId::NEVER || self.saves.failed {
            return Err(RecoverError::NonVoting);
        }
        let voters = &roster.head.voters.voters;
        // A voter that has moved to another cluster does not count, although it responds. One in a
        // later generation of this history does count, because this node will follow it.
        let ours = roster.head.lineage.family;
        let other = self.conflict(cx).filter(|other| other.family != ours);
        let votes = |voter: &&Voter| {
            if other.is_some_and(|other| self.catch_up_state.advertised(other, &voter.name)) {
                return false;
            }
            let member = cx.members.get(voter.name.as_str());
            member.is_some_and(|member| {
                let held = &member.statement;
                held.status == Status::Alive && held.record.voter == voter.id
            })
        };
        let alive = voters.iter().filter(votes).count();
        let voters = voters.len();
        if alive > voters / 2 || self.quorum(cx) == Quorum::Held {
            return Err(RecoverError::QuorumHeld { alive, voters });
        }
        if let Some((name, view)) = self.catch_up_state.ahead(self.view()) {
            let name = name.to_owned();
            return Err(RecoverError::Behind { name, view });
        }
        let answers = |name: &str| {
            let member = cx.members.get(name);
            member.is_some_and(|member| member.statement.status == Status::Alive)
        };
        if let Some(missing) = survivors.iter().find(|name| !answers(name.as_str())) {
            return Err(RecoverError::NoSuchSurvivor(missing.to_string()));
        }
        let unnamed = cx
            .members
            .iter()
            .map(|member| &member.statement)
            .filter(|held| held.status == Status::Alive && !survivors.contains(&held.record.name))
            .map(|held| held.record.name.to_string())
            .min();
        unnamed.map_or(Ok(()), |name| Err(RecoverError::Unnamed(name)))
    }
}
