//! A voter stores one record of each member. After all agents have restarted, nobody else could
//! describe a member that stays away (design: Restarts).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::{Learner, NodeState, Write};
use crate::base::Time;
use crate::members::{Instance, Name, Record, Status};

/// The prefix of their keys. Earlier releases ignore them.
pub(super) const RECORD: &[u8] = b"member/";

/// The most records that ride on one save, which a vote may be waiting for.
const BATCH: usize = 256;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredRecord {
    pub(crate) record: Record,
    /// The Unix time since which the member has not answered.
    pub(crate) lost_at: Option<Duration>,
}

impl StoredRecord {
    pub(crate) fn all_in(stored: &[(Vec<u8>, Vec<u8>)]) -> impl Iterator<Item = StoredRecord> {
        let rows = stored.iter().filter(|(key, _)| key.starts_with(RECORD));
        rows.filter_map(|(_, value)| postcard::from_bytes(value).ok())
    }
}

#[derive(Debug, Default)]
pub(super) struct StoredRecords {
    /// The instance of each, and whether it is stored as lost.
    rows: BTreeMap<Name, (Instance, bool)>,
    /// When this node started, and the Unix time then.
    started: (Time, Duration),
}

impl StoredRecords {
    pub(super) fn load(stored: &[(Vec<u8>, Vec<u8>)], cx: &NodeState<'_>) -> StoredRecords {
        let row = |of: StoredRecord| (of.record.name, (of.record.instance, of.lost_at.is_some()));
        StoredRecords {
            rows: StoredRecord::all_in(stored).map(row).collect(),
            started: (cx.now, Duration::from_micros(cx.me.instance.0)),
        }
    }

    pub(super) fn clear(&mut self) {
        self.rows.clear();
    }

    /// The writes that bring the stored records up to date.
    pub(super) fn changes(&mut self, learner: &Learner, cx: &NodeState<'_>) -> Vec<Write> {
        let Some(roster) = learner.roster() else {
            return Vec::new();
        };
        let write = |name: &Name, value| Write {
            key: [RECORD, name.as_str().as_bytes()].concat(),
            value,
        };
        let (mut writes, votes) = (Vec::new(), roster.is_voter(cx.me.name.as_str()));
        let is_wanted = |name: &Name| {
            let held = cx.members.get(name.as_str());
            votes
                && *name != cx.me.name
                && (roster.entry(name.as_str()).is_some()
                    || held.is_some_and(|of| of.statement.status != Status::Left))
        };
        // Until this node is admitted, its table may lack the dead members.
        if learner.admitted_instance(&cx.me.name) == Some(cx.me.instance) {
            self.rows.retain(|name, _| {
                let stays = is_wanted(name);
                writes.extend((!stays).then(|| write(name, None)));
                stays
            });
        }
        let unix_time = self.started.1 + cx.now.since(self.started.0);
        for member in cx.members.iter() {
            let (record, status) = (&*member.statement.record, member.statement.status);
            let is_lost = status != Status::Alive
                || learner.is_unreachable(record.name.as_str(), record.instance);
            let row = (record.instance, is_lost);
            if writes.len() < BATCH
                && self.rows.get(&record.name) != Some(&row)
                && is_wanted(&record.name)
            {
                let lost_for = if status == Status::Unreachable {
                    member.lost_for(cx.now)
                } else {
                    Duration::ZERO
                };
                let stored = StoredRecord {
                    record: record.clone(),
                    lost_at: is_lost.then(|| unix_time.saturating_sub(lost_for)),
                };
                writes.push(write(&record.name, postcard::to_allocvec(&stored).ok()));
                self.rows.insert(record.name.clone(), row);
            }
        }
        writes
    }
}
