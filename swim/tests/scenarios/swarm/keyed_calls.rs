//! Calls that any member repeats with their idempotency keys. A job runs at most once, and no call
//! for a job that has run is `not-done`.

use std::collections::{BTreeMap, BTreeSet};

use muster_swim::sim::{Cluster, Condition, Dice, Pid};
use muster_swim::{CallId, CallOutcome, CallUpdate, Name, NewCall, OfferId, Target};

use super::actions::one_of;
use crate::support::*;

pub(super) struct KeyedCalls {
    dice: Dice,
    consumers: BTreeSet<Pid>,
    /// The call of each job. Its body identifies the job.
    jobs: Vec<NewCall>,
    offers: BTreeMap<(Pid, OfferId), Vec<u8>>,
    begun: BTreeSet<Vec<u8>>,
    /// The calls whose job had already begun when they were made.
    repeats: BTreeSet<(Pid, CallId)>,
}

impl KeyedCalls {
    /// A third of the runs have them.
    pub(super) fn draw(seed: u64) -> Option<KeyedCalls> {
        let mut dice = Dice::of_topic(seed, "keyed calls");
        dice.chance(1.0 / 3.0).then(|| KeyedCalls {
            dice,
            consumers: BTreeSet::new(),
            jobs: Vec::new(),
            offers: BTreeMap::new(),
            begun: BTreeSet::new(),
            repeats: BTreeSet::new(),
        })
    }

    pub(super) fn step(&mut self, cluster: &mut Cluster) {
        let mut hosts = cluster.up();
        hosts.retain(|pid| *cluster.condition(*pid) == Condition::Running);
        for pid in &hosts {
            for update in cluster.take_calls(*pid) {
                self.handle(*pid, update, cluster);
            }
        }
        let Some(pid) = one_of(&hosts, &mut self.dice) else {
            return;
        };
        if self.jobs.is_empty() || self.dice.chance(0.02) {
            self.add_job(pid, cluster);
        } else if self.dice.chance(0.15) {
            let mut call = self.dice.pick(&self.jobs).clone();
            if self.dice.chance(0.1) {
                call.target = Target::Coordinator;
            }
            let has_begun = self.begun.contains(&call.body);
            let id = cluster.call(pid, call).ok();
            self.repeats
                .extend(id.filter(|_| has_begun).map(|id| (pid, id)));
        }
    }

    fn add_job(&mut self, pid: Pid, cluster: &mut Cluster) {
        let topic = Name::new("run").expect("a valid name");
        if self.consumers.insert(pid) {
            cluster.attend(pid, &topic, 4);
        }
        let (worker, key) = (
            cluster.node(pid).identity(),
            format!("job-{}", self.jobs.len()),
        );
        self.jobs.push(NewCall {
            target: Target::Member(worker.name),
            topic,
            key: Some(Name::new(&key).expect("a valid name")),
            body: key.into(),
            deadline: *self.dice.pick(&[ms(300), secs(3)]),
            instance: Some(worker.instance),
            redeliver: false,
            answers: true,
        });
    }

    fn handle(&mut self, pid: Pid, update: CallUpdate, cluster: &mut Cluster) {
        match update {
            CallUpdate::Offered { offer, .. } => {
                if cluster.begin_call(pid, offer.id).is_ok() {
                    self.offers.insert((pid, offer.id), offer.body);
                }
            }
            CallUpdate::Begun { offer, may } => {
                let Some(job) = self.offers.remove(&(pid, offer)).filter(|_| may) else {
                    return;
                };
                assert!(self.begun.insert(job), "a job runs twice on {pid:?}");
                // The other jobs never end.
                if self.dice.chance(0.8) {
                    let _ = cluster.answer_call(pid, offer, 0, b"");
                }
            }
            CallUpdate::Told { call, outcome, .. } => assert!(
                !(self.repeats.remove(&(pid, call)) && matches!(outcome, CallOutcome::NotDone(_))),
                "a job has run, but its repeated call on {pid:?} is {outcome:?}"
            ),
            CallUpdate::Over { .. } => {}
        }
    }
}
