//! Lists dead members from their stored records, when no running agent has met them (design:
//! Restarts).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::{Context, Membership, spread};
use crate::agreed_state::Verdict;
use crate::agreement::StoredRecord;
use crate::base::Rng;
use crate::members::ring::RingSet;
use crate::members::{Instance, Merge, Name, Statement, Status};
use crate::runtime::Priority;
use crate::wire::is_reachable;

/// How many stored members a restarted voter contacts. One that answers is enough.
const SAMPLE: usize = 3;

/// The stored records of the members that this process has not heard of.
pub(super) type Unmet = BTreeMap<Name, StoredRecord>;

impl Membership {
    pub(crate) fn load_records(&mut self, stored: &[(Vec<u8>, Vec<u8>)]) {
        self.unmet = StoredRecord::all_in(stored)
            .map(|of| (of.record.name.clone(), of))
            .collect();
    }

    /// The addresses of a few stored members that were running. If all voters restart, only those
    /// know the present records, and they do not notice that the voters are back.
    pub(crate) fn sample_stored_members(
        &self,
        except: &[SocketAddr],
        rng: &mut Rng,
    ) -> Vec<SocketAddr> {
        let running = self
            .unmet
            .values()
            .filter(|stored| stored.lost_at.is_none());
        let mut addresses: Vec<SocketAddr> = running.map(|stored| stored.record.addr).collect();
        addresses.retain(|addr| is_reachable(*addr) && !except.contains(addr));
        (0..SAMPLE.min(addresses.len()))
            .map(|_| addresses.swap_remove(rng.below(addresses.len())))
            .collect()
    }

    /// Adds a member that has just been declared dead, without an event. A verdict before this
    /// node's admission is not news.
    pub(super) fn recall(&mut self, name: &Name, instance: Instance, cx: &mut Context<'_>) {
        if self.admitted_as.is_none() || self.table.get(name.as_str()).is_some() {
            return;
        }
        // A former voter may have the record of an earlier instance, which has had its own verdict.
        // The present voters spread the right one.
        let stored = self.unmet.remove(name);
        let Some(stored) = stored.filter(|of| of.record.instance >= instance) else {
            return;
        };
        if stored.record.instance > instance {
            // The verdict's event will not be about this instance.
            self.merge(unreachable(stored), None, cx);
        } else if let Merge::New(_) = self.table.merge(unreachable(stored), cx.now) {
            self.on_absent(name, RingSet::default(), cx.config.forget_after, cx);
            spread(name, Priority::Normal, cx);
        }
    }

    /// Adds the members that were dead already, once this node's admission shows a current view.
    pub(super) fn recall_earlier_deaths(&mut self, cx: &mut Context<'_>) {
        let Some(roster) = cx.agreed.roster().filter(|_| self.admitted_as.is_some()) else {
            return;
        };
        let started = Duration::from_micros(self.me.instance.0);
        for (name, stored) in std::mem::take(&mut self.unmet) {
            if self.table.get(name.as_str()).is_some() {
                continue;
            }
            let is_dead = roster.removal(name.as_str()).is_some_and(|of| {
                of.verdict == Verdict::Dead
                    && !of.is_retired
                    && of.instance == stored.record.instance
            });
            let lost_for = stored.lost_at.map(|at| started.saturating_sub(at));
            if let Some(lost_for) =
                lost_for.filter(|time| is_dead && *time < cx.config.forget_after)
            {
                let statement = unreachable(stored);
                let rank = statement.rank();
                self.merge(statement, None, cx);
                self.backdate(&name, rank, lost_for, cx);
            } else if roster.entry(name.as_str()).is_some() {
                self.unmet.insert(name, stored);
            }
        }
    }
}

fn unreachable(stored: StoredRecord) -> Statement {
    Statement {
        record: Arc::new(stored.record),
        status: Status::Unreachable,
    }
}
