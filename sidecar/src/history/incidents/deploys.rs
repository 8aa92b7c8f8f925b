//! Distinguishes the failed checks of an ordinary start or stop from those of a fault.

use std::collections::BTreeMap;

use super::Timed;
use crate::history::record::{START, is_failing, is_failure_of_work};
use crate::history::{Cause, Health, Kind, Millis};

/// A wrapper drains its app when that is asked to stop. Any other may close its port this long
/// before it ends.
const STOP: Millis = 2000;

/// Sets `is_failure` and `is_excused` of each record.
pub(super) fn mark_failures(records: &mut [Timed], now: Millis) {
    let mut attachments: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (at, record) in records.iter_mut().enumerate() {
        record.is_failure = is_failure_of_work(record);
        if let Some(number) = record.attachment {
            let key = (record.member.clone(), record.instance, number);
            attachments.entry(key).or_default().push(at);
        }
    }
    for own in attachments.into_values() {
        let is_unready = |at: &&usize| records[**at].health == Some(Health::Failing);
        let (first, last) = (&records[own[0]], &records[own[own.len() - 1]]);
        let has_start = first.kind == Kind::AppUp || first.cause == Some(Cause::Starting);
        let starting: Vec<usize> = own
            .iter()
            .take_while(is_unready)
            .copied()
            .filter(|_| has_start)
            .collect();
        let started = own.get(starting.len()).map_or(now, |at| records[*at].at);
        let is_late = started > first.at + START;
        let is_stop = last.kind == Kind::AppDown && !last.is_failure;
        let stopping = own.iter().rev().skip(1).take_while(is_unready).copied();
        let stopping: Vec<usize> = stopping
            .filter(|at| is_stop && last.at <= records[*at].at + STOP)
            .collect();
        let verdicts = starting.into_iter().map(|at| (at, is_late));
        for (at, is_failure) in verdicts.chain(stopping.into_iter().map(|at| (at, false))) {
            if records[at].kind == Kind::AppHealth && is_failing(&records[at]) {
                (records[at].is_failure, records[at].is_excused) = (is_failure, !is_failure);
            }
        }
    }
}
