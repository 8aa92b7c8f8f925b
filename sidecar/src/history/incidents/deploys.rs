//! Distinguishes the failed checks of an ordinary start or stop from those of a fault.

use std::collections::BTreeMap;

use super::Timed;
use crate::history::Millis;
use crate::history::record::is_failure_of_work;

/// How long an app may take to pass its first check.
const START: Millis = 120_000;

/// How long before its graceful end an app may stop answering.
const STOP: Millis = 30_000;

/// Sets `is_failure` of each record.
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
        let is_failing = |at: &usize| {
            records[*at].health.as_deref() == Some("failing") && records[*at].kind == "app-health"
        };
        let (first, last) = (&records[own[0]], &records[own[own.len() - 1]]);
        let starting = own[1..].iter().take_while(|at| is_failing(at)).count();
        let started = own.get(starting + 1).map_or(now, |at| records[*at].at);
        let is_ordinary_start = first.kind == "app-up"
            && first.health.as_deref() == Some("failing")
            && started <= first.at + START;
        let mut excused = own[1..][..if is_ordinary_start { starting } else { 0 }].to_vec();
        if last.kind == "app-down" && !last.is_failure {
            let failing = own.iter().rev().skip(1).take_while(|at| is_failing(at));
            excused.extend(failing.filter(|at| last.at <= records[**at].at + STOP));
        }
        for at in excused {
            records[at].is_failure = false;
        }
    }
}
