//! Safety properties of the agreed views, checked across all processes at every step.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use hashbrown::HashMap;

use super::epochs::EpochCheck;
use super::voter_logs::Logs;
use super::{Findings, Property, Violation};
use crate::agreed_state::{Epoch, Lineage, View};
use crate::base::Time;
use crate::members::{Instance, Name};
use crate::node::{Answer, Node, Ticket, ViewPosition};
use crate::runtime::{Event, EventKind};
use crate::sim::process::Pid;

/// Everything that any process has ever shown to be committed.
#[derive(Debug, Default)]
pub(in crate::sim) struct AgreementCheck {
    /// The hash of all cuts up to a view.
    chains: BTreeMap<(Lineage, View), u64>,
    /// The coordinator of each epoch.
    coordinators: BTreeMap<(Lineage, Epoch), (Name, Instance)>,
    /// The latest view and epoch of each lineage.
    last: BTreeMap<Lineage, (View, Epoch)>,
    /// The last mark seen at each process.
    shown: BTreeMap<Pid, ViewPosition>,
    /// The first and last view seen in each epoch of a history.
    terms: BTreeMap<(Lineage, Epoch), (View, View)>,
    /// The view that removed each instance.
    removed_in: BTreeMap<(Lineage, Name, Instance), View>,
    /// When a voter last had a route to each other voter.
    routes: HashMap<(Pid, Name), Time>,
    /// The latest views that had been seen when each consistent read began.
    asked: BTreeMap<(Pid, Ticket), BTreeMap<Lineage, View>>,
    /// The processes that were acting as coordinator when they were last checked.
    deciding: BTreeSet<Pid>,
    /// When a reload last lowered the `lease` of a process, and from which value.
    pub(in crate::sim) lowered_leases: BTreeMap<Pid, (Time, std::time::Duration)>,
    logs: Logs,
    epochs: EpochCheck,
}

impl AgreementCheck {
    /// The disk of this member has been restored from a snapshot.
    pub(in crate::sim) fn on_restore(&mut self, name: &Name) {
        self.logs.forget_sole(name);
    }

    /// The same while no member runs.
    pub(in crate::sim) fn on_restore_of_all(&mut self) {
        *self = Self {
            logs: Logs::after_restore(),
            ..Self::default()
        };
    }

    /// Checks a process after a step. `decides` returns whether another process is acting as
    /// coordinator now.
    pub(in crate::sim) fn on_step(
        &mut self,
        pid: Pid,
        node: &Node,
        (now, read): (Time, Time),
        decides: impl Fn(Pid) -> bool,
        open: impl Fn(SocketAddr) -> bool,
        found: &mut Findings,
    ) {
        let mut report = |property, text| {
            found.push(Violation {
                property,
                at: now,
                process: node.identity().name.to_string(),
                text,
            });
        };
        self.epochs.on_step(pid, node, read);
        if let Some(mark) = node.mark() {
            let me = node.identity();
            if self.shown.get(&pid) != Some(&mark) {
                self.epochs.on_mark(pid, mark.lineage, mark.epoch, read);
            }
            if let Some(before) = self.shown.get(&pid).filter(|of| of.lineage != mark.lineage) {
                self.logs.leave(pid, before.lineage);
            }
            let log = node.replica().voter().voter_log();
            let lost = log.and_then(|log| self.logs.see((&me.name, pid), mark.lineage, log));
            if let Some(text) = lost {
                report(Property::NothingForgotten, text);
            }
            self.compare(pid, mark, &mut report);
        }
        self.note_routes(pid, node, now, open);
        if !node.decides(read) {
            self.deciding.remove(&pid);
            return;
        }
        self.check_coordinator(pid, node, now, &mut report);
        for other in self.deciding.clone() {
            let lineage = |pid| self.shown.get(pid).map(|mark| mark.lineage);
            if other == pid || lineage(&other) != lineage(&pid) {
                continue;
            }
            if decides(other) {
                let text = format!("acts as coordinator at the same time as {other:?}");
                report(Property::OneDecider, text);
            } else {
                self.deciding.remove(&other);
            }
        }
        self.deciding.insert(pid);
    }

    /// Records which other voters this voter can reach now. Doing so at its own steps is enough,
    /// because it only requests a lease during one of them.
    fn note_routes(&mut self, pid: Pid, node: &Node, now: Time, open: impl Fn(SocketAddr) -> bool) {
        let Some(electorate) = node.replica().electorate() else {
            return;
        };
        let me = &node.identity().name;
        let votes = electorate.voters.iter().any(|voter| voter.name == *me);
        if !votes || electorate.voters.len() == 1 {
            return;
        }
        for voter in electorate.voters.iter().filter(|voter| voter.name != *me) {
            let addr = node.record_of(voter.name.as_str()).map(|known| known.addr);
            if addr.is_some_and(&open) {
                self.routes.insert((pid, voter.name.clone()), now);
            }
        }
    }

    fn check_coordinator(
        &self,
        pid: Pid,
        node: &Node,
        now: Time,
        report: &mut impl FnMut(Property, String),
    ) {
        let Some(mark) = self.shown.get(&pid) else {
            return;
        };
        if let Some(text) = self.epochs.on_deciding(mark.lineage, mark.epoch) {
            report(Property::EpochsNeverRepeat, text);
        }
        let last = self.last.get(&mark.lineage).map(|(view, _)| *view);
        if last > Some(mark.view) {
            let text = format!(
                "acts as coordinator in view {}, but others have seen {last:?}",
                mark.view
            );
            report(Property::NothingForgotten, text);
        }
        let Some(electorate) = node.replica().electorate() else {
            return;
        };
        // Allow for a clock that runs 1% slow.
        let earlier = self
            .lowered_leases
            .get(&pid)
            .filter(|(at, lease)| now.since(*at) <= *lease * 2);
        let lease = node
            .settings()
            .lease
            .max(earlier.map(|of| of.1).unwrap_or_default())
            * 102
            / 100;
        let me = &node.identity().name;
        let near = electorate.voters.iter().filter(|voter| {
            let route = self.routes.get(&(pid, voter.name.clone()));
            voter.name == *me || route.is_some_and(|at| now.since(*at) <= lease)
        });
        if near.count() <= electorate.voters.len() / 2 {
            let text =
                format!("acts as coordinator without a route to a majority of {electorate:?}");
            report(Property::NoBusyMinority, text);
        }
    }

    /// Checks an event that the member `at` emitted while in `lineage`.
    pub(in crate::sim) fn on_event(
        &mut self,
        lineage: Lineage,
        event: &Event,
        now: Time,
        at: &Name,
        found: &mut Findings,
    ) {
        let member = &event.member;
        let key = || (lineage, member.name.clone(), member.instance);
        match event.kind {
            EventKind::Dead { .. } | EventKind::Left => {
                self.removed_in.entry(key()).or_insert(member.view);
            }
            EventKind::Up => {
                let removed_in = self.removed_in.get(&key());
                if removed_in.is_some_and(|view| *view <= member.view) {
                    found.push(Violation {
                        property: Property::VerdictsAreFinal,
                        at: now,
                        process: at.to_string(),
                        text: format!("reported an instance as up after its removal in {removed_in:?}: {event:?}"),
                    });
                }
            }
            EventKind::CoordinatorChanged => {
                let named = (member.name.clone(), member.instance);
                let known = self.coordinators.entry((lineage, event.epoch));
                let known = known.or_insert_with(|| named.clone());
                if *known != named {
                    found.push(Violation {
                        property: Property::OneDecider,
                        at: now,
                        process: at.to_string(),
                        text: format!(
                            "reported a second coordinator for the epoch of {known:?}: {event:?}"
                        ),
                    });
                }
            }
            EventKind::Reachable
            | EventKind::Suspect { .. }
            | EventKind::Unreachable { .. }
            | EventKind::Degraded { .. }
            | EventKind::Updated
            | EventKind::AppUp { .. }
            | EventKind::AppDown { .. }
            | EventKind::AppHealth { .. }
            | EventKind::QuorumLost
            | EventKind::QuorumRegained { .. }
            | EventKind::SelfRemoved { .. }
            | EventKind::SelfReadmitted => {}
        }
    }

    /// Records the start of a consistent read.
    pub(in crate::sim) fn on_asked(&mut self, pid: Pid, ticket: Ticket) {
        let last = self
            .last
            .iter()
            .map(|(lineage, (view, _))| (*lineage, *view));
        self.asked
            .entry((pid, ticket))
            .or_insert_with(|| last.collect());
    }

    /// Checks the result of a consistent read.
    pub(in crate::sim) fn on_answer(
        &mut self,
        pid: Pid,
        ticket: Ticket,
        answer: &Answer,
        node: &Node,
        now: Time,
        found: &mut Findings,
    ) {
        let Some(shown) = self.asked.remove(&(pid, ticket)) else {
            return;
        };
        let (Answer::Current(view), Some(mark)) = (answer, node.mark()) else {
            return;
        };
        let least = shown.get(&mark.lineage).copied().unwrap_or_default();
        if *view < least || mark.view < *view {
            found.push(Violation {
                property: Property::ReadsNeverGoBack,
                at: now,
                process: node.identity().name.to_string(),
                text: format!(
                    "a consistent read returned {view:?} at {mark:?}, but {least:?} had been seen \
                     before"
                ),
            });
        }
    }

    fn compare(&mut self, pid: Pid, mark: ViewPosition, report: &mut impl FnMut(Property, String)) {
        if self.shown.get(&pid) == Some(&mark) {
            return;
        }
        let before = self.shown.insert(pid, mark.clone());
        let ViewPosition {
            lineage,
            view,
            epoch,
            chain,
            ref coordinator,
        } = mark;
        if let Some(before) = before.filter(|before| before.lineage == lineage)
            && (before.view > view || before.epoch > epoch)
        {
            let text = format!("went back from {before:?} to {mark:?}");
            report(Property::AgreedOrder, text);
        }
        let known = *self.chains.entry((lineage, view)).or_insert(chain);
        if known != chain {
            let text = format!("has {mark:?}, but others had the hash {known:016x} for that view");
            report(Property::AgreedOrder, text);
        }
        if let Some(holder) = coordinator {
            let known = self.coordinators.entry((lineage, epoch));
            let known = known.or_insert_with(|| holder.clone());
            if known != holder {
                let text = format!("epoch {epoch} has two coordinators: {holder:?} and {known:?}");
                report(Property::OneDecider, text);
            }
        }
        let term = self.terms.entry((lineage, epoch)).or_insert((view, view));
        *term = (term.0.min(view), term.1.max(view));
        let (first, last) = *term;
        let mut before = self.terms.range(..(lineage, epoch)).rev();
        let mut after = self.terms.range((lineage, epoch.next())..);
        let overlaps = before
            .next()
            .is_some_and(|((of, _), (_, end))| *of == lineage && *end >= first)
            || after
                .next()
                .is_some_and(|((of, _), (start, _))| *of == lineage && *start <= last);
        if overlaps {
            let text = format!(
                "epoch {epoch} covers views {first} to {last}, which overlaps another epoch"
            );
            report(Property::EpochsNeverRepeat, text);
        }
        let last = self.last.entry(lineage).or_default();
        *last = (last.0.max(view), last.1.max(epoch));
    }

    /// The highest view that any process has shown, in any lineage.
    pub(in crate::sim) fn last_view(&self) -> View {
        let views = self.last.values().map(|(view, _)| *view);
        views.max().unwrap_or_default()
    }

    /// Forgets a process that has exited.
    pub(in crate::sim) fn on_end(&mut self, pid: Pid) {
        self.deciding.remove(&pid);
        self.shown.remove(&pid);
        self.epochs.on_end(pid);
        self.routes.retain(|(of, _), _| *of != pid);
        self.asked.retain(|(of, _), _| *of != pid);
    }
}
