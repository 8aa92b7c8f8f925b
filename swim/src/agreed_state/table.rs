//! The changes of the agreed table, which share the voters' log with the cuts (design: The agreed
//! table). Only the feature that owns a kind of row interprets its values.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Cut, Epoch};
use crate::base::bounded::at_most;
use crate::base::limits;
use crate::members::Name;

/// Identifies one state of the table. The default is that of a table that was never written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Revision {
    pub(crate) epoch: Epoch,
    pub(crate) number: u64,
}

/// The kind and the name of a row.
pub(crate) type RowKey = (u8, Name);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) key: RowKey,
    /// An empty value deletes the row.
    #[serde(deserialize_with = "at_most::<ROW_BYTES, _, _>")]
    pub(crate) value: Vec<u8>,
}

/// The longest value of a row, including its optional fields.
const ROW_BYTES: usize = 2 * limits::FIELDS_BYTES;

/// The size at which a batch of rows is complete.
const BATCH_BYTES: usize = 16 * 1024;

impl Row {
    /// Takes as many rows as one message carries.
    pub(crate) fn batch(mut rows: impl Iterator<Item = Row>) -> Vec<Row> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(row) = rows.next()
        {
            bytes += row.bytes();
            batch.push(row);
        }
        batch
    }

    /// An upper bound on its encoded size.
    pub(crate) fn bytes(&self) -> usize {
        self.key.1.as_str().len() + self.value.len() + 5
    }
}

/// Rows that are committed together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableChange {
    /// The only revision to which it applies.
    pub(crate) after: Revision,
    pub(crate) revision: Revision,
    /// The table's clock when it was proposed.
    pub(crate) clock: Duration,
    pub(crate) rows: Vec<Row>,
}

/// One entry of the voters' log. A cut is encoded as it is anywhere else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogEntry {
    Cut(Cut),
    Table(TableChange),
}

impl From<Cut> for LogEntry {
    fn from(cut: Cut) -> LogEntry {
        LogEntry::Cut(cut)
    }
}
