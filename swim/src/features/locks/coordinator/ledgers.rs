//! Lets only a lock's holder read and replace the record of its ledger (design: Ledgers of locks).

use super::table::Table;
use crate::base::limits;
use crate::features::leases::LeaseContext;
use crate::features::locks::ledger_record::{NAMED, RecordAnswer, RecordRequest};
use crate::features::locks::message::Refusal;
use crate::members::Name;

impl Table {
    /// The answer must wait for the commit of all records.
    pub(super) fn on_ledger_request(
        &mut self,
        name: &Name,
        request: RecordRequest,
        cx: &LeaseContext<'_>,
    ) -> Result<RecordAnswer, Refusal> {
        let current = self.entries.ledgers().get(name).cloned();
        if let RecordRequest::Read(Some(token)) | RecordRequest::Swap { token, .. } = request {
            let holder = self.holder(name).map(|of| of.token);
            if holder.is_none() && self.tenure.accepts_claims(cx.now) {
                return Err(Refusal::NotLeading);
            }
            // A new coordinator believes the claim of a former holder whose clock has stood still.
            if holder != Some(token) || current.as_ref().is_some_and(|of| of.token > token) {
                return Ok(RecordAnswer::NotHolder);
            }
        }
        match request {
            RecordRequest::Swap { old, new, .. } if old == current && new != current => {
                if current.is_none() && self.entries.ledgers().len() >= limits::LOCK_LEDGERS {
                    return Ok(RecordAnswer::Full(self.oldest_ledgers()));
                }
                self.entries.set_ledger(name, new.clone());
                Ok(RecordAnswer::Is(new))
            }
            RecordRequest::Swap { .. } | RecordRequest::Read(_) => Ok(RecordAnswer::Is(current)),
        }
    }

    fn oldest_ledgers(&self) -> Vec<Name> {
        let mut all = Vec::from_iter(self.entries.ledgers());
        all.sort_by_key(|(_, record)| record.token);
        all.into_iter().take(NAMED).map(|of| of.0.clone()).collect()
    }
}
