//! Properties of a single process, checked at every step.

use std::net::SocketAddr;
use std::time::Duration;

use hashbrown::HashMap;

use super::apps::ReportedApps;
use super::{Findings, Property, Violation};
use crate::agreed_state::Verdict;
use crate::base::Time;
use crate::members::{Incarnation, Instance, Name, Tags};
use crate::node::{Lifecycle, Node};
use crate::runtime::{Event, EventKind, MemberInfo, RemovedCause, State};

/// Observes one node, and checks that its events are enough to reconstruct its member table.
#[derive(Debug)]
pub(in crate::sim) struct Watch {
    me: Name,
    instance: Instance,
    seen: HashMap<Name, Seen>,
    apps: ReportedApps,
    /// The last instance of each member that was reported as up in the current history.
    ups: HashMap<Name, Instance>,
    family: Option<u64>,
    /// The node's own instances that it reported as removed by a verdict since the last step.
    removed: Vec<Instance>,
    /// Whether the node has reported that it is the coordinator since it last became one.
    reported_coordinator: bool,
    /// The time of the last wakeup, and the number of wakeups at that time.
    wakes: (Time, u32),
    steps: usize,
    /// Whether `forget_after` is short. If so, forgotten members are checked at every step.
    forgetful: bool,
}

/// A member's state, reconstructed from events.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    instance: Instance,
    incarnation: Incarnation,
    state: State,
    verdict: Option<Verdict>,
    addr: SocketAddr,
    tags: Tags,
}

/// More wakeups than this at the same time, without any input, count as a busy loop.
const WAKES_AT_ONCE: u32 = 64;

impl Watch {
    pub(in crate::sim) fn new(node: &Node) -> Watch {
        let identity = node.identity();
        Watch {
            me: identity.name.clone(),
            instance: identity.instance,
            seen: HashMap::new(),
            apps: ReportedApps::default(),
            ups: HashMap::new(),
            family: None,
            removed: Vec::new(),
            reported_coordinator: false,
            wakes: (Time::ZERO, 0),
            steps: 0,
            forgetful: node.settings().forget_after < Duration::from_secs(3600),
        }
    }

    /// Checks a node after a wakeup at `now`, which is `read` on its own clock. Returns false if it
    /// is in a busy loop, in which case time must pass before the next wakeup.
    pub(in crate::sim) fn on_wake(
        &mut self,
        node: &Node,
        now: Time,
        read: Time,
        found: &mut Findings,
    ) -> bool {
        let (at, count) = self.wakes;
        let count = if at == now { count + 1 } else { 1 };
        self.wakes = (now, count);
        let deadline = node.poll_timeout();
        if let Some(deadline) = deadline.filter(|deadline| deadline.at < read) {
            let text = format!("requested a wakeup in the past: {deadline:?} at {read:?}");
            self.report(Property::NothingInThePast, now, text, found);
        }
        if count > WAKES_AT_ONCE {
            let text = format!("was woken {count} times without time passing: {deadline:?}");
            self.report(Property::NoBusyLoop, now, text, found);
        }
        count <= WAKES_AT_ONCE
    }

    /// Resets the wakeup count, because an input justifies another wakeup.
    pub(in crate::sim) fn on_input(&mut self) {
        self.wakes.1 = 0;
    }

    /// Called before each step. `read` is the time on the node's own clock.
    pub(in crate::sim) fn before_step(&mut self, node: &Node, read: Time) {
        self.reported_coordinator &= node.decides(read);
    }

    /// Records which history the node is in.
    pub(in crate::sim) fn on_history(&mut self, family: Option<u64>) {
        if self.family != family {
            self.family = family;
            self.ups.clear();
        }
    }

    /// Checks an event that the node emitted at `now`, which is `read` on its own clock.
    pub(in crate::sim) fn on_event(
        &mut self,
        event: &Event,
        now: Time,
        read: Time,
        found: &mut Findings,
    ) {
        if event.time != read {
            let text =
                format!("emitted an event at {read:?} that carries a different time: {event:?}");
            self.report(Property::NothingInThePast, now, text, found);
        }
        if let Some(wrong) = self.apps.on_event(event) {
            let text = format!("{wrong}: {event:?}");
            self.report(Property::NoNewsTwice, now, text, found);
        }
        let member = &event.member;
        self.reported_coordinator |= event.kind == EventKind::CoordinatorChanged && member.is_self;
        let (expected, of_itself) = expected_of(event);
        if event.kind == EventKind::Up {
            let before = self.ups.insert(member.name.clone(), member.instance);
            if before == Some(member.instance) {
                self.report(Property::NoNewsTwice, now, format!("{event:?}"), found);
            }
        }
        if of_itself != (member.name == self.me) || of_itself != member.is_self {
            let text = format!("confused itself with another member: {event:?}");
            return self.report(Property::NoSelfReport, now, text, found);
        }
        if of_itself {
            if let EventKind::SelfRemoved {
                cause: RemovedCause::Verdict { .. },
            } = event.kind
            {
                self.removed.push(member.instance);
            }
            return;
        }
        let fits = expected.is_empty() || expected.contains(&member.state);
        if !fits {
            let text = format!("emitted an event that contradicts the member's state: {event:?}");
            self.report(Property::EventsTellTheTable, now, text, found);
        }
        let of_old_instance = self
            .seen
            .get(&member.name)
            .is_some_and(|seen| seen.instance > member.instance);
        if of_old_instance && matches!(event.kind, EventKind::Dead { .. } | EventKind::Left) {
            // The verdict on an old instance may follow the first event about the new one.
            return;
        }
        self.compare_with_before(event, !expected.is_empty(), now, found);
        self.seen.insert(member.name.clone(), Seen::of(member));
    }

    /// Compares an event with the earlier events about the same member.
    fn compare_with_before(
        &self,
        event: &Event,
        implies_state: bool,
        now: Time,
        found: &mut Findings,
    ) {
        let member = &event.member;
        let Some(before) = self.seen.get(&member.name) else {
            if !implies_state {
                let text =
                    format!("reported an update of a member that it had never reported: {event:?}");
                self.report(Property::EventsTellTheTable, now, text, found);
            }
            return;
        };
        if (before.instance, before.incarnation) > (member.instance, member.incarnation) {
            let text = format!("had already reported {before:?}: {event:?}");
            self.report(Property::InstanceNeverGoesBack, now, text, found);
        }
        // A member that returns with changes causes several events with the same state.
        let changed_too = matches!(
            event.kind,
            EventKind::Updated
                | EventKind::CoordinatorChanged
                | EventKind::Up
                | EventKind::AppUp { .. }
                | EventKind::AppDown { .. }
                | EventKind::AppHealth { .. }
        );
        if *before == Seen::of(member) && !changed_too {
            self.report(Property::NoNewsTwice, now, format!("{event:?}"), found);
        }
    }

    /// The node's instance at the last step.
    pub(in crate::sim) fn instance(&self) -> Instance {
        self.instance
    }

    /// Checks a node after a step. The whole table is compared only once in as many steps as there
    /// are members, which keeps the amortized cost constant. Returns whether it was compared.
    pub(in crate::sim) fn on_step(
        &mut self,
        node: &Node,
        now: Time,
        read: Time,
        found: &mut Findings,
    ) -> bool {
        if node.decides(read) && !self.reported_coordinator {
            let text = "acts as coordinator, but has not reported that".to_owned();
            self.report(Property::EventsTellTheTable, now, text, found);
        }
        self.reported_coordinator = node.decides(read);
        let instance = node.identity().instance;
        if instance < self.instance {
            let text = format!("became {instance:?} after {:?}", self.instance);
            self.report(Property::InstanceNeverGoesBack, now, text, found);
        }
        self.check_own_removal(node, instance, now, found);
        self.instance = instance;
        if self.forgetful && node.remembered() <= self.seen.len() {
            self.forget(node, now, found);
        }
        if found.every_step() {
            node.check_invariants();
        }
        self.steps += 1;
        let is_due = self.steps > self.seen.len();
        if is_due {
            self.steps = 0;
            self.compare(node, now, found);
        }
        is_due
    }

    /// Checks that the node reports its own removal exactly when it learns of it.
    fn check_own_removal(
        &mut self,
        node: &Node,
        present: Instance,
        now: Time,
        found: &mut Findings,
    ) {
        let me = self.me.clone();
        let was_removed = |instance| {
            let verdict = node.replica().verdict_on(me.as_str(), instance);
            verdict.is_some_and(|(verdict, _)| verdict != Verdict::Up)
        };
        let is_member = match node.lifecycle() {
            Lifecycle::Joining | Lifecycle::Member => true,
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => false,
        };
        let reported = std::mem::take(&mut self.removed);
        if is_member && was_removed(present) {
            let text = format!(
                "continues as {present:?}, although it knows that this instance was removed"
            );
            self.report(Property::SelfRemoved, now, text, found);
        }
        if let Some(wrong) = reported.iter().find(|instance| !was_removed(**instance)) {
            let text = format!("reported the removal of {wrong:?}, which was not removed");
            self.report(Property::SelfRemoved, now, text, found);
        }
        let up = self.ups.get(&me) == Some(&self.instance);
        let silent = present > self.instance && up && !reported.contains(&self.instance);
        if is_member && silent && was_removed(self.instance) {
            let text = format!(
                "was removed as {:?}, but did not report that",
                self.instance
            );
            self.report(Property::SelfRemoved, now, text, found);
        }
    }

    /// Compares the whole member table with the state reconstructed from events.
    pub(in crate::sim) fn compare(&mut self, node: &Node, now: Time, found: &mut Findings) {
        if found.fail_fast() && !found.every_step() {
            node.check_invariants();
        }
        let mut remembered = 0;
        for member in node.members() {
            if !self.apps.matches(node, &member) {
                let text =
                    format!("has different apps in its table than its events reported: {member:?}");
                self.report(Property::EventsTellTheTable, now, text, found);
            }
            if member.is_self {
                continue;
            }
            remembered += 1;
            let reported = self.seen.get_mut(&member.name);
            if let Some(reported) = reported.filter(|reported| reported.matches(&member)) {
                reported.incarnation = member.incarnation;
                continue;
            }
            let reported = self.seen.get(&member.name);
            let text = format!("has {member:?} in its table, but its events reported {reported:?}");
            self.report(Property::EventsTellTheTable, now, text, found);
            self.seen.insert(member.name.clone(), Seen::of(&member));
        }
        if remembered < self.seen.len() {
            self.forget(node, now, found);
        }
    }

    /// Drops the members that the node has forgotten. Only a member that is gone may be forgotten
    /// without an event.
    fn forget(&mut self, node: &Node, now: Time, found: &mut Findings) {
        let mut lost = Vec::new();
        self.seen.retain(|name, seen| {
            let remembered = node.member(name.as_str()).is_some();
            let gone = matches!(seen.state, State::Unreachable | State::Left | State::Dead);
            if !remembered && !gone {
                lost.push(format!("forgot {name}, last reported as {seen:?}"));
            }
            remembered
        });
        self.apps.forget(node);
        // Make the order independent of the hash map's.
        lost.sort();
        for text in lost {
            self.report(Property::EventsTellTheTable, now, text, found);
        }
    }

    fn report(&self, property: Property, at: Time, text: String, found: &mut Findings) {
        let process = self.me.to_string();
        found.push(Violation {
            property,
            at,
            process,
            text,
        });
    }
}

/// Returns the states that a member may be in right after this event (empty means any), and whether
/// the event must be about the emitting node.
fn expected_of(event: &Event) -> (&'static [State], bool) {
    match &event.kind {
        EventKind::Reachable => (&[State::Alive, State::Degraded], false),
        EventKind::Suspect { .. } => (&[State::Suspect], false),
        EventKind::Unreachable { .. } => (&[State::Unreachable, State::Left], false),
        EventKind::Degraded { .. } => (&[State::Degraded], false),
        EventKind::Dead { .. } => (&[State::Dead], false),
        EventKind::Left => (&[State::Left], false),
        EventKind::Updated
        | EventKind::Up
        | EventKind::CoordinatorChanged
        | EventKind::AppUp { .. }
        | EventKind::AppDown { .. }
        | EventKind::AppHealth { .. } => (&[], event.member.is_self),
        EventKind::QuorumLost
        | EventKind::QuorumRegained { .. }
        | EventKind::SelfRemoved { .. }
        | EventKind::SelfReadmitted => (&[], true),
    }
}

impl Seen {
    fn of(member: &MemberInfo) -> Seen {
        Seen {
            instance: member.instance,
            incarnation: member.incarnation,
            state: member.state,
            verdict: member.verdict,
            addr: member.addr,
            tags: member.tags.clone(),
        }
    }

    /// Whether this matches the table's record. The record's incarnation may be higher, because a
    /// refutation raises it without an event.
    fn matches(&self, held: &MemberInfo) -> bool {
        self.instance == held.instance
            && self.incarnation <= held.incarnation
            && (self.state, self.verdict, self.addr, &self.tags)
                == (held.state, held.verdict, held.addr, &held.tags)
    }
}
