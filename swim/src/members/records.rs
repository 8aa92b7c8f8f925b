//! Allocation of the records in a member table.

use std::sync::Arc;
#[cfg(feature = "sim")]
use std::sync::{Mutex, PoisonError};

#[cfg(feature = "sim")]
use hashbrown::HashMap;

#[cfg(feature = "sim")]
use super::Name;
use super::{Record, RecordRef};

/// Creates owned records from received ones. The nodes of a simulation can share this, so that
/// identical records are stored only once. Records take up most of a table's memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Records {
    #[cfg(feature = "sim")]
    shared: Option<Arc<Mutex<Last>>>,
}

/// The latest record created for each member.
#[cfg(feature = "sim")]
type Last = HashMap<Name, Arc<Record>>;

impl Records {
    /// Creates a cache that all its clones share.
    #[cfg(feature = "sim")]
    pub(crate) fn shared() -> Records {
        Records {
            shared: Some(Arc::default()),
        }
    }

    /// Returns an owned record that equals the received one.
    pub(crate) fn of(&self, told: &RecordRef<'_>) -> Arc<Record> {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            // No code that holds the lock can panic in the middle of an update.
            let mut last = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(record) = last.get(told.name.as_str())
                && told.matches(record)
            {
                return Arc::clone(record);
            }
            let record = Arc::new(told.to_record());
            last.insert(record.name.clone(), Arc::clone(&record));
            return record;
        }
        Arc::new(told.to_record())
    }
}
