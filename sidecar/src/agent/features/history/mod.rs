//! Answers queries of the history. `exchange` fetches what this agent has not seen,
//! `conditions` decides on the coordinator what is wrong with services, locks and shards,
//! `risks` what would spoil a failover, and `problem_list` fetches both from there.
//! `absentees` records the deaths that cause no event, and `lock_entries` the committed entries.

mod absentees;
mod conditions;
mod exchange;
mod lock_entries;
mod problem_list;
mod risks;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use muster_client::shapes::{History, HistoryGap};
use muster_swim::{MemberInfo, Quorum, State};

use self::absentees::Absentees;
pub(crate) use self::conditions::DismissError;
use self::exchange::{Exchange, Need};
use self::lock_entries::LockEntries;
pub(crate) use self::lock_entries::RunOf;
use crate::agent::handle::Handle;
use crate::agent::recorder::own_report;
use crate::history::{self, Kind, Millis, Operation, Query, format_time};
use crate::settings::Settings;
use crate::shapes::{self, Case, Evidence, MemberReport};

/// How long a stopping agent waits for the disk.
const CLOSE: Duration = Duration::from_millis(500);

/// The most stored cases that are added to the evidence against a member.
const CASES: usize = 16;

/// Shorter gaps are not reported.
const SHORTEST_GAP: u64 = 100;

impl Handle {
    /// Loads the history from `dir`, and starts to record.
    pub(crate) fn start_history(&self, settings: &Settings, dir: Option<&Path>) {
        self.recorder().start(settings.history, dir, &settings.name);
        drop(self.feature::<Exchange>());
        drop(self.feature::<Absentees>());
        drop(self.feature::<LockEntries>());
    }

    /// Call this after a graceful stop. The last voter has nobody to record its leave, so a member
    /// that misses the leave message would take the next instance for the result of a crash.
    pub(crate) fn record_own_leave(&self) {
        let (me, voters) = self.read(|node| (node.me(), node.agreement(self.clock().now()).voters));
        let has_others = self.read(|node| node.members().any(|member| !member.is_self));
        if has_others && voters.iter().eq([&me.name]) {
            let mut record = own_report(Kind::MemberLeft, &me.name);
            (record.instance, record.zone) =
                (Some(me.instance.0), self.describe_as_known(&me).member.zone);
            self.recorder().add(&record);
        }
    }

    /// Records what a user of this host has done, to `member` or else to the whole cluster. Waits
    /// a moment for the coordinator's receipt, because this agent may be stopped next.
    pub(crate) async fn record_operation(
        &self,
        operation: Operation,
        member: Option<&str>,
        user: Option<String>,
    ) {
        let me = self.read(|node| node.identity().name);
        let mut record = own_report(Kind::Operation(operation), &me);
        record.user = user;
        if let Some(member) = member {
            (record.member, record.by) = (member.to_owned(), Some(me.to_string()));
        }
        self.recorder().add(&record);
        self.exchange(Need::Receipt).await;
    }

    pub(crate) async fn stop_history(&self) {
        let me = self.read(|node| node.identity().name);
        self.recorder().expire_leases_at_stop();
        self.review_leases();
        let closed = self.recorder().stop(&me);
        if let Some(closed) = closed {
            smol::future::or(closed, async { _ = smol::Timer::after(CLOSE).await }).await;
        }
    }

    /// Call this in each turn of the loop, before anything is recorded.
    pub(in crate::agent) fn note_turn(&self) {
        let has_quorum = self.has_quorum();
        self.recorder().note_turn(has_quorum);
    }

    fn has_quorum(&self) -> bool {
        self.read(|node| node.quorum(self.clock().now())) == Quorum::Held
    }

    pub(crate) async fn history(&self, query: Query) -> History {
        self.exchange(Need::Records).await;
        let (mut history, lines) = self.describe_history(&query);
        let down: BTreeSet<String> = self.read(|node| {
            let down = node
                .members_not_alive()
                .filter(|member| match member.state {
                    State::Alive => false,
                    State::Dead => node.is_missing(member.name.as_str()),
                    State::Suspect | State::Degraded | State::Unreachable | State::Left => true,
                });
            down.map(|member| member.name.to_string()).collect()
        });
        let now = history::millis_of(SystemTime::now());
        let has_quorum = self.has_quorum();
        let find = move || history::find_incidents(&lines, (&down, has_quorum), &query, now);
        (history.incidents, history.truncated) = self.run_large(find).await;
        history
    }

    fn describe_history(&self, query: &Query) -> (History, Vec<history::Line>) {
        let (mut history, mut recorder) = (History::default(), self.recorder());
        recorder.maintain();
        let mut coverage = recorder.store.coverage();
        for (name, voter) in &self.feature::<Exchange>().voters {
            match &voter.coverage {
                Some(theirs) => coverage = coverage.with(theirs),
                None => history.silent.push(name.to_string()),
            }
        }
        (history.since, history.stored) = (format_time(coverage.since()), recorder.is_stored());
        let gaps = coverage.gaps().iter().filter(|(from, to)| {
            to - from >= SHORTEST_GAP
                && query.from.is_none_or(|first| *to >= first)
                && query.to.is_none_or(|last| *from <= last)
        });
        let gaps = gaps.map(|(from, to)| {
            let mut gap = HistoryGap::default();
            (gap.from, gap.to) = (format_time(*from), format_time(*to));
            gap
        });
        history.gaps = gaps.collect();
        (history, recorder.store.lines())
    }

    fn time_of_death(&self, member: &MemberInfo) -> Option<Millis> {
        (self.recorder().store).time_of_death(member.name.as_str(), member.instance.0)
    }

    /// Converts an entry of the member table. The table dates a death from when this agent learned
    /// of it, which may be its own start.
    pub(crate) fn describe_member(&self, info: &MemberInfo) -> MemberReport {
        if info.state == State::Dead && self.time_of_death(info).is_none() {
            self.look_up_deaths();
        }
        self.describe_as_known(info)
    }

    /// The same without fetching the record of a death that this agent has not seen.
    pub(crate) fn describe_as_known(&self, info: &MemberInfo) -> MemberReport {
        let mut member = shapes::member(info, self.clock());
        let died = (info.state == State::Dead).then(|| self.time_of_death(info));
        if let Some(time) = self.time_of_state(info) {
            member.since = time;
        } else if let Some(died) = died.flatten() {
            member.since = member.since.min(format_time(died));
        }
        let mut report = MemberReport::from(member);
        report.loss = self.read(|node| shapes::loss(info, node));
        report
    }

    /// Completes the evidence against a member with the stored cases, which have their real times.
    pub(crate) fn with_stored_cases(
        &self,
        name: &str,
        known: Option<Evidence>,
    ) -> Option<Evidence> {
        let recorder = self.recorder();
        let records = recorder.store.records_of_member(name);
        let mut cases: Vec<Case> = records
            .filter_map(|of| Some(*of.evidence?))
            .take(CASES)
            .collect();
        let (suspicion, hearing, recent) = known
            .map(|of| (of.suspicion, of.hearing, of.cases))
            .unwrap_or_default();
        // A case that was replayed at startup has the time of that start.
        let admitted = recorder
            .admitted()
            .map(|at| shapes::rfc3339(self.clock().wall(at)));
        cases.extend(
            recent
                .into_iter()
                .filter(|of| admitted.as_ref().is_some_and(|at| of.at >= *at)),
        );
        cases.sort_by_key(|case| std::cmp::Reverse((case.instance, case.view)));
        cases.dedup_by_key(|case| (case.instance, case.view));
        let is_any = suspicion.is_some() || hearing.is_some() || !cases.is_empty();
        is_any.then(|| Evidence {
            name: name.to_owned(),
            suspicion,
            hearing,
            cases,
        })
    }
}
