//! Runs a scenario: advances through its phases, and executes its steps when they are due.

use std::collections::BTreeMap;
use std::time::Duration;

use super::cuts::{ActiveCut, Sides};
use super::faults::ActiveFault;
use super::jobs::Jobs;
use super::measure::Measure;
use super::{Fault, Outcome, Scenario, ScenarioError, ServiceOutcome, Step, Whom};
use crate::agreement::readmission_wait;
use crate::base::{ProtocolSettings, Time};
use crate::node::Stop;
use crate::runtime::State;
use crate::sim::network::Faults;
use crate::sim::{Cluster, Condition, Launch, Options, Pid};

/// What a run records in addition to its outcome.
#[derive(Clone, Copy, Debug)]
pub struct RunOptions {
    /// Whether to record a [`Series`](super::Series).
    pub series: bool,
    /// Whether to check the per-step properties. Memory use then grows with the square of the
    /// number of members.
    pub watch: bool,
    /// The number of trace lines to keep.
    pub trace_lines: usize,
}

impl Default for RunOptions {
    fn default() -> RunOptions {
        RunOptions {
            series: false,
            watch: true,
            trace_lines: 0,
        }
    }
}

/// A run in progress. Call [`Run::advance`] until it returns false, and then [`Run::finish`].
#[derive(Debug)]
pub struct Run {
    pub(super) scenario: Scenario,
    pub(super) cluster: Cluster,
    phase: Phase,
    /// The scheduled actions, ordered by time and then by insertion.
    plan: BTreeMap<(Time, u64), Due>,
    planned: u64,
    /// The members that each step chose, which its repetitions reuse.
    pub(super) drawn: Vec<Option<Sides>>,
    /// The current process of each member, by member number.
    pub(super) members: Vec<Pid>,
    /// The active faults of each member, which ensures that each fault is ended once.
    pub(super) lasting: Vec<Vec<ActiveFault>>,
    /// The active cuts.
    pub(super) cuts: Vec<ActiveCut>,
    pub(super) measure: Measure,
    pub(super) jobs: Option<Jobs>,
    pub(super) confines_network_steps: bool,
}

/// A phase of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Phase {
    /// The members are joining, and have until this time to agree.
    Settling {
        until: Time,
    },
    /// The idle time after the members agreed or ran out of time.
    Quiet {
        until: Time,
    },
    /// The steps are running.
    Measured {
        from: Time,
        until: Time,
    },
    /// The faults have ended.
    Recovery {
        until: Time,
    },
    Over,
}

#[derive(Clone, Debug)]
pub(super) enum Due {
    /// Start the next member.
    Launch,
    /// Run a step. The fields are the step's index and the number of the occurrence.
    Step(usize, u32),
    /// Begin or end a fault. The fields are the step's index and the member's number.
    Begin(usize, usize),
    End(usize, usize),
    /// Take the per-second measurements.
    Second,
    /// Add a sample to the series.
    Sample,
}

/// Virtual time that passes in one call of [`Run::advance`].
const SLICE: Duration = Duration::from_millis(100);

/// The interval for checking whether all members agree.
const LOOK: Duration = Duration::from_millis(10);

/// The number of seeds that a joining member gets while `n0` is down.
const SEEDS: usize = 3;

/// The number of samples in a series.
const SAMPLES: u32 = 200;

impl Run {
    /// Starts a run of `scenario` from `seed`. For an invalid scenario, returns the first error.
    /// [`Scenario::check`] returns all of them.
    pub fn new(scenario: &Scenario, seed: u64, options: RunOptions) -> Result<Run, ScenarioError> {
        Run::with_settings(
            scenario,
            scenario.config.clone().into(),
            seed,
            options,
            false,
        )
    }

    /// Like [`Run::new`], but starts with a formed cluster ([`Cluster::form`]). The per-step
    /// properties are not checked, regardless of [`RunOptions::watch`].
    pub fn formed(
        scenario: &Scenario,
        seed: u64,
        options: RunOptions,
    ) -> Result<Run, ScenarioError> {
        Run::with_settings(
            scenario,
            scenario.config.clone().into(),
            seed,
            options,
            true,
        )
    }

    /// Like [`Run::new`] or [`Run::formed`], with the outage tolerance of `settings`.
    pub fn with_settings(
        scenario: &Scenario,
        settings: ProtocolSettings,
        seed: u64,
        options: RunOptions,
        is_formed: bool,
    ) -> Result<Run, ScenarioError> {
        let options = RunOptions {
            watch: options.watch && !is_formed,
            ..options
        };
        let expected = if is_formed { 0 } else { scenario.members };
        let mut run = Run::empty(scenario, seed, options, expected)?;
        run.cluster.set_tolerance(settings);
        if is_formed {
            (0..scenario.members).for_each(|_| run.launch());
            run.cluster.form();
            run.settle_from(Time::ZERO);
        } else {
            run.begin();
        }
        Ok(run)
    }

    /// A run without members. Each node will reserve space for `expected` members.
    fn empty(
        scenario: &Scenario,
        seed: u64,
        options: RunOptions,
        expected: usize,
    ) -> Result<Run, ScenarioError> {
        if let Some(error) = scenario.check().into_iter().next() {
            return Err(error);
        }
        let cluster = Cluster::new(
            seed,
            Options {
                faults: scenario.network.clone(),
                watch: options.watch,
                fail_fast: false,
                every_step: false,
                expected,
                news: true,
                trace_lines: options.trace_lines,
                says_hash: false,
            },
        );
        Ok(Run {
            phase: Phase::Settling { until: Time::ZERO },
            cluster,
            plan: BTreeMap::new(),
            planned: 0,
            drawn: vec![None; scenario.steps.len()],
            members: Vec::new(),
            lasting: Vec::new(),
            cuts: Vec::new(),
            jobs: None,
            confines_network_steps: false,
            measure: Measure::new(seed, options.series, is_clean(scenario), scenario),
            scenario: scenario.clone(),
        })
    }

    /// Advances the run by a slice of virtual time. Returns false when the run is over.
    pub fn advance(&mut self) -> bool {
        let end = self.cluster.now() + SLICE;
        while self.phase != Phase::Over {
            let next = self.plan.first_key_value().map(|((at, _), _)| *at);
            let stop = next.map_or(end, |next| next.min(end)).min(self.phase_end());
            self.cluster.run_for(stop - self.cluster.now());
            self.measure.read(&mut self.cluster);
            if let Some(jobs) = &mut self.jobs {
                jobs.read(&mut self.cluster);
            }
            while let Some(entry) = self.plan.first_entry()
                && entry.key().0 <= stop
            {
                let due = entry.remove();
                self.execute(due);
            }
            self.advance_phase();
            if stop == end {
                break;
            }
        }
        self.phase != Phase::Over
    }

    /// The progress from 0 to 1, in virtual time, assuming that the run does not end early.
    pub fn progress(&self) -> f64 {
        let start = &self.scenario.start;
        let others = self.scenario.members.saturating_sub(1) as u32;
        let joining = start.head_start + start.spacing * others;
        let quiet = start.settle.as_ref().map_or(Duration::ZERO, |s| s.quiet);
        let whole = (joining + quiet + self.scenario.duration).as_secs_f64();
        let done = match self.phase {
            Phase::Settling { .. } | Phase::Quiet { .. } => {
                self.cluster.now().since(Time::ZERO).min(joining + quiet)
            }
            Phase::Measured { from, .. } => joining + quiet + self.cluster.now().since(from),
            Phase::Recovery { .. } | Phase::Over => return 1.0,
        };
        (done.as_secs_f64() / whole.max(1e-9)).min(1.0)
    }

    /// Returns the outcome. If the run is not over, it covers the run so far.
    pub fn finish(self) -> Outcome {
        self.measure.finish(&self.cluster)
    }

    /// How soon the faulty members were out of service, in the run so far.
    pub fn service(&self) -> ServiceOutcome {
        self.measure.service()
    }

    /// The last lines of the trace.
    pub fn trace(&self) -> impl Iterator<Item = &str> {
        self.cluster.last_lines()
    }

    // Phases

    fn begin(&mut self) {
        let start = self.scenario.start.clone();
        self.launch();
        let first = Time::ZERO + start.head_start;
        let mut last = Time::ZERO;
        for other in 1..self.scenario.members {
            last = first + start.spacing * (other as u32 - 1);
            self.plan(last, Due::Launch);
        }
        self.measure.others_start(first);
        self.settle_from(last);
    }

    /// Enters the first phase. `last` is when the last member starts.
    fn settle_from(&mut self, last: Time) {
        match &self.scenario.start.settle {
            Some(settle) => {
                let until = last + settle.within;
                self.phase = Phase::Settling { until };
            }
            None => self.begin_measured(),
        }
    }

    fn phase_end(&self) -> Time {
        let look = self.cluster.now() + LOOK;
        match self.phase {
            Phase::Settling { until } | Phase::Recovery { until } => until.min(look),
            Phase::Measured { until, .. } if self.scenario.end_when_agreed => until.min(look),
            Phase::Quiet { until } | Phase::Measured { until, .. } if self.jobs.is_some() => {
                until.min(look)
            }
            Phase::Quiet { until } | Phase::Measured { until, .. } => until,
            Phase::Over => self.cluster.now(),
        }
    }

    fn advance_phase(&mut self) {
        let now = self.cluster.now();
        match self.phase {
            Phase::Settling { until } => {
                let all = self.members.len() == self.scenario.members;
                let agreed = all && self.agrees();
                if agreed {
                    self.measure.settled(now);
                }
                if agreed || now >= until {
                    let settle = self.scenario.start.settle.as_ref();
                    let quiet = settle.map_or(Duration::ZERO, |settle| settle.quiet);
                    self.phase = Phase::Quiet { until: now + quiet };
                    self.start_jobs();
                }
            }
            Phase::Quiet { until } if now >= until => self.begin_measured(),
            Phase::Measured { until, .. } => {
                if self.scenario.start.settle.is_none()
                    && self.members.len() == self.scenario.members
                    && !self.measure.has_settled()
                    && self.agrees()
                {
                    self.measure.settled(now);
                    self.start_jobs();
                }
                let over = self.scenario.end_when_agreed && self.steps_are_over() && self.agrees();
                if over || now >= until {
                    self.end_measured();
                }
            }
            Phase::Recovery { until } => {
                let agreed = self.agrees();
                if agreed || now >= until {
                    self.measure.end_recovery(agreed, &self.cluster);
                    self.phase = Phase::Over;
                }
            }
            Phase::Quiet { .. } | Phase::Over => {}
        }
    }

    /// Whether the running members agree that exactly they are present. With verdicts, they must
    /// also have the same view. Without a quorum the view is frozen, so a degraded member stays
    /// degraded.
    fn agrees(&self) -> bool {
        let cluster = &self.cluster;
        let mut members = self.members.iter().map(|pid| cluster.condition(*pid));
        if members.all(|condition| {
            matches!(
                condition,
                Condition::Crashed | Condition::Stopped(Stop::Left, _)
            )
        }) {
            // Nobody is left who could disagree.
            return true;
        }
        if !self.scenario.config.parts.verdicts {
            cluster.agrees()
        } else if cluster.has_quorum() {
            cluster.is_unanimous() && cluster.agrees()
        } else {
            cluster.holds_one_view() && cluster.agrees_on(&[State::Alive, State::Degraded])
        }
    }

    fn begin_measured(&mut self) {
        let from = self.cluster.now();
        let until = from + self.scenario.duration;
        self.phase = Phase::Measured { from, until };
        self.measure.begin(&self.cluster);
        for step in 0..self.scenario.steps.len() {
            let at = from + self.scenario.steps[step].at;
            self.plan(at, Due::Step(step, 0));
        }
        self.plan(from + Duration::from_secs(1), Due::Second);
        self.plan(from, Due::Sample);
    }

    fn steps_are_over(&self) -> bool {
        let still = |due: &Due| !matches!(due, Due::Second | Due::Sample);
        !self.plan.values().any(still) && self.is_calm()
    }

    fn end_measured(&mut self) {
        self.plan.clear();
        self.measure.end(&self.cluster);
        let Some(within) = self.scenario.agree_within else {
            self.phase = Phase::Over;
            return;
        };
        self.end_all();
        let config = &self.scenario.config;
        let readmission = match self.measure.most_removals() {
            // `agree_within` already allows for the first readmission delay.
            0 | 1 => Duration::ZERO,
            removals => readmission_wait(config.readmission, removals),
        };
        let until = self.cluster.now() + within + readmission;
        self.phase = Phase::Recovery { until };
    }

    // Scheduled actions

    pub(super) fn plan(&mut self, at: Time, due: Due) {
        self.planned += 1;
        self.plan.insert((at, self.planned), due);
    }

    fn execute(&mut self, due: Due) {
        let now = self.cluster.now();
        match due {
            Due::Launch => self.launch(),
            Due::Step(step, time) => self.occur(step, time),
            Due::Begin(step, member) => self.begin_fault(step, member),
            Due::End(step, member) => self.end_fault(step, member),
            Due::Second => {
                self.measure.second(&self.cluster);
                self.plan(now + Duration::from_secs(1), Due::Second);
            }
            Due::Sample => {
                // A run that ends on agreement may end very early, so sample it more often.
                let open = self.scenario.end_when_agreed;
                let samples = if open { SAMPLES * 20 } else { SAMPLES };
                let step = (self.scenario.duration / samples).max(SLICE);
                if self.measure.sample(&self.cluster, step) {
                    self.plan(now + step, Due::Sample);
                }
            }
        }
    }

    fn launch(&mut self) {
        let number = self.members.len();
        let mut launch = Launch::numbered(number).config(self.scenario.config.clone());
        for other in self.seeds_of(number) {
            launch = launch.seed(Launch::numbered(other).addr);
        }
        let name = launch.name.clone();
        let pid = self.cluster.launch(launch);
        self.members.push(pid);
        self.lasting.push(Vec::new());
        self.measure.member(name.as_str(), pid, self.cluster.now());
    }

    /// The seeds for a new member: `n0`, or other running members while `n0` is down.
    fn seeds_of(&self, number: usize) -> Vec<usize> {
        let up = (1..number).filter(|other| self.is_up(*other));
        let others: Vec<usize> = up.take(SEEDS).collect();
        if number == 0 {
            Vec::new()
        } else if self.is_up(0) || others.is_empty() {
            vec![0]
        } else {
            others
        }
    }

    /// Runs one occurrence of a step, and schedules the next.
    fn occur(&mut self, number: usize, time: u32) {
        let now = self.cluster.now();
        let step = self.scenario.steps[number].clone();
        if let Fault::Network(faults) = &step.what {
            if !self.is_confined(number) {
                self.drawn[number] = Some(self.sides(&Whom::All, None));
            } else if step.redraw || self.drawn[number].is_none() {
                self.drawn[number] = Some(self.sides(&step.whom, None));
            }
            self.set_network(number, faults);
            if let Some(lasts) = step.lasts {
                self.plan(now + lasts, Due::End(number, 0));
            }
        } else if step.what == Fault::Join {
            let count = match step.whom {
                Whom::Some(count) => count,
                Whom::All | Whom::Named(_) | Whom::Share(_) => self.chosen(&step.whom, &[]).len(),
            };
            for place in 0..count {
                self.plan(now + step.spacing * place as u32, Due::Launch);
            }
        } else {
            let sides = match self.drawn[number].take().filter(|_| !step.redraw) {
                Some(sides) => sides,
                None => self.sides(&step.whom, step.what.others()),
            };
            if step.what == Fault::Partition {
                self.begin_partition(number, &sides.these);
            } else if step.what.others().is_some() {
                self.begin_cut(number, &sides, step.lasts);
            } else {
                for (place, member) in sides.these.iter().enumerate() {
                    self.plan(
                        now + step.spacing * place as u32,
                        Due::Begin(number, *member),
                    );
                }
            }
            self.drawn[number] = Some(sides);
        }
        if let (Some(jobs), Some(sides)) = (&mut self.jobs, &self.drawn[number]) {
            jobs.affected.extend(&sides.these);
        }
        let next = time + 1;
        if let Some(every) = step.every
            && step.times.is_none_or(|times| next < times)
            && !matches!(self.phase, Phase::Measured { until, .. } if now + every >= until)
        {
            self.plan(now + every, Due::Step(number, next));
        }
    }

    /// The members that `whom` selects, excluding those in `but`.
    pub(super) fn chosen(&mut self, whom: &Whom, but: &[usize]) -> Vec<usize> {
        let all = self.members.len();
        let fits = |at: &usize| !but.contains(at);
        // A random choice excludes `n0`, and members that are down or paused.
        let able = (1..all).filter(|at| self.is_running(*at) && fits(at));
        match whom {
            Whom::All => (0..all).filter(fits).collect(),
            Whom::Named(names) => {
                let number = |name: &String| name.strip_prefix('n')?.parse().ok();
                let numbers = names.iter().filter_map(number);
                numbers.filter(|at| *at < all && fits(at)).collect()
            }
            Whom::Some(count) => {
                let able: Vec<usize> = able.collect();
                self.cluster.dice().sample(&able, *count)
            }
            Whom::Share(part) => {
                let able: Vec<usize> = able.collect();
                let count = (part * all as f64).ceil() as usize;
                self.cluster.dice().sample(&able, count)
            }
        }
    }

    /// Whether a member's process is running or paused.
    pub(super) fn is_up(&self, member: usize) -> bool {
        match self.cluster.condition(self.members[member]) {
            Condition::Running | Condition::Paused => true,
            Condition::Crashed | Condition::Stopped(..) => false,
        }
    }

    pub(super) fn is_running(&self, member: usize) -> bool {
        *self.cluster.condition(self.members[member]) == Condition::Running
    }
}

/// Whether the network only ever delays packets.
fn is_clean(scenario: &Scenario) -> bool {
    let clean = Faults {
        latency: scenario.network.latency.clone(),
        ..Faults::default()
    };
    let hurts = |step: &Step| step.what.affects_all_together();
    scenario.network == clean && !scenario.steps.iter().any(hurts)
}
