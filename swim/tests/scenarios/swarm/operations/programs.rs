//! The programs on the hosts: a job under a lock of its own, a candidate for one shared lock, and
//! cron jobs. They behave as `muster lock` does.

use std::time::Duration;

use muster_swim::sim::{Cluster, Pid};
use muster_swim::{
    LockError, LockId, LockOptions, LockSecret, LockUpdate, Name, NewLock, Time, Token,
};

use super::harms::Harm;
use super::{Run, TICK};
use crate::support::*;

pub(super) const LEADER: &str = "leader";

/// The time in which a released lock gets its next holder.
const CHANGING_HANDS: Duration = secs(2);

#[derive(Default)]
pub(super) struct Leadership {
    /// How long a holder takes to stop for a move, while one is under way.
    pub(super) stops_in: Option<Duration>,
    /// The last token whose holder got the notice of a move.
    pub(super) notified: Option<Token>,
    pub(super) drained: Option<usize>,
    /// A reinstalled seed that its cluster has not reached yet. It must not get the lock.
    pub(super) reinstalled: Option<usize>,
    last_held: Time,
    cron_due: Time,
    /// When the lease of a holder that was lost with its host has expired.
    pub(super) blocked_until: Time,
}

pub(super) struct Program {
    lock: NewLock,
    options: LockOptions,
    request: Option<(Pid, LockId)>,
    hold: Option<Hold>,
    /// A cron job has found that another host runs it.
    is_skipped: bool,
    next_request: Time,
}

struct Hold {
    token: Token,
    secret: Option<LockSecret>,
    renewed: Time,
    until: Time,
    grace: Duration,
    /// When it has stopped for a move.
    releases_at: Option<Time>,
}

impl Program {
    fn new(name: &str, timeout: Option<Duration>) -> Program {
        let name = Name::new(name).expect("a valid name");
        Program {
            lock: NewLock {
                name,
                app: None,
                value: String::new(),
                timeout,
            },
            options: LockOptions::default(),
            request: None,
            hold: None,
            is_skipped: false,
            next_request: Time::ZERO,
        }
    }

    pub(super) fn of_host(at: usize, is_candidate: bool) -> Vec<Program> {
        let own = Program::new(&format!("job-{at}"), None);
        let candidate = is_candidate.then(|| Program::new(LEADER, None));
        [own].into_iter().chain(candidate).collect()
    }

    fn is_candidate(&self) -> bool {
        self.lock.name.as_str() == LEADER
    }

    fn is_cron_job(&self) -> bool {
        self.lock.timeout.is_some()
    }

    fn request(&mut self, pid: Pid, cluster: &mut Cluster) {
        let is_open = self.request.is_some_and(|(of, _)| of == pid);
        if is_open || self.is_skipped || cluster.now() < self.next_request {
            return;
        }
        let (lock, nonce) = (self.lock.clone(), cluster.dice().seed());
        let id = match &self.hold {
            Some(Hold {
                secret: Some(secret),
                until,
                ..
            }) => cluster.resume_lock(pid, lock, secret, *until),
            Some(_) => return,
            None => cluster.lock_with(pid, lock, &self.options, nonce),
        };
        self.request = id.ok().map(|id| (pid, id));
        self.next_request = cluster.now() + ms(100);
    }

    fn release(&mut self, cluster: &mut Cluster) {
        self.hold = None;
        self.next_request = cluster.now() + ms(100);
        if let Some((pid, id)) = self
            .request
            .take()
            .filter(|(pid, _)| cluster.up().contains(pid))
        {
            cluster.unlock(pid, id);
        }
    }

    /// Returns false if the update ends the job.
    fn read(&mut self, update: &LockUpdate, pid: Pid, cluster: &mut Cluster) -> bool {
        let is_mine = |lock: &LockId| self.request == Some((pid, *lock));
        match update {
            LockUpdate::Held {
                lock,
                token,
                until,
                lease,
            } if is_mine(lock) => {
                cluster.note_lock_read(pid, *lock);
                let node = cluster.node(pid);
                self.hold = Some(Hold {
                    token: *token,
                    secret: node.locks().secret(*lock),
                    renewed: cluster.now(),
                    until: cluster.world_time(pid, *until),
                    grace: node.grace_of(*lease),
                    releases_at: self.hold.as_ref().and_then(|of| of.releases_at),
                });
                true
            }
            LockUpdate::Refused { lock, error } if is_mine(lock) => {
                assert!(
                    !matches!(error, LockError::NoCoordinator),
                    "a cron job has withdrawn a request that may have been granted"
                );
                self.is_skipped = matches!(error, LockError::Held { .. });
                self.request = None;
                self.hold.is_none()
            }
            LockUpdate::Lost { lock, .. } => !is_mine(lock),
            LockUpdate::Held { .. }
            | LockUpdate::Refused { .. }
            | LockUpdate::Waits { .. }
            | LockUpdate::Changed(_) => true,
        }
    }
}

impl Run {
    pub(super) fn run_programs(&mut self) {
        for at in 0..self.hosts.len() {
            if !self.is_stalled(at) {
                self.run_programs_of(at);
            }
        }
        let (now, holders) = (self.cluster.now(), self.holders());
        assert!(holders.len() <= 1, "two holders: {holders:?}");
        if !holders.is_empty() || self.candidates().is_empty() {
            self.leadership.last_held = now;
        }
        let vacant = now.since(self.leadership.last_held);
        assert!(
            vacant < self.longest_lease() * 2 + self.tolerance() + secs(20),
            "the lock stays vacant"
        );
        if vacant.min(now.since(self.leadership.blocked_until)) > CHANGING_HANDS {
            self.harms.report(&Harm::VacantLock, now);
        }
    }

    fn run_programs_of(&mut self, at: usize) {
        let (now, is_running, cluster) =
            (self.cluster.now(), self.is_running(at), &mut self.cluster);
        let host = &mut self.hosts[at];
        let (pid, news) = (host.pid, cluster.take_lock_news(host.pid));
        let harm = Harm::TerminatedJob(host.launch.name.clone());
        for program in &mut host.programs {
            let ending = news
                .iter()
                .find(|(.., update)| !program.read(update, pid, cluster));
            let is_candidate = program.is_candidate();
            let is_moving = program
                .request
                .is_some_and(|(pid, id)| cluster.node(pid).locks().is_moving(id));
            if let Some(hold) = &mut program.hold {
                if is_moving && hold.releases_at.is_none() {
                    let stops_in = self.leadership.stops_in.filter(|_| is_candidate);
                    hold.releases_at =
                        Some(now + stops_in.expect("a holder is stopped only for a successor"));
                    self.leadership.notified = Some(hold.token);
                }
                if hold.releases_at.is_none()
                    && (ending.is_some() || now + hold.grace >= hold.until)
                {
                    self.harms
                        .report(&harm, (now, ending, hold.renewed, hold.until, hold.grace));
                }
                // A job that gets no renewals uses its whole grace.
                if ending.is_some()
                    || now >= hold.until
                    || hold.releases_at.is_some_and(|at| at <= now)
                {
                    program.release(cluster);
                }
            } else if ending.is_some() {
                program.release(cluster);
            }
            if is_running {
                program.request(pid, cluster);
            }
        }
    }

    /// Restarts the candidate of a host with these options.
    pub(super) fn restart_candidate(&mut self, at: usize, options: LockOptions) {
        for program in self.hosts[at]
            .programs
            .iter_mut()
            .filter(|of| of.is_candidate())
        {
            program.release(&mut self.cluster);
            program.options = options.clone();
        }
    }

    pub(super) fn kill_programs(&mut self, at: usize) {
        for program in &mut self.hosts[at].programs {
            program.release(&mut self.cluster);
        }
    }

    fn programs(&self) -> impl Iterator<Item = (usize, &Program)> {
        let hosts = self.hosts.iter().enumerate();
        hosts.flat_map(|(at, host)| host.programs.iter().map(move |program| (at, program)))
    }

    /// The hosts that use the shared lock.
    pub(super) fn holders(&self) -> Vec<(usize, Token)> {
        let candidates = self.programs().filter(|(_, of)| of.is_candidate());
        candidates
            .filter_map(|(at, of)| Some((at, of.hold.as_ref()?.token)))
            .collect()
    }

    /// The hosts that can take it.
    pub(super) fn candidates(&self) -> Vec<usize> {
        let all = self
            .programs()
            .filter(|(_, of)| of.is_candidate() && of.options.ineligible.is_none())
            .map(|(at, _)| at);
        let excluded = [self.leadership.drained, self.leadership.reinstalled];
        all.filter(|at| self.is_running(*at) && !excluded.contains(&Some(*at)))
            .collect()
    }

    /// Whether every job is being renewed, with at least the grace of its host.
    pub(super) fn all_jobs_run(&self) -> bool {
        let is_renewed = |at: usize, hold: &Hold| {
            hold.grace >= self.hosts[at].settings.termination_grace
                && self.cluster.now().since(hold.renewed) < ms(500)
        };
        let runs = |(at, of): (usize, &Program)| match &of.hold {
            Some(hold) => self.is_running(at) && is_renewed(at, hold),
            None => of.is_candidate() || !self.is_running(at),
        };
        self.programs().all(runs) && self.holders().len() == self.candidates().len().min(1)
    }

    /// Starts the same cron job on all hosts.
    pub(super) fn start_cron_job(&mut self) {
        self.log("cron");
        self.leadership.cron_due = self.cluster.now();
        for at in self.running() {
            let mut job = Program::new("cron", Some(Duration::ZERO));
            job.options.is_cron = true;
            job.options.answer_timeout = self.tolerance() + self.longest_lease() + secs(15);
            self.hosts[at].programs.push(job);
        }
    }

    /// Exactly one host must run the cron job.
    pub(super) fn finish_cron_job(&mut self) {
        self.within(
            self.longest_lease() + secs(15),
            "a host has the cron job",
            |run| {
                run.programs()
                    .any(|(_, of)| of.is_cron_job() && of.hold.is_some())
            },
        );
        let runs = self
            .programs()
            .filter(|(_, of)| of.is_cron_job() && of.hold.is_some());
        let runs: Vec<_> = runs
            .filter_map(|(at, of)| {
                Some((
                    self.hosts[at].pid,
                    (of.lock.name.clone(), of.hold.as_ref()?.token),
                ))
            })
            .collect();
        assert_eq!(runs.len(), 1, "the runs of a cron job");
        let (pid, held) = runs[0].clone();
        let end = self.cluster.now() + secs(15);
        let mut answer = Some(Err(LockError::NoCoordinator));
        while answer == Some(Err(LockError::NoCoordinator)) && self.cluster.now() < end {
            let age = self.cluster.now().since(self.leadership.cron_due);
            let ticket = self.cluster.begin_run(pid, held.clone(), secs(2), age);
            answer = (0..1_000).find_map(|_| {
                self.run(TICK);
                self.cluster.take_run(pid, ticket)
            });
        }
        assert!(
            matches!(answer, Some(Ok(muster_swim::RunDecision::Start))),
            "the cron job starts: {answer:?}"
        );
        self.within(
            self.longest_lease() + secs(15),
            "the cron job is decided",
            |run| {
                run.programs()
                    .all(|(_, of)| !of.is_cron_job() || of.is_skipped || of.hold.is_some())
            },
        );
        let holders = self
            .programs()
            .filter(|(_, of)| of.is_cron_job() && of.hold.is_some());
        assert_eq!(holders.count(), 1, "the others skip it");
        for host in &mut self.hosts {
            if let Some(mut job) = host.programs.pop_if(|of| of.is_cron_job()) {
                job.release(&mut self.cluster);
            }
        }
        self.run(TICK);
    }
}
