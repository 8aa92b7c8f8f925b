//! The coordinator's part in keeping pauses without the agreed table: it sends them to the voters
//! and to the members that use the lock, which report them to each new coordinator.

use std::collections::BTreeSet;

use super::entries::Asker;
use super::table::Table;
use crate::features::leases::{LeaseContext, RESPONSE_TIMEOUT};
use crate::features::locks::entry::Kind;
use crate::features::locks::message::{Pause, Request};
use crate::members::Name;

/// How many waiters are notified of a change. The others learn of it with their next request.
const NOTIFIED_WAITERS: usize = 8;

impl Table {
    /// Reports may still arrive after the cluster version has risen.
    pub(super) fn import_pauses(
        &mut self,
        reported: impl IntoIterator<Item = Pause>,
        cx: &LeaseContext<'_>,
    ) {
        for pause in reported {
            if self
                .entries
                .get(Kind::Pause, &pause.name)
                .is_none_or(|of| of.entry.token < pause.version)
            {
                _ = self.add_pause(&pause, &Asker::default(), cx);
            }
        }
    }

    pub(super) fn spread_pauses(&self, pauses: &[Pause], cx: &mut LeaseContext<'_>) {
        if cx.has_table() {
            return;
        }
        let locks = pauses.iter().filter_map(|of| self.locks.get(&of.name));
        let waiters = locks
            .flat_map(|lock| lock.waiting.values())
            .take(NOTIFIED_WAITERS);
        let members: BTreeSet<&Name> = waiters
            .map(|of| &of.requester.name)
            .chain(cx.agreed.voter_names())
            .collect();
        members.into_iter().for_each(|to| notify(to, pauses, cx));
    }
}

pub(super) fn notify(to: &Name, pauses: &[Pause], cx: &mut LeaseContext<'_>) {
    if !pauses.is_empty() {
        cx.request(
            (to, None),
            Request::Pauses(pauses.to_vec()).encode(),
            RESPONSE_TIMEOUT,
        );
    }
}
