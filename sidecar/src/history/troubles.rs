//! What the stored records say has gone wrong and has not ended, without reading them again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::fixed_hash::hash;
use super::kinds::Topic;
use super::record::{self, is_condition, is_failure_of_work, is_serving, subject_of_condition};
use super::{Action, Cause, Kind, Millis, Record, Run};

/// Failures count as repeats of each other if they are at most this far apart.
pub(crate) const REPEAT: Millis = 120_000;

/// So many repeated failures are a crash loop.
pub(crate) const CRASH_LOOP: u64 = 3;

/// The most entries of each table.
const MOST: usize = 16_384;

/// A retirement matters only until its member's leases have expired.
const RETIREMENTS: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Troubles {
    /// The open conditions, by ID.
    conditions: BTreeMap<u64, Record>,
    /// A condition's end can arrive before its start.
    resolved: BTreeSet<u64>,
    /// When the conditions of each lock or group were last dismissed.
    dismissed: BTreeMap<String, Millis>,
    /// For each service or group that was ever dismissed: the time of the last news, and if it
    /// still is.
    dormant: BTreeMap<Dormant, (Millis, bool)>,
    /// The instance of each member that has left permanently, by the hash of its name.
    retirements: VecDeque<(u64, u64)>,
    /// The token of each lock's last holder that has failed or lost it.
    failed_holders: BTreeMap<u64, u64>,
    /// By the lock, the group, or the app and its member.
    streaks: BTreeMap<u64, Streak>,
    /// The runs that the last holder of a lock has blocked, by the lock and the job's member.
    blocked_runs: BTreeMap<u64, Streak>,
    /// The members, apps and locks whose last news was bad.
    subjects: BTreeSet<u64>,
}

/// What stays dismissed until it is in use again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dormant {
    Service(String),
    Group(String),
}

impl Dormant {
    fn of(record: &Record) -> Option<Dormant> {
        let service = record.service.clone().map(Dormant::Service);
        service.or_else(|| record.group.clone().map(Dormant::Group))
    }
}

/// Repeated failures.
#[derive(Debug)]
pub(crate) struct Streak {
    pub(crate) count: u64,
    pub(crate) first_at: Millis,
    pub(crate) last_at: Millis,
    pub(crate) last: Record,
}

impl Troubles {
    /// Returns whether the record begins, continues or ends a trouble, or is kept as if it did.
    pub(super) fn note(&mut self, record: &Record, time: Millis) -> bool {
        let id = record.id.unwrap_or_default();
        if is_condition(record) {
            if !self.resolved.contains(&id) && self.conditions.len() < MOST {
                self.conditions.insert(id, record.clone());
            }
            return true;
        }
        if record.kind == Kind::Resolved {
            self.conditions.remove(&id);
            insert_within(&mut self.resolved, id);
            self.note_resolution(record, time);
            return true;
        }
        if record::is_blocked_run(record) {
            self.count_blocked_run(record, time);
        }
        if record::is_action_or_run(record) {
            // A drain can move thousands of locks.
            let is_drain = record.kind == Kind::Action(Action::Moved) && record.user.is_none();
            let is_ordinary = matches!(record.kind, Kind::Run(Run::Started | Run::Exited));
            return !(is_drain || is_ordinary || record::is_passed_over(record));
        }
        let subject = subject(record);
        if let Some(instance) = record
            .instance
            .filter(|_| record.kind == Kind::MemberRetired)
        {
            self.retirements.truncate(RETIREMENTS - 1);
            self.retirements.push_front((subject, instance));
        }
        if let Some(token) = record.token
            && record.lock.is_some()
            && is_failure_of_work(record)
        {
            make_room(&mut self.failed_holders, |token| *token);
            let last = self.failed_holders.entry(subject).or_default();
            *last = token.max(*last);
        }
        if is_failure_of_work(record)
            && !matches!(
                record.kind,
                Kind::AppHealth | Kind::LockLost | Kind::ShardLost
            )
        {
            self.count(subject, record, time);
        }
        let is_goodbye = record.cause == Some(Cause::Goodbye);
        let is_bad = is_failure_of_work(record)
            || matches!(
                record.kind,
                Kind::MemberSuspect | Kind::MemberDegraded | Kind::MemberDead
            )
            || record.kind == Kind::MemberUnreachable && !is_goodbye;
        let is_good = is_serving(record)
            || matches!(
                record.kind,
                Kind::MemberUp
                    | Kind::MemberReachable
                    | Kind::MemberLeft
                    | Kind::LockHeld
                    | Kind::ShardOwned
            );
        if is_bad {
            insert_within(&mut self.subjects, subject);
        }
        let is_of_absent = record.kind.topic() == Topic::Shard
            && self.subjects.contains(&subject_of_member(&record.member));
        match is_good {
            true => self.subjects.remove(&subject),
            false => self.subjects.contains(&subject) || is_of_absent,
        }
    }

    fn note_resolution(&mut self, record: &Record, time: Millis) {
        let is_dismissal = record.cause == Some(Cause::Dismissed);
        let name = subject_of_condition(record);
        if record.service.is_none() && is_dismissal {
            make_room(&mut self.dismissed, |time| *time);
            let last = self.dismissed.entry(name.to_owned()).or_default();
            *last = time.max(*last);
        }
        let Some(subject) = Dormant::of(record) else {
            return;
        };
        if let Some(known) = self.dormant.get_mut(&subject) {
            *known = (time, is_dismissal).max(*known);
        } else if is_dismissal {
            make_room(&mut self.dormant, |(time, is_still)| (*is_still, *time));
            self.dormant.insert(subject, (time, true));
        }
    }

    fn count(&mut self, subject: u64, record: &Record, time: Millis) {
        make_room(&mut self.streaks, |streak| streak.last_at);
        let new = Streak {
            count: 1,
            first_at: time,
            last_at: time,
            last: record.clone(),
        };
        match self.streaks.get_mut(&subject) {
            // Its holder and the coordinator both report the failure of a lock.
            Some(known)
                if time < known.last_at
                    || record.token.is_some() && record.token <= known.last.token => {}
            Some(known) if time <= known.last_at + REPEAT => {
                *known = Streak {
                    count: known.count + 1,
                    first_at: known.first_at,
                    ..new
                };
            }
            Some(known) => *known = new,
            None => drop(self.streaks.insert(subject, new)),
        }
    }

    fn count_blocked_run(&mut self, record: &Record, time: Millis) {
        make_room(&mut self.blocked_runs, |streak| streak.last_at);
        let mut new = Streak {
            count: record.repeats.unwrap_or_default().saturating_add(1),
            first_at: time,
            last_at: time,
            last: record.clone(),
        };
        let key = hash((&record.lock, &record.member));
        match self.blocked_runs.get(&key) {
            Some(known) if known.last.token > record.token => return,
            Some(known) if known.last.token == record.token => {
                new.count = new.count.saturating_add(known.count);
                new.first_at = known.first_at.min(time);
            }
            Some(_) | None => {}
        }
        self.blocked_runs.insert(key, new);
    }

    /// For each lock whose holder has blocked several runs: those of the host with the most.
    pub(crate) fn blocked_jobs(&self) -> impl Iterator<Item = &Streak> {
        let mut repeated =
            Vec::from_iter(self.blocked_runs.values().filter(|streak| streak.count > 1));
        repeated.sort_by_key(|streak| (streak.last.token, streak.count));
        let by_lock = repeated
            .into_iter()
            .map(|streak| (&streak.last.lock, streak));
        BTreeMap::from_iter(by_lock).into_values()
    }

    pub(crate) fn conditions(&self) -> impl Iterator<Item = &Record> {
        self.conditions.values()
    }

    pub(super) fn is_resolved(&self, id: u64) -> bool {
        self.resolved.contains(&id)
    }

    pub(super) fn is_open(&self, id: u64) -> bool {
        self.conditions.contains_key(&id)
    }

    /// Whether a condition that is known since `began` was dismissed. A new coordinator does not
    /// know since when a service is down or a group has no worker, so those stay dismissed until
    /// they are in use again.
    pub(crate) fn is_dismissed(&self, condition: &Record, began: Millis) -> bool {
        if condition.service.is_some() || condition.cause == Some(Cause::NoWorker) {
            let known = Dormant::of(condition).and_then(|of| self.dormant.get(&of));
            return known.is_some_and(|(_, is_still)| *is_still);
        }
        let last = self.dismissed.get(subject_of_condition(condition));
        last.is_some_and(|at| *at >= began)
    }

    pub(crate) fn dormant(&self) -> impl Iterator<Item = &Dormant> {
        let all = self.dormant.iter();
        all.filter_map(|(subject, (_, is_still))| is_still.then_some(subject))
    }

    /// The last instance of this member that has left permanently.
    pub(crate) fn retirement(&self, member: &str) -> Option<u64> {
        let subject = subject_of_member(member);
        let own = self.retirements.iter().filter(|(of, _)| *of == subject);
        own.map(|(_, instance)| *instance).max()
    }

    /// Whether an app has failed, and has not served since.
    pub(crate) fn has_app_failed(&self, member: &str, app: &str) -> bool {
        self.subjects.contains(&hash(("app", app, member)))
    }

    /// The crash loops that had a failure since this time.
    pub(crate) fn loops(&self, since: Millis) -> impl Iterator<Item = &Streak> {
        let streaks = self.streaks.values();
        streaks.filter(move |streak| streak.count >= CRASH_LOOP && streak.last_at >= since)
    }

    /// Whether this holder is the last one of its lock that has failed, or has lost it.
    pub(crate) fn has_holder_failed(&self, lock: &str, token: u64) -> bool {
        self.failed_holders.get(&hash(("lock", lock))) == Some(&token)
    }
}

fn subject(record: &Record) -> u64 {
    match (&record.lock, &record.group, &record.app) {
        (Some(lock), ..) => hash(("lock", lock)),
        (_, Some(group), _) => hash(("group", group)),
        (.., Some(app)) => hash(("app", app, &record.member)),
        _ => subject_of_member(&record.member),
    }
}

fn subject_of_member(name: &str) -> u64 {
    hash(("member", name))
}

/// Drops the lower half of a full table, so that old entries never keep a new one out.
fn make_room<K: Ord, V, R: Ord>(table: &mut BTreeMap<K, V>, rank: impl Fn(&V) -> R) {
    if table.len() >= MOST {
        let mut entries = Vec::from_iter(std::mem::take(table));
        entries.sort_by_key(|(_, value)| rank(value));
        table.extend(entries.split_off(MOST / 2));
    }
}

fn insert_within(set: &mut BTreeSet<u64>, value: u64) {
    if set.len() >= MOST {
        set.pop_first();
    }
    set.insert(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_loop_is_found_among_any_number_of_single_failures() {
        let line = r#"{"time":"1970-01-01T00:00:00.000Z","type":"app-down","member":"n1"}"#;
        let (mut troubles, record) = (Troubles::default(), serde_json::from_str(line).unwrap());
        let subjects = (1..=MOST as u64).chain([0; 3]);
        for (subject, time) in subjects.zip(0..) {
            troubles.count(subject, &record, time);
        }
        assert_eq!(troubles.loops(0).count(), 1);
        assert!(troubles.streaks.len() <= MOST);
    }
}
