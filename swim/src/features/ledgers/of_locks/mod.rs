//! Ledgers that belong to a lock (design: Ledgers of locks).
//!
//! Each holder of the lock writes an ordinary ledger of its own, and a record in the agreed table
//! says which of those counts. They are kept in a separate [`Ledgers`], which takers never search.

mod closing;
mod garbage;
mod operation;
mod stored;
mod types;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::message::{Refusal, Request, Response, decode, encode};
use super::writer::check_size;
use super::{LedgerAnswer, LedgerError, LedgerId, LedgerTicket, Ledgers};
use crate::agreed_state::Lineage;
use crate::agreement::Ticket;
use crate::base::{CallOutcome, Time, Timers, Token, limits};
use crate::features::feature::{Feature, FeatureContext};
use crate::features::locks::LedgerRecord;
use crate::members::{Attachment, Name};
use crate::runtime::{Change, Deadline, Sender, Topic};
use crate::wire::stats::Stats;
use garbage::Collector;
use operation::{Opened, Operation, Progress};
use stored::Restored;

pub use stored::StoredLedgersError;
#[cfg(test)]
pub(super) use stored::stored_sample;
pub use types::LockLedgerRequest;

type Answer = Result<Vec<u8>, LedgerError>;

/// How much later than this one the other agents of a restart may be back.
const RESTART_SPREAD: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct LockLedgers {
    store: Ledgers,
    restored: Restored,
    opened: Opened,
    /// The operations of each lock, of which only the first runs.
    queues: BTreeMap<Name, VecDeque<Operation>>,
    timers: Timers<Name>,
    collector: Collector,
    answers: VecDeque<(Operation, Answer)>,
}

impl Feature for LockLedgers {
    fn topic(&self) -> Topic {
        Topic("muster.lock-ledgers")
    }

    fn handle_request(
        &mut self,
        from: &Sender,
        body: &[u8],
        cx: &mut FeatureContext<'_>,
    ) -> Option<Vec<u8>> {
        if !self.restored.is_empty()
            && let Some(Request::Close { id }) = decode(body)
            && !self.restored.adopt(&id, &mut self.store, cx)
        {
            return Some(encode(&Response::Refused(Refusal::None)));
        }
        let response = self.store.handle_request(from, body, cx);
        self.follow_store(cx);
        response
    }

    fn handle_response(
        &mut self,
        ticket: Ticket,
        outcome: &CallOutcome,
        cx: &mut FeatureContext<'_>,
    ) {
        if let Some(operation) = self.running(|of| of.awaits(ticket)) {
            operation.on_response(ticket, outcome, cx.now);
            let lock = operation.lock.clone();
            self.advance(&lock, cx);
        } else if self.collector.awaits(ticket) {
            self.collector
                .on_response(outcome, &mut self.store, &mut self.restored, cx);
        } else {
            let confirmed = self.store.confirmed;
            self.store.handle_response(ticket, outcome, cx);
            if confirmed != self.store.confirmed {
                self.advance_all(cx);
            }
        }
        self.follow_store(cx);
    }

    fn handle_change(&mut self, change: &Change, cx: &mut FeatureContext<'_>) {
        if *change == Change::NewInstance {
            self.store.handle_new_instance(cx);
            self.store.resumed.clear();
        } else if !matches!(change, Change::AppGone(_)) {
            self.store.handle_change(change, cx);
        }
        self.follow_store(cx);
    }

    fn next_timer(&self) -> Option<Deadline> {
        let all = [
            self.store.next_timer(),
            Deadline::of(&self.timers, |_| "ledgers"),
            self.collector.next_timer(),
        ];
        all.into_iter().flatten().min_by_key(|of| of.at)
    }

    fn handle_timeout(&mut self, cx: &mut FeatureContext<'_>) {
        self.store.handle_timeout(cx);
        if let Some(lock) = self.timers.take_due(cx.now) {
            self.advance(&lock, cx);
        }
        self.collector
            .handle_timeout(&self.store, &self.restored, cx);
        self.follow_store(cx);
    }

    fn drain_time(&self, now: Time) -> Duration {
        self.store.drain_time(now)
    }
}

impl LockLedgers {
    pub(crate) fn new(now: Time) -> LockLedgers {
        LockLedgers {
            store: Ledgers {
                is_of_locks: true,
                awaits_restarts_until: now + RESTART_SPREAD,
                ..Ledgers::default()
            },
            restored: Restored::default(),
            opened: Opened::new(),
            queues: BTreeMap::new(),
            timers: Timers::default(),
            collector: Collector::default(),
            answers: VecDeque::new(),
        }
    }

    pub(crate) fn restore(&mut self, bytes: &[u8], now: Time) -> Result<(), StoredLedgersError> {
        self.restored = Restored::decode(bytes)?;
        self.collector.check_restored_soon(now);
        Ok(())
    }

    pub(crate) fn to_store(&self, lineage: Option<Lineage>) -> Option<Vec<u8>> {
        self.restored.encode_with(&self.store, lineage)
    }

    /// Queues the request of a local program. `holds` is whether that has a lease for the token.
    pub(crate) fn begin(
        &mut self,
        (lock, token, holds): (Name, Token, bool),
        request: LockLedgerRequest,
        cx: &mut FeatureContext<'_>,
    ) -> Result<LedgerTicket, LedgerError> {
        if let LockLedgerRequest::Write { body, copies } = &request {
            check_size(body, *copies)?;
        }
        self.store.check_running(cx)?;
        if !holds {
            return Err(LedgerError::NotHolder);
        }
        if self.queues.values().map(VecDeque::len).sum::<usize>() >= limits::LEDGER_WRITES {
            return Err(LedgerError::Busy);
        }
        let ticket = LedgerTicket(self.store.next());
        self.queues
            .entry(lock.clone())
            .or_default()
            .push_back(Operation::new(
                ticket,
                (lock.clone(), token),
                request,
                cx.now,
            ));
        self.advance(&lock, cx);
        self.follow_store(cx);
        Ok(public_ticket(ticket))
    }

    /// The lock and the token of the next answer.
    pub(crate) fn next_answered(&self) -> Option<(&Name, Token)> {
        self.answers.front().map(|(of, _)| (&of.lock, of.token))
    }

    /// `holds` is whether that token still has its lease. Otherwise this member may have been cut
    /// off with all copies, and a successor may have started the ledger again.
    pub(crate) fn poll_answer(
        &mut self,
        holds: bool,
        stats: &mut Stats,
    ) -> Option<(LedgerTicket, Result<LedgerAnswer, LedgerError>)> {
        let (operation, answer) = self.answers.pop_front()?;
        let answer = if holds {
            answer
        } else {
            Err(operation.lock_ended())
        };
        match (&answer, &operation.request) {
            (Err(_), _) => stats.ledgers_refused += 1,
            (Ok(_), LockLedgerRequest::Read) => stats.ledgers_read += 1,
            (Ok(_), LockLedgerRequest::Write { .. }) => stats.ledgers_written += 1,
            (Ok(_), LockLedgerRequest::Delete) => {}
        }
        Some((
            public_ticket(operation.ticket),
            answer.map(LedgerAnswer::OfLock),
        ))
    }

    /// The number of ledgers that this member has written or holds.
    #[cfg(feature = "sim")]
    pub(crate) fn stored(&self) -> usize {
        self.store.own.len() + self.store.held.len() + self.restored.ids().count()
    }

    fn running(&mut self, is_it: impl Fn(&Operation) -> bool) -> Option<&mut Operation> {
        self.queues
            .values_mut()
            .filter_map(VecDeque::front_mut)
            .find(|of| is_it(of))
    }

    /// Continues the operations whose writes have ended.
    fn follow_store(&mut self, cx: &mut FeatureContext<'_>) {
        while let Some((ticket, result)) = self.store.answers.pop_front() {
            if let Some(operation) = self.running(|of| of.ticket == ticket) {
                operation.on_stored(result.map(drop));
                let lock = operation.lock.clone();
                self.advance(&lock, cx);
            }
        }
        if self.opened.len() > self.store.own.len() {
            self.opened
                .retain(|lock, (record, _)| self.store.own.contains_key(&id_of(lock, record)));
        }
        self.collector.schedule(&self.store, cx.now);
    }

    fn advance_all(&mut self, cx: &mut FeatureContext<'_>) {
        for lock in Vec::from_iter(self.queues.keys().cloned()) {
            self.advance(&lock, cx);
        }
    }

    fn advance(&mut self, lock: &Name, cx: &mut FeatureContext<'_>) {
        while let Some(queue) = self.queues.get_mut(lock)
            && let Some(operation) = queue.front_mut()
        {
            match operation.advance(&mut self.store, &mut self.opened, cx) {
                Progress::Continue => {}
                Progress::Wait(until) => return self.timers.set(lock.clone(), until),
                Progress::Done(answer) => self
                    .answers
                    .extend(queue.pop_front().map(|of| (of, answer))),
            }
        }
        self.queues.remove(lock);
        self.timers.cancel(lock);
    }
}

/// The ledger that a record identifies. As for an app, the attachment distinguishes successive
/// writers within one instance.
fn id_of(lock: &Name, record: &LedgerRecord) -> LedgerId {
    LedgerId {
        member: record.member.clone(),
        instance: record.instance,
        attachment: Attachment(record.number),
        name: lock.clone(),
    }
}

/// Tickets are also versions, which each store numbers by itself. The top bit keeps those of the
/// two stores apart.
fn public_ticket(ticket: LedgerTicket) -> LedgerTicket {
    LedgerTicket(ticket.0 | (1 << 63))
}
