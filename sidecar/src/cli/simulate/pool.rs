//! Runs simulations in parallel on a pool of threads.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use muster_swim::sim::scenario::{Outcome, Run, RunOptions, Scenario, ScenarioError};

use super::progress::Progress;

/// The parameters of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Job<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) seed: u64,
    /// What the outcome should contain.
    pub(super) options: RunOptions,
    /// Whether the run starts with a formed cluster.
    pub(super) formed: bool,
}

impl Job<'_> {
    /// Creates the run, at time zero.
    pub(super) fn start(&self) -> Result<Run, ScenarioError> {
        let start = if self.formed { Run::formed } else { Run::new };
        start(self.scenario, self.seed, self.options)
    }
}

/// An error that prevented the runs from finishing. No results were written.
#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum PoolError {
    /// A run could not start.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A run panicked.
    #[error(
        "the run with seed {seed} panicked (see above), which is a bug in the simulator or the \
         protocol; add --replay {seed} to reproduce it"
    )]
    BrokeOff { seed: u64 },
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
    work_off(jobs, threads, &progress, |job| Ok(job.start()?))
}

/// Work that is done in slices. Tests substitute their own for a [`Run`].
trait Work {
    type Made: Send;

    /// Does one slice. Returns false when the work is finished.
    fn advance(&mut self) -> bool;

    /// The fraction that is done, from 0 to 1.
    fn progress(&self) -> f64;

    /// Returns the result.
    fn finish(self) -> Self::Made;
}

impl Work for Run {
    type Made = Outcome;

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
struct Floor<'a, J, B> {
    jobs: &'a [J],
    begin: B,
    progress: &'a Progress,
    /// The index of the next job to start.
    next: AtomicUsize,
    /// Set when a job fails, so that the others stop early.
    stopped: AtomicBool,
}

fn work_off<J, W, B>(
    jobs: &[J],
    threads: usize,
    progress: &Progress,
    begin: B,
) -> Result<Vec<W::Made>, PoolError>
where
    J: Numbered + Sync,
    W: Work,
    B: Fn(&J) -> Result<W, PoolError> + Sync,
{
    let floor = Floor {
        jobs,
        begin,
        progress,
        next: AtomicUsize::new(0),
        stopped: AtomicBool::new(false),
    };
    let floor = &floor;
    let mut made: Vec<(usize, W::Made)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads.clamp(1, jobs.len().max(1)))
            .map(|_| thread::Builder::new().spawn_scoped(scope, || floor.work()))
            .collect();
        let mut all = Vec::new();
        for worker in workers {
            let worker = worker.map_err(|error| floor.stop(PoolError::Thread(error)))?;
            all.extend(
                worker
                    .join()
                    .expect("jobs panic only on their own threads")?,
            );
        }
        Ok::<_, PoolError>(all)
    })?;
    made.sort_by_key(|(index, _)| *index);
    Ok(made.into_iter().map(|(_, made)| made).collect())
}

impl<J, W, B> Floor<'_, J, B>
where
    J: Numbered + Sync,
    W: Work,
    B: Fn(&J) -> Result<W, PoolError> + Sync,
{
    /// Runs jobs until none are left.
    fn work(&self) -> Result<Vec<(usize, W::Made)>, PoolError> {
        let mut made = Vec::new();
        while !self.stopped.load(Ordering::Relaxed) {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(job) = self.jobs.get(index) else {
                break;
            };
            match self
                .carry_out_apart(job)
                .map_err(|error| self.stop(error))?
            {
                Some(outcome) => made.push((index, outcome)),
                None => break,
            }
        }
        Ok(made)
    }

    /// Runs a job on its own thread, so that a panic message names the seed.
    fn carry_out_apart(&self, job: &J) -> Result<Option<W::Made>, PoolError> {
        let seed = job.number();
        thread::scope(|scope| {
            thread::Builder::new()
                .name(format!("seed {seed}"))
                .spawn_scoped(scope, || self.carry_out(job))
                .map_err(PoolError::Thread)?
                .join()
                .map_err(|_| PoolError::BrokeOff { seed })?
        })
    }

    /// Runs a job. Returns `None` if it was stopped because another job failed.
    fn carry_out(&self, job: &J) -> Result<Option<W::Made>, PoolError> {
        let mut work = (self.begin)(job)?;
        let mut share = self.progress.share();
        while work.advance() {
            if self.stopped.load(Ordering::Relaxed) {
                return Ok(None);
            }
            share.reached(work.progress());
        }
        let made = work.finish();
        share.finished();
        Ok(Some(made))
    }

    /// Tells the other workers to stop, and passes `error` through.
    fn stop(&self, error: PoolError) -> PoolError {
        self.stopped.store(true, Ordering::Relaxed);
        error
    }
}

#[cfg(test)]
mod tests;
