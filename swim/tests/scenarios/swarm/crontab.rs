//! Cron jobs that keep their lock names, and an operator who steers those locks. Whatever else
//! happens, no job starts twice, and nothing that was acknowledged is lost.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Dice, Pid};
use muster_swim::{
    Lineage, LockEntry, LockEntryKind, LockId, LockTicket, LockUpdate, Name, NewLock, RunDecision,
    RunOutcome, Time, Token,
};

use crate::support::*;

const MIN_HOLD: Duration = secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Pause,
    Move,
    Revocation,
    Run,
}

/// What was acknowledged for one lock in one history.
#[derive(Default)]
struct Promises {
    /// Each kind of entry has this token or a later one.
    entries: BTreeMap<Kind, Token>,
    /// When each run was due, and when it asked to start.
    runs: BTreeMap<Token, (Time, Time)>,
}

enum Stage {
    Reads(LockTicket, BTreeMap<Kind, Token>),
    Waits,
    Begins(LockTicket, Token, Time),
    Steers(LockTicket, Token, Kind),
}

struct Job {
    pid: Pid,
    lineage: Lineage,
    name: Name,
    due: Time,
    lock: Option<LockId>,
    stage: Stage,
}

pub(super) struct Crontab {
    dice: Dice,
    jobs: Vec<Job>,
    next: Time,
    promises: BTreeMap<(Lineage, Name), Promises>,
}

impl Crontab {
    /// Half of the runs have one.
    pub(super) fn draw(seed: u64) -> Option<Crontab> {
        let mut dice = Dice::of_topic(seed, "crontab");
        dice.chance(0.5).then(|| Crontab {
            dice,
            jobs: Vec::new(),
            next: Time::ZERO,
            promises: BTreeMap::new(),
        })
    }

    /// It must run before other programs take the notifications of locks.
    pub(super) fn step(&mut self, cluster: &mut Cluster) {
        if cluster.now() >= self.next {
            let longest = *self.dice.pick(&[ms(100), secs(2), secs(5)]);
            self.next = cluster.now() + self.dice.duration(&(ms(0)..longest));
            let name = *self.dice.pick(&["bill", "report"]);
            (0..2).for_each(|_| self.add_job(name, cluster));
        }
        self.follow(cluster);
    }

    /// Lets the jobs end, after the faults have.
    pub(super) fn finish(&mut self, cluster: &mut Cluster) {
        for job in self.jobs.drain(..) {
            if let Some(lock) = job.lock
                && *cluster.condition(job.pid) == Condition::Running
            {
                cluster.unlock(job.pid, lock);
            }
        }
    }

    /// A cluster that works has all entries, and commits further ones.
    pub(super) fn check(&mut self, cluster: &mut Cluster) {
        let began = cluster.now();
        for name in ["bill", "report"] {
            while !self.promises.iter().any(|(key, of)| {
                key.1.as_str() == name && of.runs.values().any(|run| run.1 > began)
            }) {
                assert!(
                    cluster.now() < began + secs(60),
                    "the job {name} runs again"
                );
                if self.jobs.is_empty() {
                    self.add_job(name, cluster);
                }
                cluster.run_for(ms(100));
                self.follow(cluster);
            }
        }
        self.finish(cluster);
    }

    fn add_job(&mut self, name: &str, cluster: &mut Cluster) {
        let mut hosts = cluster.up();
        hosts.retain(|pid| *cluster.condition(*pid) == Condition::Running);
        let Some(pid) = super::actions::one_of(&hosts, &mut self.dice) else {
            return;
        };
        let Some(lineage) = cluster.node(pid).mark().map(|of| of.lineage) else {
            return;
        };
        let name = Name::new(name).expect("a valid name");
        let promised = self
            .promises
            .entry((lineage, name.clone()))
            .or_default()
            .entries
            .clone();
        let stage = Stage::Reads(cluster.list_lock_entries(pid, name.clone()), promised);
        self.jobs.push(Job {
            pid,
            lineage,
            name,
            due: cluster.now(),
            lock: None,
            stage,
        });
    }

    fn follow(&mut self, cluster: &mut Cluster) {
        for mut job in std::mem::take(&mut self.jobs) {
            let is_running = *cluster.condition(job.pid) == Condition::Running;
            let is_same_history =
                cluster.node(job.pid).mark().map(|of| of.lineage) == Some(job.lineage);
            if *cluster.condition(job.pid) == Condition::Paused
                || is_running && is_same_history && self.advance(&mut job, cluster)
            {
                self.jobs.push(job);
            } else if let Some(lock) = job.lock.filter(|_| is_running) {
                cluster.unlock(job.pid, lock);
            }
        }
    }

    /// Returns whether the job continues. It releases its lock early, as one does whose host fails.
    fn advance(&mut self, job: &mut Job, cluster: &mut Cluster) -> bool {
        let (pid, name, now) = (job.pid, job.name.clone(), cluster.now());
        let promises = self
            .promises
            .entry((job.lineage, name.clone()))
            .or_default();
        let mut held = None;
        for news in job
            .lock
            .map_or(Vec::new(), |lock| cluster.take_news_of_lock(pid, lock))
        {
            if let LockUpdate::Held { lock, token, .. } = news {
                cluster.note_lock_read(pid, lock);
                held = Some(token);
            }
        }
        match &job.stage {
            Stage::Reads(ticket, promised) => {
                let Some(answer) = cluster.take_lock_entries(pid, *ticket) else {
                    return true;
                };
                if let Ok(entries) = answer {
                    for (kind, token) in promised {
                        assert!(
                            entries
                                .iter()
                                .any(|of| kind_of(of) == *kind && of.token >= *token),
                            "{now:?}: {kind:?} of {token:?} is missing on {pid:?}: {entries:?}"
                        );
                    }
                }
                job.lock = cluster
                    .lock(
                        pid,
                        NewLock {
                            name,
                            app: None,
                            value: String::new(),
                            timeout: None,
                        },
                    )
                    .ok();
                job.stage = Stage::Waits;
            }
            Stage::Waits => {
                let Some(token) = held else {
                    return now < job.due + secs(20);
                };
                job.stage = Stage::Begins(
                    cluster.begin_run(pid, (name, token), MIN_HOLD, now.since(job.due) / 50 * 51),
                    token,
                    now,
                );
            }
            &Stage::Begins(ticket, token, asked) => {
                let Some(answer) = cluster.take_run(pid, ticket) else {
                    return true;
                };
                if answer != Ok(RunDecision::Start) {
                    return false;
                }
                promises.add(Kind::Run, token);
                promises.runs.insert(token, (job.due, asked));
                for (last, next) in promises.runs.values().zip(promises.runs.values().skip(1)) {
                    // Clocks may be fast, also while a request waits.
                    assert!(
                        next.0 + next.1.since(last.1) / 50 >= last.1 + MIN_HOLD,
                        "{name} has run twice: {last:?} and {next:?}"
                    );
                }
                let kind = *self
                    .dice
                    .pick(&[Kind::Pause, Kind::Move, Kind::Revocation, Kind::Run]);
                let ticket = match kind {
                    Kind::Pause => cluster.pause_lock(pid, name, HOUR),
                    Kind::Move => cluster.move_lock(pid, (name, token), None, secs(1)),
                    Kind::Revocation => cluster.take_lock(pid, name, Some(token)),
                    Kind::Run => cluster.end_run(pid, (name, token), RunOutcome::Exited(0)),
                };
                job.stage = Stage::Steers(ticket, token, kind);
            }
            &Stage::Steers(ticket, token, kind) => {
                let answer = cluster.take_lock_answer(pid, ticket);
                if matches!(answer, Some(Ok(_))) {
                    promises.add(kind, token);
                }
                return answer.is_none();
            }
        }
        true
    }
}

impl Promises {
    fn add(&mut self, kind: Kind, token: Token) {
        let least = self.entries.entry(kind).or_insert(token);
        *least = token.max(*least);
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "it is not exhaustive")]
fn kind_of(entry: &LockEntry) -> Kind {
    match entry.kind {
        LockEntryKind::Moved { .. } => Kind::Move,
        LockEntryKind::Revoked => Kind::Revocation,
        LockEntryKind::Run { .. } => Kind::Run,
        _ => Kind::Pause,
    }
}
