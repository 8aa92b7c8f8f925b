//! Measures a run: detection times, false positives and traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hashbrown::HashMap;

use super::out_of_service::{OutOfService, ServiceOutcome};
use super::partition::PartitionTracker;
use super::traffic::{bytes_received, bytes_sent, packets_sent, quiet_budget};
use super::{Fate, Outcome, Scenario, Series};
use crate::agreed_state::View;
use crate::base::Time;
use crate::runtime::{DeadCause, Event, EventKind, State, UnreachableCause};
use crate::sim::checks::{self, Gone, Property, Violation};
use crate::sim::{Cluster, Condition, Pid, Traffic};

/// Collects the measurements of a run.
#[derive(Debug)]
pub(super) struct Measure {
    began: Option<Time>,
    ended: Option<Time>,
    others_start: Time,
    members: Vec<MemberStats>,
    by_name: HashMap<String, usize>,
    by_pid: Vec<usize>,
    fates: Vec<PendingFate>,
    /// How often a healthy observer has reported a subject dead, by `(subject, observer)`.
    deaths: BTreeMap<(usize, usize), u32>,
    /// The current suspicions, as `(observer, subject)`.
    suspected: BTreeSet<(usize, usize)>,
    /// The healthy members that were reported as degraded.
    degraded: BTreeSet<usize>,
    apart: PartitionTracker,
    /// Each process's counters at the start of the measured phase, and one second ago.
    before: Vec<Traffic>,
    second: Vec<Traffic>,
    keep_series: bool,
    /// Whether the network only ever delays packets.
    clean: bool,
    /// Whether the scenario has no steps.
    quiet: bool,
    /// Whether deaths are verdicts. Otherwise, an `unreachable` hint counts as a death.
    verdicts: bool,
    /// The number of running members, summed over each whole second of the measured phase.
    up_seconds: u64,
    /// The first false positive reported by a healthy member, as `(observer, subject, time)`.
    first_false_positive: Option<(usize, usize, Time)>,
    out: Outcome,
}

/// The true state of a member, and its statistics.
#[derive(Debug)]
struct MemberStats {
    name: String,
    pid: Pid,
    /// When its process started. It is not expected to report members that failed earlier.
    started: Time,
    faulty: bool,
    healthy_since: Option<Time>,
    down: bool,
    /// Its latest fault, as an index into `fates`, while detections still count for it.
    fate: Option<usize>,
    changed: Option<Time>,
    changes: u32,
    /// How often it was removed, and the view of the latest removal.
    removals: u8,
    removed_in: View,
}

/// A member's fault, and who has detected it so far.
#[derive(Debug)]
struct PendingFate {
    subject: usize,
    fault: &'static str,
    onset: Time,
    first: Option<Time>,
    last: Option<Time>,
    detected_by: BTreeSet<usize>,
    everywhere: bool,
    out_of_service: OutOfService,
}

/// How long a member still counts as faulty after its fault ends. The effects can be delayed: a
/// Lifeguard suspicion lasts up to a minute.
const RECOVERY: Duration = Duration::from_secs(60);

impl Measure {
    /// `clean` is whether the network only ever delays packets.
    pub(super) fn new(seed: u64, keep_series: bool, clean: bool, scenario: &Scenario) -> Measure {
        Measure {
            began: None,
            ended: None,
            others_start: Time::ZERO,
            members: Vec::new(),
            by_name: HashMap::new(),
            by_pid: Vec::new(),
            fates: Vec::new(),
            deaths: BTreeMap::new(),
            suspected: BTreeSet::new(),
            degraded: BTreeSet::new(),
            apart: PartitionTracker::default(),
            before: Vec::new(),
            second: Vec::new(),
            keep_series,
            clean,
            quiet: scenario.steps.is_empty(),
            verdicts: scenario.config.parts.verdicts,
            up_seconds: 0,
            first_false_positive: None,
            out: Outcome::of_seed(seed),
        }
    }

    // Notifications from the run

    pub(super) fn others_start(&mut self, at: Time) {
        self.others_start = at;
    }

    pub(super) fn has_settled(&self) -> bool {
        self.out.settled_after.is_some()
    }

    pub(super) fn settled(&mut self, at: Time) {
        self.out.settled_after = Some(at.since(self.others_start));
    }

    pub(super) fn member(&mut self, name: &str, pid: Pid, at: Time) {
        let number = self.members.len();
        self.by_name.insert(name.to_owned(), number);
        self.members.push(MemberStats {
            name: name.to_owned(),
            pid,
            started: at,
            faulty: false,
            healthy_since: None,
            down: false,
            fate: None,
            changed: None,
            changes: 0,
            removals: 0,
            removed_in: View(0),
        });
        self.runs_as(number, pid);
    }

    pub(super) fn restarted(&mut self, number: usize, pid: Pid, at: Time) {
        self.members[number].pid = pid;
        self.members[number].started = at;
        self.members[number].down = false;
        self.runs_as(number, pid);
    }

    fn runs_as(&mut self, number: usize, pid: Pid) {
        debug_assert_eq!(
            self.by_pid.len(),
            pid.0 as usize,
            "processes start in order"
        );
        self.by_pid.push(number);
        self.before.push(Traffic::default());
        self.second.push(Traffic::default());
    }

    /// Records the start of a fault. If another fault is active, detections keep counting for that
    /// one, unless the new fault kills the member.
    pub(super) fn fault_began(&mut self, number: usize, fault: &'static str, at: Time) {
        let ends = matches!(fault, "crash" | "crash-host");
        let member = &self.members[number];
        if member.down || (member.faulty && !ends) {
            return;
        }
        self.close_fate(number);
        let member = &mut self.members[number];
        member.faulty = true;
        member.down = ends;
        if matches!(fault, "leave" | "restart") {
            return;
        }
        member.fate = Some(self.fates.len());
        self.fates.push(PendingFate {
            subject: number,
            fault,
            onset: at,
            first: None,
            last: None,
            detected_by: BTreeSet::new(),
            everywhere: false,
            out_of_service: OutOfService::default(),
        });
    }

    pub(super) fn recovered(&mut self, number: usize, at: Time) {
        self.members[number].faulty = false;
        self.members[number].healthy_since = Some(at);
    }

    pub(super) fn begin_partition(&mut self, members: &[usize]) {
        self.apart = PartitionTracker::begin(members);
    }

    pub(super) fn end_partition(&mut self, at: Time) {
        self.apart.end(at, RECOVERY);
    }

    // The measured phase

    pub(super) fn begin(&mut self, cluster: &Cluster) {
        self.began = Some(cluster.now());
        for (pid, before) in self.before.iter_mut().enumerate() {
            *before = cluster.traffic(Pid(pid as u32));
        }
        self.second.clone_from(&self.before);
    }

    /// Processes the events emitted since the last call.
    pub(super) fn read(&mut self, cluster: &mut Cluster) {
        let news = cluster.take_news();
        if self.began.is_none() || self.ended.is_some() {
            return;
        }
        for (pid, event) in news {
            self.on_event(self.by_pid[pid.0 as usize], &event, cluster);
        }
        for subject in 0..self.members.len() {
            let Some(fate) = self.members[subject].fate else {
                continue;
            };
            let mut out = std::mem::take(&mut self.fates[fate].out_of_service);
            let uses_it = |observer| self.uses(observer, subject, cluster);
            out.advance(self.members.len(), uses_it, cluster.now());
            self.fates[fate].out_of_service = out;
        }
    }

    /// Whether the observer is healthy, and has the subject in service.
    fn uses(&self, observer: usize, subject: usize, cluster: &Cluster) -> bool {
        let (pid, name) = (self.members[observer].pid, &self.members[subject].name);
        self.is_healthy(observer, cluster.now())
            && is_up(cluster, pid)
            && cluster.node(pid).is_in_service(name)
    }

    fn on_event(&mut self, observer: usize, event: &Event, cluster: &Cluster) {
        let Some(&subject) = self.by_name.get(event.member.name.as_str()) else {
            return;
        };
        if subject == observer {
            return;
        }
        if let Some(fate) = self.members[subject].fate
            && self.uses(observer, subject, cluster)
        {
            self.fates[fate].out_of_service.interrupt(observer);
        }
        if event.member.state == State::Degraded && self.is_healthy(subject, event.time) {
            self.degraded.insert(subject);
        }
        let pair = (observer, subject);
        let former = event.member.instance < cluster.first_life(self.members[subject].pid);
        match &event.kind {
            EventKind::Suspect { .. } => {
                self.suspected.insert(pair);
                let apart = self.apart.is_between(observer, subject, event.time);
                if self.is_healthy(subject, event.time) && !apart {
                    self.out.false_suspicions += 1;
                }
            }
            EventKind::Unreachable { cause } => {
                self.suspected.remove(&pair);
                let lost = match cause {
                    UnreachableCause::Timeout { .. } | UnreachableCause::Told { .. } => true,
                    UnreachableCause::Superseded { .. }
                    | UnreachableCause::Goodbye
                    | UnreachableCause::Verdict => false,
                };
                if self.verdicts {
                    self.on_hint(observer, subject, lost, event.time);
                    return;
                }
                self.change(observer, event.time);
                self.change_of(observer, subject, event.time);
                if lost {
                    let apart = self.apart.is_between(observer, subject, event.time);
                    self.on_death(pair, former, apart, event.time);
                }
            }
            EventKind::Dead { cause } => {
                self.suspected.remove(&pair);
                self.change(observer, event.time);
                self.change_of(observer, subject, event.time);
                self.note_removal(subject, event.member.view);
                let at = event.time;
                let across = match cause {
                    DeadCause::Convicted { evidence } => {
                        let number = |name: &str| self.by_name.get(name).copied();
                        self.apart.explains(evidence, subject, at, number)
                    }
                    DeadCause::Unknown => self.apart.is_any(at),
                    DeadCause::Replaced { .. } => return,
                };
                let apart = across || self.apart.is_between(observer, subject, at);
                self.on_death(pair, former, apart, at);
            }
            EventKind::Up | EventKind::Left => {
                self.change(observer, event.time);
                self.change_of(observer, subject, event.time);
            }
            EventKind::Reachable => {
                // A suspected member never left the membership, so its return is not a change.
                if !self.suspected.remove(&pair) && !self.verdicts {
                    self.change(observer, event.time);
                    self.change_of(observer, subject, event.time);
                }
            }
            EventKind::Degraded { .. }
            | EventKind::Updated
            | EventKind::AppUp { .. }
            | EventKind::AppDown { .. }
            | EventKind::AppHealth { .. }
            | EventKind::CoordinatorChanged
            | EventKind::QuorumLost
            | EventKind::QuorumRegained { .. }
            | EventKind::SelfRemoved { .. }
            | EventKind::SelfReadmitted => {}
        }
    }

    /// Counts an `unreachable` hint if it is false.
    fn on_hint(&mut self, observer: usize, subject: usize, lost: bool, at: Time) {
        let well = self.is_healthy(subject, at) && !self.apart.is_between(observer, subject, at);
        if lost && well && !self.members[subject].down {
            self.out.false_hints += 1;
        }
    }

    fn note_removal(&mut self, subject: usize, view: View) {
        let member = &mut self.members[subject];
        if view > member.removed_in {
            member.removed_in = view;
            member.removals = member.removals.saturating_add(1);
        }
    }

    /// The most removals of any one member.
    pub(super) fn most_removals(&self) -> u8 {
        let each = self.members.iter().map(|member| member.removals);
        each.max().unwrap_or(0)
    }

    fn on_death(&mut self, pair: (usize, usize), former: bool, apart: bool, at: Time) {
        let (observer, subject) = pair;
        let observer_is_healthy = self.is_healthy(observer, at);
        if self.members[subject].down || former {
            // A true positive.
        } else if !self.is_healthy(subject, at) {
            self.out.deaths_of_hurt += 1;
        } else if !apart {
            self.out.false_deaths += 1;
            self.out.false_deaths_at_healthy += u64::from(observer_is_healthy);
            if observer_is_healthy {
                self.first_false_positive
                    .get_or_insert((observer, subject, at));
            }
        }
        let Some(fate) = self.members[subject].fate.filter(|_| observer_is_healthy) else {
            return;
        };
        *self.deaths.entry((subject, observer)).or_default() += 1;
        let fate = &mut self.fates[fate];
        if fate.detected_by.insert(observer) {
            fate.first.get_or_insert(at);
            fate.last = Some(at);
        }
    }

    fn change(&mut self, observer: usize, at: Time) {
        let member = &mut self.members[observer];
        if member.changed != Some(at) {
            member.changed = Some(at);
            member.changes += 1;
        }
    }

    /// Counts flapping: after its second removal, a member should cause no more changes.
    fn change_of(&mut self, observer: usize, subject: usize, at: Time) {
        let deaths = self.deaths.get(&(subject, observer));
        if deaths.is_some_and(|deaths| *deaths >= 2) && self.is_healthy(observer, at) {
            self.out.changes_after_second_death += 1;
        }
    }

    fn is_healthy(&self, number: usize, at: Time) -> bool {
        let member = &self.members[number];
        let recovered = member
            .healthy_since
            .is_none_or(|since| at > since + RECOVERY);
        !member.faulty && recovered
    }

    /// Takes the per-second measurements.
    pub(super) fn second(&mut self, cluster: &Cluster) {
        let mut all = 0;
        for pid in 0..self.by_pid.len() {
            let now = cluster.traffic(Pid(pid as u32));
            let passed = now.since(&self.second[pid]);
            self.second[pid] = now;
            let (sent, received) = (bytes_sent(&passed), bytes_received(&passed));
            let traffic = &mut self.out.traffic;
            traffic.bytes_sent_max = traffic.bytes_sent_max.max(sent);
            traffic.bytes_received_max = traffic.bytes_received_max.max(received);
            all += sent;
        }
        self.out.traffic.each_second.push(all);
        for member in self
            .members
            .iter()
            .filter(|member| is_up(cluster, member.pid))
        {
            self.up_seconds += 1;
            let size = size(cluster, member.pid);
            *self.out.sizes.entry(size).or_default() += 1;
        }
    }

    /// Adds a sample to the series. Returns false if no series is kept.
    pub(super) fn sample(&mut self, cluster: &Cluster, step: Duration) -> bool {
        if !self.keep_series {
            return false;
        }
        let series = self.out.series.get_or_insert_with(|| Series {
            step,
            present: Vec::new(),
        });
        let taken = series
            .present
            .first()
            .map_or(0, |(_, samples)| samples.len());
        for member in &self.members[series.present.len()..] {
            series
                .present
                .push((member.name.clone(), vec![None; taken]));
        }
        for (member, (_, samples)) in self.members.iter().zip(&mut series.present) {
            let present = size(cluster, member.pid) as u32;
            samples.push(is_up(cluster, member.pid).then_some(present));
        }
        true
    }

    pub(super) fn end(&mut self, cluster: &Cluster) {
        let began = *self.began.get_or_insert(cluster.now());
        self.ended = Some(cluster.now());
        for number in 0..self.members.len() {
            self.close_fate(number);
        }
        let measured = cluster.now().since(began);
        self.out.measured = measured;
        let mut all = Traffic::default();
        for (pid, before) in self.before.iter().enumerate() {
            all.add(&cluster.traffic(Pid(pid as u32)).since(before));
        }
        self.out.messages = all.datagrams_sent + all.stream_messages_sent;
        let seconds = measured.as_secs_f64();
        let up = if self.up_seconds == 0 {
            self.members.len() as f64 * seconds
        } else {
            self.up_seconds as f64 * seconds / seconds.floor()
        };
        let each = up.max(1e-9);
        let traffic = &mut self.out.traffic;
        traffic.packets_sent = packets_sent(&all) as f64 / each;
        traffic.bytes_sent = bytes_sent(&all) as f64 / each;
        traffic.bytes_received = bytes_received(&all) as f64 / each;
        let up = self
            .members
            .iter()
            .filter(|member| is_up(cluster, member.pid));
        let scores: Vec<u8> = up
            .clone()
            .map(|member| cluster.node(member.pid).health())
            .collect();
        let sum: u32 = scores.iter().map(|score| u32::from(*score)).sum();
        let worst = scores.iter().max().copied().unwrap_or(0);
        self.out.health = (f64::from(sum) / (scores.len() as f64).max(1.0), worst);
        let mut sizes: Vec<usize> = up.clone().map(|member| size(cluster, member.pid)).collect();
        sizes.sort_unstable();
        let nth = |at: usize| sizes.get(at).copied().unwrap_or(0);
        let last = sizes.len().saturating_sub(1);
        self.out.sizes_at_end = [nth(0), nth(sizes.len() / 2), nth(last)];
        let mut changes: Vec<u32> = up.map(|member| member.changes).collect();
        changes.sort_unstable();
        let median = changes.get(changes.len() / 2).copied().unwrap_or(0);
        self.out.changes = (median, changes.last().copied().unwrap_or(0));
        self.check(cluster);
    }

    /// Checks the whole-run properties that apply to this measured phase.
    fn check(&mut self, cluster: &Cluster) {
        let began = self.began.unwrap_or_default();
        let never_faulty = |member: &&MemberStats| !member.faulty && member.healthy_since.is_none();
        let well: Vec<Pid> = self
            .members
            .iter()
            .filter(never_faulty)
            .map(|m| m.pid)
            .collect();
        let one_at_most = self.members.len() <= well.len() + 1;
        if let Some((observer, subject, at)) = self
            .first_false_positive
            .filter(|_| self.clean && one_at_most)
        {
            let count = self.out.false_deaths_at_healthy;
            let subject = &self.members[subject].name;
            self.out.violations.push(Violation {
                property: Property::Accuracy,
                at,
                process: self.members[observer].name.clone(),
                text: format!(
                    "reported the healthy member {subject} as dead; false positives in total: \
                     {count}"
                ),
            });
        }
        // The cluster was idle if there were no steps, and it had converged before the phase.
        let calm = self.quiet && well.len() == self.by_pid.len() && self.before_all_knew_all(began);
        if self.clean && calm {
            let before: Vec<(Pid, Traffic)> = well
                .iter()
                .map(|pid| (*pid, self.before[pid.0 as usize]))
                .collect();
            let budget = quiet_budget(cluster.node(well[0]).settings(), well.len());
            let found = checks::constant_cost(cluster, &before, began, &budget);
            self.out.violations.extend(found);
        }
    }

    fn before_all_knew_all(&self, began: Time) -> bool {
        let settled = self
            .out
            .settled_after
            .map(|after| self.others_start + after);
        settled.is_some_and(|settled| settled <= began)
    }

    /// Stops counting detections of a member's latest fault, and records whether every healthy
    /// member detected it.
    fn close_fate(&mut self, number: usize) {
        let Some(fate) = self.members[number].fate.take() else {
            return;
        };
        let at = self.fates[fate].last.unwrap_or_default();
        let mut others = 0..self.members.len();
        let onset = self.fates[fate].onset;
        let everywhere = others.all(|other| {
            let watched = &self.members[other];
            let was_there = other != number && !watched.down && watched.started <= onset;
            !was_there
                || !self.is_healthy(other, at)
                || self.fates[fate].detected_by.contains(&other)
        });
        self.fates[fate].everywhere = everywhere;
    }

    /// Ends the recovery phase, because all members agree or the time is up.
    pub(super) fn end_recovery(&mut self, agreed: bool, cluster: &Cluster) {
        let since = self.ended.unwrap_or_default();
        let took = cluster.now().since(since);
        self.out.without_quorum = self.verdicts && !cluster.has_quorum();
        if agreed {
            self.out.agreed_after = Some(took);
            return;
        }
        let up = cluster.up();
        let gone: Vec<Gone> = self
            .fates
            .iter()
            .filter(|fate| self.members[fate.subject].down)
            .map(|fate| Gone {
                pid: self.members[fate.subject].pid,
                since: fate.onset,
            })
            .collect();
        let mut found = checks::healing(cluster, since, took);
        if self.verdicts {
            found.extend(checks::one_view(cluster, since, took));
        }
        found.extend(checks::refutation(cluster, &up, &up, since, took));
        found.extend(checks::completeness(cluster, &up, &gone, took));
        self.out.violations.extend(found);
    }

    pub(super) fn service(&self) -> ServiceOutcome {
        let time = |fate: &PendingFate| Some(fate.out_of_service.since?.since(fate.onset));
        let times: Option<Vec<Duration>> = self.fates.iter().map(time).collect();
        ServiceOutcome {
            out_after: times.into_iter().flatten().max(),
            falsely_degraded: self.degraded.len(),
        }
    }

    pub(super) fn finish(mut self, cluster: &Cluster) -> Outcome {
        if self.ended.is_none() {
            self.end(cluster);
        }
        let mut worst: BTreeMap<usize, u32> = BTreeMap::new();
        for ((subject, _), count) in &self.deaths {
            let worst = worst.entry(*subject).or_default();
            *worst = (*worst).max(*count);
        }
        let began = self.began.unwrap_or_default();
        self.out.trace_hash = cluster.trace_hash();
        self.out.violations.extend_from_slice(cluster.violations());
        self.out.fates = self
            .fates
            .into_iter()
            .map(|fate| Fate {
                name: self.members[fate.subject].name.clone(),
                fault: fate.fault,
                onset: fate.onset.since(began),
                first: fate.first.map(|first| first.since(fate.onset)),
                everywhere: fate
                    .last
                    .filter(|_| fate.everywhere)
                    .map(|last| last.since(fate.onset)),
                deaths: worst.get(&fate.subject).copied().unwrap_or(0),
            })
            .collect();
        self.out
    }
}

/// The cluster size that a process sees: in its view, or in its member table if it has no view.
fn size(cluster: &Cluster, pid: Pid) -> usize {
    let node = cluster.node(pid);
    match node.mark() {
        Some(_) => node.standings().count(),
        None => node.present(),
    }
}

fn is_up(cluster: &Cluster, pid: Pid) -> bool {
    match cluster.condition(pid) {
        Condition::Running | Condition::Paused => true,
        Condition::Crashed | Condition::Stopped(..) => false,
    }
}
