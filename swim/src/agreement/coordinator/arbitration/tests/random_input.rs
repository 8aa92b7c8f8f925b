//! Feeds the arbitration random input. It must keep its invariants, and eventually close all cases.

use std::time::Duration;

use proptest::prelude::*;

use super::harness::name;
use crate::agreed_state::{Finding, Testimony};
use crate::agreement::coordinator::arbitration::{Arbitration, Order, ProbePlan, Report, Ruling};
use crate::base::{Config, ProbeFailure, Time};
use crate::members::{Instance, Name};

#[derive(Clone, Debug)]
enum Step {
    Report {
        subject: usize,
        instance: u64,
        by: usize,
        silence: ProbeFailure,
        health: u8,
    },
    PlanProbes {
        subject: usize,
        witnesses: Vec<usize>,
        voters: Vec<usize>,
        members: usize,
    },
    ReportProbe {
        subject: usize,
        instance: u64,
        by: usize,
        finding: Finding,
        health: u8,
    },
    /// Answers the last `many` witness requests.
    Answer {
        many: usize,
        finding: Finding,
    },
    Refute {
        subject: usize,
    },
    Gone {
        subject: usize,
    },
    Removed {
        subject: usize,
        instance: u64,
    },
    Admitted {
        subject: usize,
    },
    Marked {
        subject: usize,
        instance: u64,
    },
    Candidate {
        subject: usize,
        instance: u64,
        removals: u8,
    },
    Wait {
        millis: u64,
    },
    /// Lets time pass without firing timers.
    Sleep {
        millis: u64,
    },
    /// Simulates a brief gap in the lease.
    LeaseGap,
}

fn any_silence() -> impl Strategy<Value = ProbeFailure> {
    prop::sample::select(vec![
        ProbeFailure::Stalled,
        ProbeFailure::CutOff,
        ProbeFailure::Refused,
        ProbeFailure::Replaced,
    ])
}

fn any_finding() -> impl Strategy<Value = Finding> {
    prop_oneof![
        2 => Just(Finding::Reached),
        4 => any_silence().prop_map(Finding::Unreached),
        1 => Just(Finding::NoTestimony),
    ]
}

fn any_step() -> impl Strategy<Value = Step> {
    let who = || 0usize..12;
    let instance = || 1u64..3;
    let some = || prop::collection::vec(0usize..30, 0..24);
    prop_oneof![
        8 => (who(), instance(), who(), any_silence(), 0u8..12).prop_map(
            |(subject, instance, by, silence, health)| Step::Report {
                subject,
                instance,
                by,
                silence,
                health,
            }
        ),
        2 => (who(), some(), some(), 0usize..20).prop_map(
            |(subject, witnesses, voters, members)| Step::PlanProbes {
                subject,
                witnesses,
                voters,
                members,
            }
        ),
        4 => (who(), instance(), who(), any_finding(), 0u8..12).prop_map(
            |(subject, instance, by, finding, health)| Step::ReportProbe {
                subject,
                instance,
                by,
                finding,
                health,
            }
        ),
        6 => (1usize..20, any_finding()).prop_map(|(many, finding)| Step::Answer { many, finding }),
        2 => who().prop_map(|subject| Step::Refute { subject }),
        1 => who().prop_map(|subject| Step::Gone { subject }),
        1 => (who(), instance())
            .prop_map(|(subject, instance)| Step::Removed { subject, instance }),
        1 => who().prop_map(|subject| Step::Admitted { subject }),
        1 => (who(), instance())
            .prop_map(|(subject, instance)| Step::Marked { subject, instance }),
        1 => (who(), instance(), any::<u8>()).prop_map(
            |(subject, instance, removals)| Step::Candidate { subject, instance, removals }
        ),
        6 => prop::sample::select(vec![0u64, 1, 49, 50, 300, 1_000, 1_300, 6_000, 70_000])
            .prop_map(|millis| Step::Wait { millis }),
        1 => prop::sample::select(vec![1u64, 1_000, 20_000])
            .prop_map(|millis| Step::Sleep { millis }),
        1 => Just(Step::LeaseGap),
    ]
}

struct Monkey {
    arbitration: Arbitration,
    now: Time,
    asked: Vec<(usize, usize, Instance)>,
    /// Whether it supplies witnesses when the arbitration asks for them.
    helpful: bool,
    /// The view size last passed to the arbitration, and the smallest since its orders were
    /// drained.
    members: usize,
    fewest: usize,
}

fn plan(of: &[usize], voters: &[usize], members: usize) -> ProbePlan {
    ProbePlan {
        witnesses: of.iter().copied().map(name).collect(),
        voters: voters.iter().copied().map(name).collect(),
        members,
    }
}

impl Monkey {
    fn plan_probes(&mut self, subject: &Name, plan: ProbePlan) {
        self.members = plan.members;
        self.fewest = self.fewest.min(plan.members);
        self.arbitration.plan_probes(subject, plan, self.now);
    }

    /// Supplies witnesses, as a real coordinator would.
    fn help(&mut self, subject: &Name) {
        self.plan_probes(subject, plan(&[0, 1, 2, 3, 4, 5], &[0, 1, 2], 12));
    }

    fn take(&mut self, step: &Step) {
        let now = self.now;
        match step {
            Step::Report {
                subject,
                instance,
                by,
                silence,
                health,
            } => {
                let report = Report {
                    subject: name(*subject),
                    instance: Instance(*instance),
                    by: name(*by),
                    silence: *silence,
                    health: *health,
                };
                let opened = self.arbitration.on_report(report, now);
                assert!(!opened || *subject != 0 && subject != by);
                if opened && self.helpful {
                    self.help(&name(*subject));
                }
            }
            Step::PlanProbes {
                subject,
                witnesses,
                voters,
                members,
            } => {
                let plan = plan(witnesses, voters, *members);
                self.plan_probes(&name(*subject), plan);
            }
            Step::ReportProbe {
                subject,
                instance,
                by,
                finding,
                health,
            } => {
                let instance = Instance(*instance);
                (self.arbitration).on_probe_report(
                    &name(*subject),
                    instance,
                    &name(*by),
                    *finding,
                    *health,
                    now,
                );
            }
            Step::Answer { many, finding } => {
                let from = self.asked.len().saturating_sub(*many);
                for (by, subject, instance) in self.asked.split_off(from) {
                    (self.arbitration).on_probe_report(
                        &name(subject),
                        instance,
                        &name(by),
                        *finding,
                        0,
                        now,
                    );
                    self.drain();
                }
            }
            Step::Refute { subject } => self.arbitration.on_refutation(&name(*subject), now),
            Step::Gone { subject } => self.arbitration.on_gone(&name(*subject), now),
            Step::Removed { subject, instance } => {
                self.arbitration
                    .on_removed(&name(*subject), Instance(*instance), now);
            }
            Step::Admitted { subject } => self.arbitration.on_admitted(&name(*subject), now),
            Step::Marked { subject, instance } => {
                self.arbitration
                    .on_marked(&name(*subject), Instance(*instance), false, now);
            }
            Step::Candidate {
                subject,
                instance,
                removals,
            } => {
                let instance = Instance(*instance);
                let _ = (self.arbitration).on_candidate(&name(*subject), instance, *removals, now);
            }
            Step::Wait { millis } => self.wait(Duration::from_millis(*millis)),
            Step::LeaseGap => {
                self.arbitration
                    .recheck_cases(&[name(0), name(1)], Duration::from_secs(1), now)
            }
            Step::Sleep { millis } => {
                self.now = now + Duration::from_millis(*millis);
                self.arbitration.handle_timeout(self.now);
            }
        }
        self.drain();
    }

    fn wait(&mut self, duration: Duration) {
        let until = self.now + duration;
        let mut steps = 0;
        while let Some(due) = self.arbitration.poll_timeout().filter(|due| *due <= until) {
            steps = if due > self.now { 0 } else { steps + 1 };
            assert!(steps < 100, "time does not advance");
            self.now = self.now.max(due);
            self.arbitration.handle_timeout(self.now);
            self.drain();
        }
        self.now = until;
    }

    fn drain(&mut self) {
        while let Some(order) = self.arbitration.poll_order() {
            match order {
                Order::Ask {
                    witness,
                    subject,
                    instance,
                } => {
                    assert_ne!(witness, subject);
                    let number = super::harness::number;
                    self.asked
                        .push((number(&witness), number(&subject), instance));
                }
                Order::PlanProbes { subject, .. } if self.helpful => {
                    self.help(&subject);
                }
                Order::PlanProbes { .. } | Order::Readmit { .. } => {}
                Order::Decide(rulings) => {
                    assert!(!rulings.is_empty());
                    for ruling in rulings {
                        self.check(&ruling);
                    }
                }
            }
        }
        self.fewest = self.members;
        self.arbitration.check_invariants();
    }

    /// Checks that a ruling's evidence is well-formed and sufficient.
    fn check(&self, ruling: &Ruling) {
        let (Ruling::Convict { name, evidence, .. }
        | Ruling::MarkUnreachable { name, evidence, .. }) = ruling
        else {
            return;
        };
        assert_ne!(*name, super::harness::name(0), "nobody judges itself");
        let observations = &evidence.testimonies;
        assert!(
            observations
                .iter()
                .all(|observation| observation.by != *name && observation.weight <= 100)
        );
        assert!(
            observations
                .windows(2)
                .all(|pair| pair[0].after_ms <= pair[1].after_ms)
        );
        let unreached =
            |observation: &&Testimony| matches!(observation.finding, Finding::Unreached(_));
        let by = observations.iter().filter(unreached).count();
        let convicts = matches!(ruling, Ruling::Convict { .. });
        assert!(
            !convicts || by >= 2 || self.fewest <= 2,
            "one observer convicts nobody: {evidence:?}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 60,
        max_shrink_iters: 4000,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_input_breaks_the_arbitration(
        steps in prop::collection::vec(any_step(), 1..200),
        helpful in any::<bool>(),
    ) {
        let arbitration = Arbitration::new(&Config::lan().into(), &name(0), Time::ZERO);
        let (now, asked) = (Time::ZERO, Vec::new());
        let mut monkey = Monkey { arbitration, now, asked, helpful, members: 12, fewest: 12 };
        for step in &steps {
            monkey.take(step);
        }
        // From now on every probe succeeds, so all cases must close.
        for _ in 0..200 {
            monkey.take(&Step::Answer { many: usize::MAX, finding: Finding::Reached });
            monkey.take(&Step::Wait { millis: 400 });
            let open: Vec<usize> = (0..12)
                .filter(|at| monkey.arbitration.open_case(&name(*at)).is_some())
                .collect();
            for subject in open {
                let of = plan(&[1, 2, 3, 4], &[0, 1, 2], 12);
                monkey.plan_probes(&name(subject), of);
                monkey.drain();
            }
        }
        for at in 0..12 {
            prop_assert!(monkey.arbitration.open_case(&name(at)).is_none(), "the case of {at} is still open");
        }
    }
}
