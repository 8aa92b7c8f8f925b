//! Answers queries of the history, and fetches from the voters what this agent has not seen.
//!
//! A request is a [`Request`] in JSON. A response is a line with a [`Header`] in JSON, and then the
//! lines of the records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

use muster_client::shapes::{History, HistoryGap};
use muster_swim::{MemberInfo, Name, Node, OfferId, RecordsMessage, State, ViewPosition, limits};
use serde::{Deserialize, Serialize};
use smol::Task;
use smol::channel::{Sender, bounded};

use crate::agent::blocking;
use crate::agent::command::CommandError;
use crate::agent::handle::{Feature, Handle};
use crate::history::{self, Coverage, Millis, Query, Record, format_time};
use crate::settings::Settings;
use crate::shapes::{self, Case, Evidence, Member};

/// How long a query waits for the voters.
const FETCH: Duration = Duration::from_secs(1);

/// How long a stopping agent waits for the disk.
const CLOSE: Duration = Duration::from_millis(500);

/// How long after a query its response has usually been sent.
const CLEANUP: Duration = Duration::from_secs(1);

/// The room for records in a response. The rest is for its header.
const ROOM: usize = limits::CALL_BYTES - 4096;

/// The most stored cases that are added to the evidence against a member.
const CASES: usize = 16;

/// Shorter gaps are not reported.
const SHORTEST_GAP: u64 = 100;

/// A position in an agent's records: its run, and the number of a record in that run.
type Position = (u64, u64);

#[derive(Serialize, Deserialize)]
struct Request {
    name: String,
    after: Position,
    coverage: Coverage,
}

#[derive(Serialize, Deserialize)]
struct Header {
    until: Position,
    has_more: bool,
    coverage: Coverage,
}

#[derive(Default)]
struct Fetcher {
    voters: BTreeMap<Name, Voter>,
    /// The queries that wait for responses. Dropping a sender wakes its query.
    waiting: Vec<Sender<()>>,
    /// The view in which `is_voter` was checked.
    mark: Option<ViewPosition>,
    is_voter: bool,
    /// The voters of that view.
    last_voters: Vec<Name>,
    /// Releases the memory of the last query.
    cleanup: Option<Task<()>>,
}

#[derive(Default)]
struct Voter {
    fetched: Position,
    is_asked: bool,
    /// Set if its last response was complete.
    coverage: Option<Coverage>,
}

impl Feature for Fetcher {
    fn deliver(&mut self, handle: &Handle) {
        while let Some(message) = handle.change(Node::poll_records) {
            match message {
                RecordsMessage::Request(from, body) => respond(handle, from, &body),
                RecordsMessage::Response(from, body) => self.on_response(handle, from, body),
            }
        }
        handle.recorder().repair_file();
        let mark = handle.read(Node::mark);
        if mark != self.mark {
            self.mark = mark;
            let is_voter = handle.read(|node| node.me().voter);
            if std::mem::replace(&mut self.is_voter, is_voter) != is_voter {
                self.keep_history(is_voter, handle);
            }
            self.last_voters = voters(handle);
        }
    }
}

impl Fetcher {
    /// The voters record the moves of locks and shards for everybody. A new one fetches the past
    /// immediately, because the others may be replaced next. It also asks the voters that it
    /// replaces, since a sole voter has the only copy.
    fn keep_history(&mut self, is_voter: bool, handle: &Handle) {
        // The node must be drained after each call, so each has its own job.
        for record in [Handle::record_locks, Handle::record_shards] {
            drop(handle.on_drop(move |handle, now| record(handle, is_voter, now)));
        }
        if is_voter {
            self.fetch(handle);
            for name in std::mem::take(&mut self.last_voters) {
                self.ask(name, handle);
            }
        }
    }

    fn fetch(&mut self, handle: &Handle) {
        let voters = voters(handle);
        (self.voters).retain(|name, voter| voter.is_asked || voters.contains(name));
        for name in voters {
            self.ask(name, handle);
        }
    }

    /// Requests another member's new records, if it is alive.
    fn ask(&mut self, name: Name, handle: &Handle) {
        let member = handle.read(|node| node.member(name.as_str()));
        if member.as_ref().is_some_and(|member| member.is_self) {
            return;
        }
        let voter = self.voters.entry(name.clone()).or_default();
        let is_alive = member.is_some_and(|member| member.state == State::Alive);
        if is_alive && !std::mem::replace(&mut voter.is_asked, true) {
            request(handle, name, voter.fetched);
        }
    }

    fn on_response(&mut self, handle: &Handle, from: Name, body: Option<Vec<u8>>) {
        let text = body.and_then(|body| String::from_utf8(body).ok());
        let mut lines = text.as_deref().unwrap_or_default().lines();
        let header = lines.next().map(serde_json::from_str::<Header>);
        if let Some(voter) = self.voters.get_mut(&from) {
            (voter.is_asked, voter.coverage) = (false, None);
            if let Some(Ok(header)) = header {
                handle.recorder().import(&lines.collect::<Vec<_>>());
                (voter.fetched, voter.is_asked) = (header.until, header.has_more);
                voter.coverage = (!header.has_more).then_some(header.coverage);
            }
            if voter.is_asked {
                request(handle, from, voter.fetched);
            }
        }
        if !self.is_fetching() {
            self.waiting.clear();
        }
    }

    fn is_fetching(&self) -> bool {
        self.voters.values().any(|voter| voter.is_asked)
    }
}

fn voters(handle: &Handle) -> Vec<Name> {
    handle.read(|node| node.agreement(handle.clock().now()).voters)
}

fn to_json(message: &impl Serialize) -> String {
    serde_json::to_string(message).expect("the messages have only text as keys")
}

fn request(handle: &Handle, to: Name, after: Position) {
    let coverage = handle.recorder().store.coverage();
    let name = handle.read(|node| node.identity().name.to_string());
    let body = to_json(&Request {
        name,
        after,
        coverage,
    })
    .into_bytes();
    handle.change_soon(move |node, now| node.request_records(&to, body, now));
}

fn respond(handle: &Handle, to: OfferId, request: &[u8]) {
    let (recorder, run) = (handle.recorder(), handle.log().borrow().cursor().origin);
    let body = serde_json::from_slice(request).map(
        |Request {
             name,
             after,
             coverage,
         }| {
            let after = if after.0 == run { after.1 } else { 0 };
            let (lines, until, has_more) = recorder.store.export((&name, &coverage), after, ROOM);
            let header = to_json(&Header {
                until: (run, until),
                has_more,
                coverage: recorder.store.coverage(),
            });
            [vec![&*header], lines].concat().join("\n").into_bytes()
        },
    );
    let body = body.unwrap_or_default();
    handle.change_soon(move |node, now| node.send_records(to, body, now));
}

impl Handle {
    /// Loads the history from `dir`, and starts to record.
    pub(crate) fn start_history(&self, settings: &Settings, dir: Option<&Path>) {
        self.recorder().start(settings.history, dir, &settings.name);
        drop(self.feature::<Fetcher>());
    }

    pub(crate) async fn stop_history(&self) {
        let me = self.read(|node| node.identity().name);
        let closed = self.recorder().stop(&me);
        if let Some(closed) = closed {
            smol::future::or(closed, async { _ = smol::Timer::after(CLOSE).await }).await;
        }
    }

    /// Waits a moment for what the voters know and this agent does not.
    async fn fetch_history(&self) {
        let (waiting, fetched) = bounded::<()>(1);
        let start = move |handle: &Handle, _| {
            handle.check_running()?;
            let mut fetcher = handle.feature::<Fetcher>();
            fetcher.fetch(handle);
            if fetcher.is_fetching() {
                fetcher.waiting.push(waiting);
            }
            Ok(())
        };
        let fetch = async {
            self.run_in_loop(start).await?;
            fetched.recv().await.map_err(|_| CommandError::Stopping)
        };
        let late = async { _ = smol::Timer::after(FETCH).await };
        smol::future::or(async { drop(fetch.await) }, late).await;
    }

    pub(crate) async fn history(&self, query: Query) -> History {
        self.fetch_history().await;
        // One at a time, because each needs a thread and a multiple of the history's size.
        let _turn = self.history_turn().lock().await;
        let (mut history, lines) = self.describe_history(&query);
        let down: BTreeSet<String> = self.read(|node| {
            let down = node.members().filter(|member| match member.state {
                State::Alive => false,
                State::Dead => node.is_missing(member.name.as_str()),
                State::Suspect | State::Degraded | State::Unreachable | State::Left => true,
            });
            down.map(|member| member.name.to_string()).collect()
        });
        let now = history::millis_of(SystemTime::now());
        let find = move || history::find_incidents(&lines, &down, &query, now);
        (history.incidents, history.truncated) = blocking::run(find).await;
        self.feature::<Fetcher>().cleanup = self.spawn(async {
            smol::Timer::after(CLEANUP).await;
            blocking::run(muster_peer::release_free_memory).await;
        });
        history
    }

    fn describe_history(&self, query: &Query) -> (History, Vec<history::Line>) {
        let (mut history, mut recorder) = (History::default(), self.recorder());
        recorder.maintain();
        let mut coverage = recorder.store.coverage();
        for (name, voter) in &self.feature::<Fetcher>().voters {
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

    /// Fetches the record of a death that this agent has not seen, unless it has that.
    pub(in crate::agent) fn look_up_death(&self, member: &MemberInfo) {
        if member.state == State::Dead && self.time_of_death(member).is_none() {
            drop(self.on_drop(|handle, _| handle.feature::<Fetcher>().fetch(handle)));
        }
    }

    fn time_of_death(&self, member: &MemberInfo) -> Option<Millis> {
        (self.recorder().store).time_of_death(member.name.as_str(), member.instance.0)
    }

    /// Converts an entry of the member table. The table dates a death from when this agent learned
    /// of it, which may be its own start.
    pub(crate) fn describe_member(&self, info: &MemberInfo) -> Member {
        let mut member = shapes::member(info, self.clock());
        let died = (info.state == State::Dead).then(|| self.time_of_death(info));
        if let Some(died) = died.flatten() {
            member.since = member.since.min(format_time(died));
        }
        member
    }

    /// Completes the evidence against a member with the stored cases, which have their real times.
    pub(crate) fn with_stored_cases(
        &self,
        name: &str,
        known: Option<Evidence>,
    ) -> Option<Evidence> {
        let (recorder, field) = (self.recorder(), format!("\"member\":{}", to_json(&name)));
        let lines = recorder.store.lines();
        let lines = lines.iter().rev().filter(|of| of.contains(&field));
        let records = lines.filter_map(|line| serde_json::from_str::<Record>(line).ok());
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
