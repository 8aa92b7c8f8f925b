//! Starts simulated nodes as an already formed cluster, without joining.

use std::sync::Arc;

use super::claiming::Claim;
use super::{Lifecycle, Node};
use crate::agreement::{Change, Cut, Lineage, Roster, Voter, Voters};
use crate::members::{Statement, Status, Table};
use crate::time::Time;

/// The initial state that all members of such a cluster share.
#[derive(Debug)]
pub(crate) struct Formed {
    table: Table,
    roster: Option<Arc<Roster>>,
}

impl Formed {
    /// Builds the state from newly created nodes. The founder is the only voter, and appoints
    /// others as usual.
    pub(crate) fn of<'a>(founder: &Node, others: impl Iterator<Item = &'a Node>) -> Formed {
        let mut table = founder.table.clone();
        for other in others {
            let (record, status) = (Arc::new(other.me.clone()), Status::Alive);
            table.merge(Statement { record, status }, founder.now);
        }
        table.share();
        let verdicts = founder.config.parts.verdicts;
        let roster = verdicts.then(|| first_view(founder, &table));
        Formed { table, roster }
    }
}

impl Node {
    /// Makes this node a member of that cluster, without events for the initial members.
    pub(crate) fn begin_in(&mut self, formed: &Formed, now: Time) {
        self.enter(now);
        self.table = formed.table.seen_by(&self.me.name);
        (self.lifecycle, self.claim) = (Lifecycle::Member, Claim::Own);
        if let Some(roster) = &formed.roster {
            self.membership.member_as = Some(self.me.instance);
            self.replica.begin_history(Arc::clone(roster));
            self.replica.stop_founding();
            self.agree(|replica, cx| replica.on_quorum_heard(now, cx));
            self.on_new_view(now);
        }
    }
}

/// The view that admits all members.
fn first_view(founder: &Node, table: &Table) -> Arc<Roster> {
    let voter = Voter {
        name: founder.me.name.clone(),
        id: founder.me.voter,
    };
    let lineage = Lineage::new(founder.me.instance, &mut founder.rng.clone());
    let mut roster = Roster::genesis(lineage, voter.clone());
    let changes = table.iter().map(|member| Change::Up {
        name: member.statement.record.name.clone(),
        instance: member.statement.record.instance,
        removals: 0,
    });
    let cut = Cut {
        changes: changes.collect(),
        // This cut is in no log, so the founder's log starts after it.
        voters: Some(Voters {
            configuration: roster.head.voters.configuration + 1,
            voters: vec![voter],
        }),
        leader: None,
    };
    roster.apply_encoded(&cut, &cut.encoded());
    let mut roster = Arc::new(roster);
    founder.replica.rosters().share(&mut roster);
    roster
}
