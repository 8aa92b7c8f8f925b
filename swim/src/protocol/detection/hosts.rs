//! The coordinator checks the hosts of stopped agents whose endpoints are retained (design:
//! Services). A kernel that refuses a connection is up.

use std::collections::BTreeMap;

use crate::agreement::Input as ToReplica;
use crate::base::{Role, StreamId, Time};
use crate::members::Name;
use crate::runtime::Context;

#[derive(Debug, Default)]
pub(super) struct HostChecks {
    pending: BTreeMap<StreamId, Name>,
    unanswered: BTreeMap<Name, Unanswered>,
}

/// When the first and the latest check began, since a host's last answer.
#[derive(Clone, Copy, Debug)]
struct Unanswered {
    first: Time,
    latest: Time,
}

impl HostChecks {
    pub(super) fn check(&mut self, member: &Name, cx: &mut Context<'_>) {
        let (now, tolerance) = (cx.now, cx.config.outage_tolerance);
        // A host may have been up while nobody checked it.
        let gap = Role::FIRST_SYN.max(tolerance / 2);
        self.unanswered.retain(|_, it| now.since(it.latest) <= gap);
        let known = self.unanswered.remove(member);
        let first = known.map_or(now, |known| known.first);
        if now.since(first) > tolerance + Role::FIRST_SYN {
            return cx.emit(ToReplica::HostGone(member.clone()));
        }
        let addr = cx.record(member).map(|record| record.addr);
        if let Some(stream) = addr.and_then(|addr| cx.connect(addr, Role::HostCheck)) {
            self.pending.insert(stream, member.clone());
            let unanswered = Unanswered { first, latest: now };
            self.unanswered.insert(member.clone(), unanswered);
        }
    }

    pub(super) fn on_end(&mut self, stream: StreamId, has_replied: bool) {
        if let Some(member) = self.pending.remove(&stream)
            && has_replied
        {
            self.unanswered.remove(&member);
        }
    }
}
