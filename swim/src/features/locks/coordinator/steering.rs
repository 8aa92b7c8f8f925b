//! Pauses and revocations, and their effect on a holder.

use std::time::Duration;

use super::entries::Asker;
use super::table::Table;
use super::{Coordinator, Purpose};
use crate::base::limits;
use crate::features::leases::{Failure, LeaseContext, millis};
use crate::features::locks::entry::{Kind, Stored};
use crate::features::locks::message::{Pause, Refusal, Request, Response, encode};
use crate::features::locks::{Deferral, LockEnding, LockEntryKind, Token};
use crate::members::Name;

impl Table {
    /// Applies a lock's revocation and move to its holder. Returns whether that has lost the lock.
    pub(super) fn enforce(&mut self, name: &Name, cx: &LeaseContext<'_>) -> bool {
        let Some(holder) = self
            .locks
            .get_mut(name)
            .and_then(|lock| lock.holder.as_mut())
        else {
            return false;
        };
        let revoked = self.entries.in_effect(Kind::Revocation, name);
        holder.is_taken |= revoked.is_some_and(|of| of.entry.token == holder.token);
        if let Some(moved) = self.entries.in_effect(Kind::Move, name)
            && moved.entry.token == holder.token
        {
            holder.ending.get_or_insert(LockEnding::Moved);
            holder.is_taken |= moved.until <= cx.table_clock();
        }
        if let Some(moved) = self.entries.settled(Kind::Move, name)
            && moved.entry.token < holder.token
            && moved.open_move.is_some()
        {
            self.entries.amend(Stored {
                open_move: None,
                ..moved.clone()
            });
        }
        holder.is_taken
    }

    /// The holder finds out at its next renewal.
    pub(super) fn revoke(
        &mut self,
        name: Name,
        token: Option<Token>,
        asker: &Asker,
        cx: &LeaseContext<'_>,
    ) -> Result<(), Refusal> {
        if self.entries.is_repeated(Kind::Revocation, &name, asker) {
            return Ok(());
        }
        let holder = self.locks.get(&name).and_then(|lock| lock.holder.as_ref());
        let held = holder.ok_or_else(|| self.unused(cx))?.token;
        if token.is_some_and(|token| token != held) {
            return Err(Refusal::Stale);
        }
        if self
            .entries
            .get(Kind::Revocation, &name)
            .is_some_and(|of| of.entry.token == held)
        {
            return Ok(());
        }
        self.add_entry(
            asker.entry((name, held), LockEntryKind::Revoked, Duration::ZERO, cx),
            cx,
        )
    }

    /// Pauses a lock's failover for this time. Zero ends a pause.
    pub(super) fn pause(
        &mut self,
        name: Name,
        for_ms: u32,
        asker: &Asker,
        cx: &mut LeaseContext<'_>,
    ) -> Result<Vec<Pause>, Refusal> {
        if !self.entries.is_repeated(Kind::Pause, &name, asker) {
            let is_used = self
                .locks
                .get(&name)
                .is_some_and(|of| of.holder.is_some() || !of.waiting.is_empty());
            if !is_used && self.paused_ms(&name, cx) == 0 {
                return Err(self.unused(cx));
            }
            let Some(version) = self.tenure.token() else {
                cx.emit(crate::agreement::Input::NewEpoch);
                return Err(Refusal::NotLeading);
            };
            let added = self.add_pause(
                &Pause::new(&name, version, Duration::from_millis(for_ms.into())),
                asker,
                cx,
            );
            // A lock that has no entry is not paused.
            added.or_else(|full| if for_ms == 0 { Ok(()) } else { Err(full) })?;
        }
        let pauses = Vec::from_iter(
            self.entries
                .get(Kind::Pause, &name)
                .map(|of| of.as_pause(cx.table_clock())),
        );
        Ok(pauses)
    }

    fn add_pause(
        &mut self,
        pause: &Pause,
        asker: &Asker,
        cx: &LeaseContext<'_>,
    ) -> Result<(), Refusal> {
        let kind = match pause.left() {
            Duration::ZERO => LockEntryKind::Resumed,
            time => LockEntryKind::Paused { time },
        };
        self.add_entry(
            asker.entry((pause.name.clone(), pause.version), kind, pause.left(), cx),
            cx,
        )
    }

    pub(super) fn all_pauses(&self, cx: &LeaseContext<'_>) -> Vec<Pause> {
        self.entries
            .all(Kind::Pause)
            .take(limits::PAUSED_LOCKS)
            .map(|of| of.as_pause(cx.table_clock()))
            .collect()
    }

    pub(super) fn pauses_of<'a>(
        &self,
        names: impl IntoIterator<Item = &'a Name>,
        cx: &LeaseContext<'_>,
    ) -> Vec<Pause> {
        let all = names
            .into_iter()
            .filter_map(|name| self.entries.in_effect(Kind::Pause, name));
        all.map(|of| of.as_pause(cx.table_clock())).collect()
    }

    pub(super) fn paused_ms(&self, name: &Name, cx: &LeaseContext<'_>) -> u32 {
        self.entries
            .get(Kind::Pause, name)
            .map_or(0, |of| of.as_pause(cx.table_clock()).left_ms)
    }

    /// The refusal for a lock of which nobody has reported.
    fn unused(&self, cx: &LeaseContext<'_>) -> Refusal {
        match cx.now < self.settled_from {
            true => Refusal::NotLeading,
            false => Refusal::Free,
        }
    }
}

/// A member that has restarted learns of a pause together with its lease.
pub(super) fn with_pauses(response: Response, pauses: Vec<Pause>) -> Response {
    if pauses.is_empty() {
        return response;
    }
    Response::WithPauses {
        pauses,
        response: encode(&response),
    }
}

impl Coordinator {
    /// Repeated with each renewal until it is acknowledged, because a library acts on what its own
    /// member knows.
    pub(super) fn notify_holder_of_pause(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let pauses = self.table().pauses_of([name], cx);
        if let [Pause { version, .. }] = pauses[..]
            && let Some(holder) = self.table().holder(name)
            && holder.known_pause != Some(version)
        {
            let (to, name, token) = (holder.by.requester.name.clone(), name.clone(), holder.token);
            self.call_by_any_path(
                Purpose::PauseNotice {
                    name,
                    token,
                    version,
                },
                &to,
                &Request::Pauses(pauses),
                cx,
            );
        }
    }

    pub(super) fn on_pause_delivered(&mut self, name: &Name, token: Token, version: Token) {
        let holder = self.table.as_mut().and_then(|table| table.holder(name));
        if let Some(holder) = holder.filter(|holder| holder.token == token) {
            holder.known_pause = holder.known_pause.max(Some(version));
        }
    }

    /// Records the failure that a holder has had for `for_ms`, unless it should keep its lock.
    pub(super) fn on_failing(
        &mut self,
        (name, token): (Name, Token),
        (failure, for_ms): (Failure, u32),
        cx: &LeaseContext<'_>,
    ) -> Response {
        let paused_ms = self.table().paused_ms(&name, cx);
        let table = self.table();
        if table.holder(&name).is_none_or(|of| of.token != token) {
            return Response::Refused(match table.tenure.accepts_claims(cx.now) {
                true => Refusal::NotLeading,
                false => Refusal::Stale,
            });
        }
        match (
            paused_ms,
            millis(table.backoff(&name, cx)).saturating_sub(for_ms),
        ) {
            (0, 0) => table.fail(&name, token, failure),
            (0, left_ms) => Response::Deferred(Deferral::BackingOff { left_ms }),
            (left_ms, _) => Response::Deferred(Deferral::Paused { left_ms }),
        }
    }
}
