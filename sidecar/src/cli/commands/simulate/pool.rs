//! Runs simulations in parallel on a pool of threads.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use muster_swim::ProtocolSettings;
use muster_swim::sim::scenario::{
    JobFate, Outcome, Run, RunOptions, Scenario, ScenarioError, ServiceOutcome,
};

use super::progress::Progress;

/// The parameters of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Job<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) seed: u64,
    /// What the outcome should contain.
    /// `None` for the outage tolerance of the scenario's preset.
    pub(super) settings: Option<&'a ProtocolSettings>,
    pub(super) options: RunOptions,
    /// Whether the run starts with a formed cluster.
    pub(super) formed: bool,
}

impl Job<'_> {
    /// Creates the run, at time zero.
    pub(super) fn start(&self) -> Result<Run, ScenarioError> {
        let settings = self.settings.cloned();
        let settings = settings.unwrap_or_else(|| self.scenario.config.clone().into());
        let mut run = Run::with_settings(
            self.scenario,
            settings,
            self.seed,
            self.options,
            self.formed,
        )?;
        run.confine_network_steps();
        Ok(run)
    }
}

/// An error that prevented the runs from finishing. No results were written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PoolError {
    /// A run could not start.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A run panicked.
    #[error(
        "the run with seed {seed} panicked (see above), which is a bug in the simulator or the \
         protocol; add --replay {seed} to reproduce it"
    )]
    Panicked { seed: u64 },
    /// A thread could not be created.
    #[error("cannot start a thread for a run: {0}; try a smaller --jobs")]
    Thread(#[source] io::Error),
}

/// Runs all jobs on `threads` threads, and returns the outcomes in the order of the jobs.
///
/// If standard error is a terminal, it shows a progress bar with `title`.
pub(super) fn run_all(
    jobs: &[Job<'_>],
    threads: usize,
    title: &str,
) -> Result<Vec<Outcome>, PoolError> {
    let progress = Progress::on_terminal(title, jobs.len());
    run_jobs(jobs, threads, &progress, |job| Ok(job.start()?))
}

/// Like [`run_all`], with jobs under locks on the members. Returns what became of those.
pub(super) fn run_with_locks(
    jobs: &[Job<'_>],
    threads: usize,
) -> Result<Vec<Vec<JobFate>>, PoolError> {
    let progress = Progress::on_terminal("with locks", jobs.len());
    run_jobs(jobs, threads, &progress, |job| {
        let mut run = job.start()?;
        run.add_jobs();
        Ok(WithLocks(run))
    })
}

/// Like [`run_all`], and also returns how soon the faulty members were out of service.
pub(super) fn run_with_service(
    jobs: &[Job<'_>],
    threads: usize,
    title: &str,
) -> Result<Vec<(ServiceOutcome, Outcome)>, PoolError> {
    let progress = Progress::on_terminal(title, jobs.len());
    run_jobs(jobs, threads, &progress, |job| {
        Ok(WithService(job.start()?))
    })
}

struct WithService(Run);

impl Work for WithService {
    type Output = (ServiceOutcome, Outcome);

    fn advance(&mut self) -> bool {
        self.0.advance()
    }

    fn progress(&self) -> f64 {
        self.0.progress()
    }

    fn finish(self) -> (ServiceOutcome, Outcome) {
        (self.0.service(), self.0.finish())
    }
}

struct WithLocks(Run);

impl Work for WithLocks {
    type Output = Vec<JobFate>;

    fn advance(&mut self) -> bool {
        self.0.advance()
    }

    fn progress(&self) -> f64 {
        self.0.progress()
    }

    fn finish(self) -> Vec<JobFate> {
        self.0.jobs()
    }
}

/// Work that is done in slices. Tests substitute their own for a [`Run`].
trait Work {
    type Output: Send;

    /// Does one slice. Returns false when the work is finished.
    fn advance(&mut self) -> bool;

    /// The fraction that is done, from 0 to 1.
    fn progress(&self) -> f64;

    /// Returns the result.
    fn finish(self) -> Self::Output;
}

impl Work for Run {
    type Output = Outcome;

    fn advance(&mut self) -> bool {
        Run::advance(self)
    }

    fn progress(&self) -> f64 {
        Run::progress(self)
    }

    fn finish(self) -> Outcome {
        Run::finish(self)
    }
}

/// A job with a number that identifies it in error messages.
trait Numbered {
    fn number(&self) -> u64;
}

impl Numbered for Job<'_> {
    fn number(&self) -> u64 {
        self.seed
    }
}

/// The state that the worker threads share.
struct Pool<'a, J, B> {
    jobs: &'a [J],
    begin: B,
    progress: &'a Progress,
    /// The index of the next job to start.
    next: AtomicUsize,
    /// Set when a job fails, so that the others stop early.
    stopped: AtomicBool,
}

fn run_jobs<J, W, B>(
    jobs: &[J],
    threads: usize,
    progress: &Progress,
    begin: B,
) -> Result<Vec<W::Output>, PoolError>
where
    J: Numbered + Sync,
    W: Work,
    B: Fn(&J) -> Result<W, PoolError> + Sync,
{
    let pool = Pool {
        jobs,
        begin,
        progress,
        next: AtomicUsize::new(0),
        stopped: AtomicBool::new(false),
    };
    let pool = &pool;
    let mut outputs: Vec<(usize, W::Output)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads.clamp(1, jobs.len().max(1)))
            .map(|_| thread::Builder::new().spawn_scoped(scope, || pool.work()))
            .collect();
        let mut all = Vec::new();
        for worker in workers {
            let worker = worker.map_err(|error| pool.stop(PoolError::Thread(error)))?;
            all.extend(
                worker
                    .join()
                    .expect("jobs panic only on their own threads")?,
            );
        }
        Ok::<_, PoolError>(all)
    })?;
    outputs.sort_by_key(|(index, _)| *index);
    Ok(outputs.into_iter().map(|(_, outputs)| outputs).collect())
}

impl<J, W, B> Pool<'_, J, B>
where
    J: Numbered + Sync,
    W: Work,
    B: Fn(&J) -> Result<W, PoolError> + Sync,
{
    /// Runs jobs until none are left.
    fn work(&self) -> Result<Vec<(usize, W::Output)>, PoolError> {
        let mut outputs = Vec::new();
        while !self.stopped.load(Ordering::Relaxed) {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(job) = self.jobs.get(index) else {
                break;
            };
            match self
                .run_on_named_thread(job)
                .map_err(|error| self.stop(error))?
            {
                Some(outcome) => outputs.push((index, outcome)),
                None => break,
            }
        }
        Ok(outputs)
    }

    /// Runs a job on its own thread, so that a panic message names the seed.
    fn run_on_named_thread(&self, job: &J) -> Result<Option<W::Output>, PoolError> {
        let seed = job.number();
        thread::scope(|scope| {
            thread::Builder::new()
                .name(format!("seed {seed}"))
                .spawn_scoped(scope, || self.run_job(job))
                .map_err(PoolError::Thread)?
                .join()
                .map_err(|_| PoolError::Panicked { seed })?
        })
    }

    /// Runs a job. Returns `None` if it was stopped because another job failed.
    fn run_job(&self, job: &J) -> Result<Option<W::Output>, PoolError> {
        let mut work = (self.begin)(job)?;
        let mut share = self.progress.share();
        while work.advance() {
            if self.stopped.load(Ordering::Relaxed) {
                return Ok(None);
            }
            share.reached(work.progress());
        }
        let outputs = work.finish();
        share.finished();
        Ok(Some(outputs))
    }

    /// Tells the other workers to stop, and passes `error` through.
    fn stop(&self, error: PoolError) -> PoolError {
        self.stopped.store(true, Ordering::Relaxed);
        error
    }
}

#[cfg(test)]
mod tests;
