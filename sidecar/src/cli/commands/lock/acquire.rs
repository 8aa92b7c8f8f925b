//! Waits for a lock, also while the agent restarts.

use std::ffi::OsStr;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_client::{AsyncClient, Error, WantedLock};
use muster_swim::limits::FAILURE_BYTES;
use smol::Timer;
use smol::future::{or, pending};

use super::cron::UNDECIDED;
use super::outcome::{Acquired, NotAcquired};
use super::{Job, LockArgs};
use crate::cli::output::messages;
use crate::cli::output::notice;
use crate::cli::output::table::printable;
use crate::cli::support::retry::{AGENT_START, RETRY_INTERVAL};
use crate::cli::support::unit;
use crate::cli::wrapper::supervisor::Lease;
use crate::shapes::{DRAINED, LockLine};

/// How often a waiter with `--port` checks whether its member is drained.
const DRAIN_CHECK: Duration = Duration::from_millis(500);

/// Why one attempt failed.
enum Failed {
    /// This process was paused while its lease ran out.
    Expired,
    /// The agent may be back soon.
    Restarting(String),
    /// The timeout passed, and no coordinator could say whether the lock is free.
    Undecided(String),
    /// This member is drained, or the candidate is not eligible.
    PassedOver(String),
    /// The candidate's eligibility has changed, which takes a new request.
    Changed(Result<(), String>),
    Final(NotAcquired),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        let text = messages::describe(&error);
        if error.is_problem("no-coordinator") {
            Failed::Undecided(text)
        } else if error.is_transient() {
            Failed::Restarting(text)
        } else if error.is_problem("drained") {
            Failed::PassedOver(text)
        } else if error.is_problem("lock-held") {
            Failed::Final(NotAcquired::TimedOut(text))
        } else {
            Failed::Final(NotAcquired::Refused(text))
        }
    }
}

/// Waits for the lock; the timeout counts from `since`.
pub(super) async fn wait_for(
    socket: Option<&Path>,
    job: &Job<'_>,
    since: Instant,
) -> Result<Acquired, NotAcquired> {
    // Without a quorum, the wait may be long. It must not hold up the host's boot.
    let stand_by = async {
        Timer::after(UNDECIDED).await;
        unit::ready();
        pending().await
    };
    or(request(socket, job, since), stand_by).await
}

async fn request(
    socket: Option<&Path>,
    job: &Job<'_>,
    since: Instant,
) -> Result<Acquired, NotAcquired> {
    let args = job.args;
    let timeout = args.timeout.or(args.min_hold.map(|_| Duration::ZERO));
    let left = || timeout.map(|all| all.saturating_sub(since.elapsed()));
    let (mut waiting, cron) = (Waiting::default(), job.cron);
    // A cron job that no host may have run must not end like one that another host ran.
    let not_started = match cron {
        Some(_) => NotAcquired::Refused,
        None => NotAcquired::TimedOut,
    };
    // If every host skipped a job because none knew of another holder, it would not run at all.
    let needs_answer = || cron.is_some_and(|cron| since.elapsed() < cron.patience());
    let mut needs_settings = true;
    loop {
        if let Some(cron) = cron.filter(|_| needs_settings)
            && let Ok(client) = AsyncClient::find(socket)
            && let Ok(status) = client.status().await
        {
            waiting.has_seen_agent = true;
            cron.note_settings(&status);
            waiting.answer_by = Some(since + cron.patience());
        }
        let outcome = waiting.attempt_while_unchanged(socket, job, left()).await;
        let is_undecided = matches!(outcome, Err(Failed::Undecided(_)));
        waiting.has_seen_agent |= is_undecided && cron.is_some();
        // An agent that has just started may not have known the cluster's timing.
        needs_settings = is_undecided
            || matches!(outcome, Err(Failed::Restarting(_)))
            || waiting.answer_by.is_none();
        match outcome {
            Ok(mut acquired) => {
                let Some(cron) = cron else {
                    return Ok(acquired);
                };
                match cron.begin(&mut acquired).await {
                    Some(decision) => return decision.map(|()| acquired),
                    None if needs_answer() || left() != Some(Duration::ZERO) => {}
                    None => return Err(NotAcquired::lost()),
                }
            }
            Err(Failed::Expired) => {}
            Err(Failed::Changed(eligibility)) => {
                waiting.eligibility = Some(eligibility);
                continue;
            }
            Err(Failed::Undecided(_)) if needs_answer() => {}
            Err(Failed::PassedOver(why)) if left() != Some(Duration::ZERO) => {
                waiting.report(format!("waiting for {}: {why}", printable(&args.name)));
                unit::ready();
                Timer::after(DRAIN_CHECK).await;
            }
            Err(Failed::PassedOver(why)) if cron.is_some() => {
                return Err(NotAcquired::PassedOver(why));
            }
            Err(Failed::Undecided(why) | Failed::PassedOver(why)) => return Err(not_started(why)),
            // The holder may be this job's own earlier request, whose release is under way.
            Err(Failed::Final(NotAcquired::TimedOut(_)))
                if needs_answer() && cron.is_some_and(|of| of.has_unstarted_run()) => {}
            Err(Failed::Final(why)) => return Err(why),
            Err(Failed::Restarting(why)) => {
                let is_over = left() == Some(Duration::ZERO) && !needs_answer();
                if !waiting.has_seen_agent && (is_over || since.elapsed() > AGENT_START) {
                    return Err(NotAcquired::Refused(why));
                }
                if is_over {
                    return Err(not_started(why));
                }
                let name = printable(&args.name);
                waiting.report(match waiting.has_seen_agent {
                    true => format!("the agent is gone; waiting for it, and then for {name}"),
                    false => format!("no agent answers; waiting a few seconds to request {name}"),
                });
            }
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}

#[derive(Default)]
struct Waiting {
    has_seen_agent: bool,
    last_report: String,
    /// The result of `--eligible`, if that has just run.
    eligibility: Option<Result<(), String>>,
    /// Why the present request is ineligible.
    ineligible: Option<String>,
    /// Until then, a cron job does not withdraw an unanswered request. It may have been granted,
    /// and then the other hosts have skipped the job.
    answer_by: Option<Instant>,
}

impl Waiting {
    fn report(&mut self, what: String) {
        if self.last_report != what {
            notice!("{what}");
            unit::set_status(&what);
            if self.last_report.is_empty() {
                unit::delay_start(UNDECIDED);
            }
            self.last_report = what;
        }
    }

    async fn attempt_while_unchanged(
        &mut self,
        socket: Option<&Path>,
        job: &Job<'_>,
        left: Option<Duration>,
    ) -> Result<Acquired, Failed> {
        let Some(check) = &job.eligibility else {
            return self.attempt_unless_drained(socket, job.args, left).await;
        };
        let (began, client) = (Instant::now(), AsyncClient::find(socket)?);
        let variables = [
            ("MUSTER_SOCKET", client.socket().as_os_str()),
            ("MUSTER_LOCK", OsStr::new(&job.args.name)),
        ];
        let before = match self.eligibility.take() {
            Some(result) => result,
            None => check.check(&variables).await,
        };
        self.ineligible = before.clone().err();
        let left = left.map(|left| left.saturating_sub(began.elapsed()));
        let changed = async {
            Err(Failed::Changed(
                check.next_change(&before, &variables).await,
            ))
        };
        match (
            or(self.attempt_unless_drained(socket, job.args, left), changed).await,
            &before,
        ) {
            (Err(Failed::Undecided(_) | Failed::Final(NotAcquired::TimedOut(_))), Err(why)) => {
                Err(Failed::PassedOver(not_eligible(why)))
            }
            (outcome, _) => outcome,
        }
    }

    /// A drained member lists no endpoint, so a holder with `--port` could not serve there.
    async fn attempt_unless_drained(
        &mut self,
        socket: Option<&Path>,
        args: &LockArgs,
        left: Option<Duration>,
    ) -> Result<Acquired, Failed> {
        if args.endpoint.port().is_none() {
            return self.attempt(socket, args, left).await;
        }
        let client = AsyncClient::find(socket)?;
        // With `--locks`, the coordinator passes the request over.
        let check = async || match client.status().await {
            Ok(status) if status.draining && !status.draining_locks => {
                Err(Failed::PassedOver(DRAINED.to_owned()))
            }
            Ok(_) | Err(_) => Ok(()),
        };
        check().await.inspect_err(|_| self.has_seen_agent = true)?;
        let drained = async {
            loop {
                Timer::after(DRAIN_CHECK).await;
                check().await?;
            }
        };
        or(self.attempt(socket, args, left), drained).await
    }

    async fn attempt(
        &mut self,
        socket: Option<&Path>,
        args: &LockArgs,
        left: Option<Duration>,
    ) -> Result<Acquired, Failed> {
        let wanted = WantedLock::new(&args.name).with_value(&args.value);
        let mut wanted = wanted.with_priority(args.priority.into());
        if let Some(why) = &self.ineligible {
            wanted = wanted.ineligible(why.chars().take(FAILURE_BYTES).collect::<String>());
        }
        if args.min_hold.is_some() {
            wanted = wanted.for_cron_job();
        }
        if let Some(time) = args.time_to_stop() {
            wanted = wanted.with_stop_timeout(time);
        }
        if let Some(left) = left {
            wanted = wanted.within(left);
        }
        let client = AsyncClient::find(socket)?;
        let (mut asking, now) = (client.clone(), Instant::now());
        if let Some(end) = self.answer_by.filter(|_| self.ineligible.is_none()) {
            let time = (end - now).saturating_sub(left.unwrap_or_default());
            wanted = wanted.with_answer_timeout(time);
            asking = asking.with_timeout(time + client.timeout());
        }
        let mut lines = asking.lock_lines(&wanted).await?;
        self.has_seen_agent = true;
        loop {
            let Some(line) = lines.next().await? else {
                return Err(Failed::Restarting("the agent closed the request".into()));
            };
            match &*line.state {
                "held" if Lease::of_lock(&line, lines.get_mut()).is_nearly_over() => {
                    return Err(Failed::Expired);
                }
                "held" => {
                    return Ok(Acquired {
                        client,
                        lines,
                        held: line,
                    });
                }
                "waiting" => {
                    self.report(match &self.ineligible {
                        Some(why) => format!(
                            "waiting for {}: {}",
                            printable(&args.name),
                            not_eligible(why)
                        ),
                        None => describe_wait(&args.name, &line),
                    });
                    // A standby has started, although its command may never be needed.
                    if line.holder.is_some() || line.reason.is_some() {
                        unit::ready();
                    }
                }
                _ => {
                    let why = line.detail.unwrap_or_default();
                    return Err(match line.reason.as_deref() {
                        Some("leaving") => Failed::Restarting(why),
                        Some("drained") => Failed::PassedOver(why),
                        Some("unsure" | "no-coordinator") => Failed::Undecided(why),
                        Some(_) | None => Failed::Final(NotAcquired::TimedOut(why)),
                    });
                }
            }
        }
    }
}

fn not_eligible(why: &str) -> String {
    format!("this candidate is not eligible, because {}", printable(why))
}

fn describe_wait(name: &str, line: &LockLine) -> String {
    let name = printable(name);
    match (&line.holder, line.ahead) {
        _ if line.reason.as_deref() == Some("drained") => {
            format!(
                "waiting for {name}: {}",
                line.detail.as_deref().unwrap_or_default()
            )
        }
        (Some(holder), _) => format!("waiting for {name}, which is held on {}", printable(holder)),
        (None, Some(_)) => format!(
            "waiting for {name}: the coordinator is new, and needs up to a lease to learn whether \
             it is held, or this member waits for its readmission"
        ),
        (None, None) => {
            format!("waiting for {name}: no coordinator answers yet; see `muster status`")
        }
    }
}
