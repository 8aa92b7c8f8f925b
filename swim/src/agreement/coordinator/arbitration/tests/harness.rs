//! A test harness: one arbitration in a simulated cluster. Each member's [`Condition`] determines
//! the results of probes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::agreed_state::{Finding, Reason};
use crate::agreement::coordinator::arbitration::{Arbitration, Order, ProbePlan, Report, Ruling};
use crate::base::{ProbeFailure, ProtocolSettings, Time};
use crate::members::{Instance, Name};

/// How long a failed probe round takes.
const ROUND: Duration = Duration::from_millis(450);

/// A member's simulated fault, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Well,
    /// Its process has exited, but its host is up.
    Killed,
    /// Its host is unreachable.
    CutOff,
    /// Its process is paused until the given time.
    Stalled(Time),
    /// It receives nothing, but can send.
    Deaf,
    /// Members with odd numbers cannot reach it.
    Gray,
    /// It answers probes, but never reports as a witness.
    Mute,
    /// As a witness, it reports every member as cut off.
    Liar,
    /// As a witness, it reads every answer too late.
    Slow,
}

/// A scheduled event.
enum Event {
    Report(Report),
    MissedAck {
        subject: Name,
        by: Name,
    },
    Testimony {
        subject: Name,
        instance: Instance,
        by: Name,
        finding: Finding,
    },
    Refutation(Name),
    Removed(Name, Instance),
    Condition(Name, Condition),
}

pub(super) struct Bench {
    pub(super) arbitration: Arbitration,
    pub(super) now: Time,
    members: BTreeSet<Name>,
    voters: usize,
    conditions: BTreeMap<Name, Condition>,
    agenda: BTreeMap<(Time, u64), Event>,
    posted: u64,
    /// Whether convictions are committed, which takes 5 ms.
    pub(super) commits: bool,
    /// Every witness request: time, witness and subject.
    pub(super) asked: Vec<(Time, Name, Name)>,
    pub(super) planned: Vec<(Time, Name)>,
    pub(super) cuts: Vec<(Time, Vec<Ruling>)>,
    pub(super) readmitted: Vec<(Time, Name)>,
}

pub(super) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(super) fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

pub(super) fn at(millis: u64) -> Time {
    Time::ZERO + ms(millis)
}

pub(super) fn name(number: usize) -> Name {
    Name::new(&format!("n{number:04}")).expect("a valid name")
}

/// The instance that every member starts with.
pub(super) const INSTANCE: Instance = Instance(1);

impl Bench {
    /// Creates members from `n0000` up. The first is the coordinator, and the first `voters` vote.
    pub(super) fn new(members: usize, voters: usize) -> Bench {
        // The scenarios in `swim/tests` cover the wait for the end of an outage.
        let settings = ProtocolSettings::default().with_outage_tolerance(Duration::ZERO);
        Bench {
            arbitration: Arbitration::new(&settings, &name(0), Time::ZERO),
            now: Time::ZERO,
            members: (0..members).map(name).collect(),
            voters,
            conditions: BTreeMap::new(),
            agenda: BTreeMap::new(),
            posted: 0,
            commits: true,
            asked: Vec::new(),
            planned: Vec::new(),
            cuts: Vec::new(),
            readmitted: Vec::new(),
        }
    }

    pub(super) fn set(&mut self, number: usize, condition: Condition) {
        self.conditions.insert(name(number), condition);
    }

    fn is(&self, name: &Name) -> Condition {
        *self.conditions.get(name).unwrap_or(&Condition::Well)
    }

    fn post(&mut self, when: Time, event: Event) {
        self.posted += 1;
        self.agenda.insert((when, self.posted), event);
    }

    pub(super) fn set_at(&mut self, when: Time, number: usize, condition: Condition) {
        self.post(when, Event::Condition(name(number), condition));
    }

    /// Schedules the notice that one member has missed an ack of another.
    pub(super) fn miss_ack(&mut self, when: Time, by: usize, subject: usize) {
        let (subject, by) = (name(subject), name(by));
        self.post(when, Event::MissedAck { subject, by });
    }

    /// Schedules a report by one member about another.
    pub(super) fn report(&mut self, when: Time, by: usize, subject: usize, silence: ProbeFailure) {
        self.report_with_health(when, by, subject, silence, 0);
    }

    pub(super) fn report_with_health(
        &mut self,
        when: Time,
        by: usize,
        subject: usize,
        silence: ProbeFailure,
        health: u8,
    ) {
        let report = Report {
            subject: name(subject),
            instance: INSTANCE,
            by: name(by),
            silence,
            health,
        };
        self.post(when, Event::Report(report));
    }

    /// Schedules a report from each buddy that is able to send one, `step` apart.
    pub(super) fn buddies_report(
        &mut self,
        when: Time,
        subject: usize,
        silence: ProbeFailure,
        step: Duration,
    ) {
        let mut when = when;
        for buddy in self.buddies(&name(subject)) {
            let able = matches!(
                self.is(&buddy),
                Condition::Well | Condition::Gray | Condition::Deaf
            );
            if able {
                self.report(when, number(&buddy), subject, silence);
                when += step;
            }
        }
    }

    pub(super) fn refute(&mut self, when: Time, subject: usize) {
        self.post(when, Event::Refutation(name(subject)));
    }

    pub(super) fn buddies(&self, subject: &Name) -> Vec<Name> {
        let others: Vec<&Name> = self
            .members
            .iter()
            .filter(|name| *name != subject)
            .collect();
        let count = others.len();
        let place = others
            .iter()
            .position(|other| *other > subject)
            .unwrap_or(0);
        let mut buddies = BTreeSet::new();
        for step in 0..3.min(count) {
            buddies.insert(others[(place + step) % count].clone());
            buddies.insert(others[(place + count - 1 - step) % count].clone());
        }
        buddies.into_iter().collect()
    }

    /// The witnesses that a real coordinator would choose.
    pub(super) fn plan(&self, subject: &Name) -> ProbePlan {
        let mut witnesses = self.buddies(subject);
        let others: Vec<&Name> = self
            .members
            .iter()
            .filter(|name| *name != subject)
            .collect();
        for random in [self.asked.len() * 7 + 3, self.asked.len() * 13 + 5] {
            if !others.is_empty() {
                witnesses.push(others[random % others.len()].clone());
            }
        }
        let voters = (0..self.voters).map(name).filter(|name| name != subject);
        ProbePlan {
            witnesses,
            voters: voters.collect(),
            members: self.members.len(),
        }
    }

    /// Runs until the given time.
    pub(super) fn run(&mut self, until: Time) {
        let mut steps_now = 0;
        loop {
            let posted = self.agenda.keys().next().map(|(when, _)| *when);
            let due = self.arbitration.poll_timeout();
            let next = posted.into_iter().chain(due).min();
            let Some(next) = next.filter(|next| *next <= until) else {
                break;
            };
            steps_now = if next > self.now { 0 } else { steps_now + 1 };
            assert!(steps_now < 20_000, "time does not advance: {next:?}");
            self.now = self.now.max(next);
            match self.agenda.first_entry() {
                Some(entry) if entry.key().0 <= self.now => {
                    let event = entry.remove();
                    self.happen(event);
                }
                _ => self.arbitration.handle_timeout(self.now),
            }
            self.drain();
            self.arbitration.check_invariants();
        }
        self.now = self.now.max(until);
    }

    fn happen(&mut self, event: Event) {
        let now = self.now;
        match event {
            Event::Report(report) => {
                let subject = report.subject.clone();
                if self.members.contains(&subject) && self.arbitration.on_report(report, now) {
                    self.plan_probes(&subject);
                }
            }
            Event::MissedAck { subject, by } => {
                if self.arbitration.on_missed_ack(&subject, INSTANCE, &by, now) {
                    self.plan_probes(&subject);
                }
            }
            Event::Testimony {
                subject,
                instance,
                by,
                finding,
            } => self
                .arbitration
                .on_probe_report(&subject, instance, &by, finding, 0, now),
            Event::Refutation(subject) => self.arbitration.on_refutation(&subject, now),
            Event::Removed(name, instance) => {
                self.members.remove(&name);
                self.arbitration.on_removed(&name, instance, now);
            }
            Event::Condition(name, condition) => {
                self.conditions.insert(name, condition);
            }
        }
    }

    pub(super) fn plan_probes(&mut self, subject: &Name) {
        let plan = self.plan(subject);
        self.arbitration.plan_probes(subject, plan, self.now);
        self.drain();
    }

    /// Simulates a brief gap in the lease, with the same voters afterwards.
    pub(super) fn recheck_cases(&mut self, now: Time) {
        let voters: Vec<Name> = (0..self.voters).map(name).collect();
        self.arbitration.recheck_cases(&voters, Duration::ZERO, now);
        self.drain();
    }

    /// Simulates a whole roster that marks the member.
    pub(super) fn marked_in_view(&mut self, number: usize) {
        self.arbitration
            .on_marked(&name(number), INSTANCE, false, self.now);
        self.drain();
    }

    /// Simulates a removed member that responds again as a new instance.
    pub(super) fn candidate(&mut self, number: usize, removals: u8) {
        let instance = Instance(INSTANCE.0 + u64::from(removals));
        if self
            .arbitration
            .on_candidate(&name(number), instance, removals, self.now)
        {
            self.plan_probes(&name(number));
        }
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(order) = self.arbitration.poll_order() {
            match order {
                Order::Ask {
                    witness,
                    subject,
                    instance,
                } => self.on_ask(witness, subject, instance),
                Order::PlanProbes { subject, .. } => {
                    self.planned.push((self.now, subject.clone()));
                    let plan = self.plan(&subject);
                    self.arbitration.plan_probes(&subject, plan, self.now);
                }
                Order::Decide(rulings) => self.on_decide(rulings),
                Order::Readmit { name, .. } => self.readmitted.push((self.now, name)),
            }
        }
    }

    fn on_ask(&mut self, witness: Name, subject: Name, instance: Instance) {
        self.asked
            .push((self.now, witness.clone(), subject.clone()));
        let mine = witness == name(0);
        let transit = if mine { ms(0) } else { ms(1) };
        let asked = self.now + transit;
        let Some((finding, after)) = self.find(&witness, &subject, asked) else {
            return;
        };
        // A deaf coordinator receives no witness reports.
        if !mine && self.is(&name(0)) == Condition::Deaf {
            return;
        }
        let event = Event::Testimony {
            subject,
            instance,
            by: witness,
            finding,
        };
        self.post(after + transit, event);
    }

    /// The result of a probe that a witness starts at `when`, and the time at which it finishes.
    fn find(&self, witness: &Name, subject: &Name, when: Time) -> Option<(Finding, Time)> {
        let mine = *witness == name(0);
        let lost = Some((Finding::Unreached(ProbeFailure::CutOff), when + ROUND));
        match self.is(witness) {
            Condition::Deaf if mine => return lost,
            Condition::Killed | Condition::CutOff | Condition::Deaf | Condition::Mute => {
                return None;
            }
            Condition::Stalled(until) if until > when => return None,
            Condition::Liar => return lost,
            Condition::Slow => {
                return Some((Finding::Unreached(ProbeFailure::Stalled), when + ROUND));
            }
            Condition::Stalled(_) | Condition::Well | Condition::Gray => {}
        }
        let reached = Some((Finding::Reached, when + ms(1)));
        match self.is(subject) {
            Condition::Well | Condition::Mute | Condition::Liar | Condition::Slow => reached,
            Condition::Gray if number(witness).is_multiple_of(2) => reached,
            Condition::Gray | Condition::CutOff | Condition::Deaf => lost,
            Condition::Killed => Some((Finding::Unreached(ProbeFailure::Refused), when + ms(1))),
            Condition::Stalled(until) if until <= when + ROUND => {
                Some((Finding::Reached, when.max(until) + ms(1)))
            }
            Condition::Stalled(_) => {
                Some((Finding::Unreached(ProbeFailure::Stalled), when + ROUND))
            }
        }
    }

    fn on_decide(&mut self, rulings: Vec<Ruling>) {
        assert!(!rulings.is_empty(), "a decision is never empty");
        for ruling in &rulings {
            if let Ruling::Convict { name, instance, .. } = ruling
                && self.commits
            {
                self.post(self.now + ms(5), Event::Removed(name.clone(), *instance));
            }
        }
        self.cuts.push((self.now, rulings));
    }

    /// The time, member and reason of each conviction, in order.
    pub(super) fn convicted(&self) -> Vec<(Time, usize, Reason)> {
        let mut convicted = Vec::new();
        for (when, rulings) in &self.cuts {
            for ruling in rulings {
                if let Ruling::Convict { name, evidence, .. } = ruling {
                    convicted.push((*when, number(name), evidence.reason.clone()));
                }
            }
        }
        convicted
    }

    /// The numbers of the convicted members, in order.
    pub(super) fn gone(&self) -> Vec<usize> {
        let convicted = self.convicted().into_iter();
        convicted.map(|(_, number, _)| number).collect()
    }

    /// The time and member of each ruling that marks a member.
    pub(super) fn marked(&self) -> Vec<(Time, usize)> {
        let mut marked = Vec::new();
        for (when, rulings) in &self.cuts {
            for ruling in rulings {
                if let Ruling::MarkUnreachable { name, .. } = ruling {
                    marked.push((*when, number(name)));
                }
            }
        }
        marked
    }

    /// The time and member of each ruling that restores a member.
    pub(super) fn restored(&self) -> Vec<(Time, usize)> {
        let mut restored = Vec::new();
        for (when, rulings) in &self.cuts {
            for ruling in rulings {
                if let Ruling::Restore { name, .. } = ruling {
                    restored.push((*when, number(name)));
                }
            }
        }
        restored
    }
}

pub(super) fn number(name: &Name) -> usize {
    name.as_str()[1..].parse().expect("test names are numbered")
}
