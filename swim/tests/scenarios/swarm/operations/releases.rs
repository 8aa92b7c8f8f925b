//! Upgrades and downgrades, which allow no harm. They may stop halfway, so that the other steps and
//! the faults meet a mixed cluster.

use muster_swim::limits;
use muster_swim::sim::Dice;

use super::Run;
use crate::releases::{has_version, is_prepared};
use crate::support::*;

impl Run {
    /// A founder of the current release would refuse the previous one.
    pub(super) fn draw_releases(&mut self, dice: &mut Dice) {
        if dice.chance(0.6) {
            self.previous_release = (0..9).filter(|at| *at == 0 || dice.chance(0.7)).collect();
        }
    }

    pub(super) fn change_releases(&mut self, dice: &mut Dice) {
        let (old, new): (Vec<usize>, Vec<usize>) = self
            .running()
            .into_iter()
            .partition(|at| self.previous_release.contains(at));
        let goes_back = old.is_empty() || !new.is_empty() && dice.chance(0.3);
        if old.is_empty() {
            self.log("downgrade the cluster version");
            self.cluster
                .set_downgrade(self.hosts[*dice.pick(&new)].pid, true);
            self.within(secs(10), "all are prepared", |run| {
                is_prepared(&run.cluster)
            });
        }
        let hosts = if goes_back { new } else { old };
        let count = dice.number(1..2 * hosts.len()).min(hosts.len());
        for at in dice.sample(&hosts, count) {
            self.previous_release.retain(|other| *other != at);
            self.previous_release.extend(goes_back.then_some(at));
            self.log(format_args!(
                "the previous release is on {:?}",
                self.previous_release
            ));
            self.restart_agent(at);
            self.run(secs(1));
        }
        if !goes_back && count == hosts.len() {
            self.finish_upgrade();
        }
        self.settle();
    }

    fn finish_upgrade(&mut self) {
        let pid = self.hosts[self.running()[0]].pid;
        self.cluster.set_downgrade(pid, false);
        for at in 0..self.hosts.len() {
            if !self.is_running(at) {
                self.cluster
                    .remove(pid, self.hosts[at].launch.name.as_str(), false);
            }
        }

        self.within(secs(40), "the version rises", |run| {
            has_version(&run.cluster, limits::PROTOCOL)
        });
    }

    /// After a long absence, the version may have risen without this host.
    pub(super) fn upgrade_if_last(&mut self, at: usize) {
        if !self
            .running()
            .iter()
            .any(|other| self.previous_release.contains(other))
        {
            self.previous_release.retain(|other| *other != at);
        }
    }
}
