//! Records the deaths of members that do not return after the others have restarted. The voters
//! have only the name and the instance of such a member, which is too little for an event.

use muster_swim::{Instance, Name, Node, ViewPosition};

use super::HistoryKeeper;
use crate::agent::recorder::own_record;
use crate::history::{Cause, Kind};
use crate::shapes;

#[derive(Default)]
pub(super) struct Absentees {
    /// The view that was last reviewed. `None` until this agent is admitted, because before that it
    /// replays old verdicts.
    mark: Option<ViewPosition>,
    /// The instances of that view from which a restarted voter has heard nothing.
    awaited: Vec<(Name, Instance)>,
}

impl Absentees {
    pub(super) fn deliver(&mut self, keeper: &HistoryKeeper) {
        let is_done = self.mark.is_some() && self.awaited.is_empty();
        if is_done || keeper.recorder().admitted().is_none() {
            return;
        }
        let mark = keeper.handle.read(Node::mark);
        if mark == self.mark {
            return;
        }
        if std::mem::replace(&mut self.mark, mark).is_none() {
            self.awaited = keeper.handle.read(members_of_voters_view);
        }
        self.awaited.retain(|(name, instance)| {
            let known = keeper.handle.read(|node| node.member(name.as_str()));
            known.is_none_or(|known| known.instance < *instance)
                && !record_death(keeper, name, *instance)
        });
    }
}

fn members_of_voters_view(node: &Node) -> Vec<(Name, Instance)> {
    let is_voter = node.me().voter;
    let entries = node.standings().take_while(|_| is_voter);
    entries.map(|of| (of.name.clone(), of.instance)).collect()
}

/// Returns whether the voters have declared the instance dead.
fn record_death(keeper: &HistoryKeeper, name: &Name, instance: Instance) -> bool {
    let mut files = keeper
        .handle
        .read(|node| node.case_files(name.as_str()))
        .into_iter();
    let Some(file) = files.find(|file| file.removed && file.instance == instance) else {
        return false;
    };
    let mut record = own_record(Kind::MemberDead, name);
    // All voters choose the same ID.
    (record.id, record.instance) = (Some(instance.0), Some(instance.0));
    record.cause = Some(Cause::Convicted);
    record.evidence = Some(Box::new(shapes::case(&file, keeper.handle.clock())));
    keeper.recorder().add(&record);
    true
}
