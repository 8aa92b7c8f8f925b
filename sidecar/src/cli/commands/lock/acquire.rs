//! Waits for a lock, also while the agent restarts.

use std::path::Path;
use std::time::{Duration, Instant};

use muster_client::{AsyncClient, AsyncLockLines, Error, WantedLock};
use smol::Timer;
use smol::future::{or, pending};

use super::LockArgs;
use crate::cli::output::messages;
use crate::cli::output::notice;
use crate::cli::output::table::printable;
use crate::cli::support::retry::{AGENT_START, RETRY_INTERVAL, is_transient};
use crate::cli::support::unit;
use crate::cli::wrapper::supervisor::Lease;
use crate::shapes::LockLine;

/// How long `--min-hold` retries while it is unknown whether the lock is free. That covers an
/// election and the leases of the previous coordinator.
const UNDECIDED: Duration = Duration::from_secs(15);

/// A lock that is held.
pub(super) struct Acquired {
    pub(super) client: AsyncClient,
    pub(super) lines: AsyncLockLines,
    pub(super) held: LockLine,
}

/// Why the lock was not acquired.
pub(super) enum NotAcquired {
    TimedOut(String),
    Refused(String),
}

/// Why one attempt failed.
enum Failed {
    /// This process was paused while its lease ran out.
    Expired,
    /// The agent may be back soon.
    Restarting(String),
    /// The timeout passed, and no coordinator could say whether the lock is free.
    Undecided(String),
    Final(NotAcquired),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        let text = messages::describe(&error);
        let Error::Refused(problem) = &error else {
            return match is_transient(&error) {
                true => Failed::Restarting(text),
                false => Failed::Final(NotAcquired::Refused(text)),
            };
        };
        match problem.kind.trim_start_matches("urn:muster:problem:") {
            "stopping" | "not-ready" => Failed::Restarting(text),
            "no-coordinator" => Failed::Undecided(text),
            "lock-held" => Failed::Final(NotAcquired::TimedOut(text)),
            _ => Failed::Final(NotAcquired::Refused(text)),
        }
    }
}

/// Waits for the lock; the timeout counts from `since`.
pub(super) async fn wait_for(
    socket: Option<&Path>,
    args: &LockArgs,
    since: Instant,
) -> Result<Acquired, NotAcquired> {
    // Without a quorum, the wait may be long. It must not hold up the host's boot.
    let stand_by = async {
        Timer::after(UNDECIDED).await;
        unit::ready();
        pending().await
    };
    or(request(socket, args, since), stand_by).await
}

async fn request(
    socket: Option<&Path>,
    args: &LockArgs,
    since: Instant,
) -> Result<Acquired, NotAcquired> {
    let timeout = args.timeout.or(args.min_hold.map(|_| Duration::ZERO));
    let left = || timeout.map(|all| all.saturating_sub(since.elapsed()));
    // If every host skipped a job because none knew of another holder, it would not run at all.
    let needs_answer = || args.min_hold.is_some() && since.elapsed() < UNDECIDED;
    let mut waiting = Waiting::default();
    loop {
        match waiting.attempt(socket, args, left()).await {
            Ok(acquired) => return Ok(acquired),
            Err(Failed::Expired) => {}
            Err(Failed::Undecided(_)) if needs_answer() => {}
            Err(Failed::Undecided(why)) => return Err(NotAcquired::TimedOut(why)),
            Err(Failed::Final(why)) => return Err(why),
            Err(Failed::Restarting(why)) => {
                let is_over = left() == Some(Duration::ZERO) && !needs_answer();
                if !waiting.has_seen_agent && (is_over || since.elapsed() > AGENT_START) {
                    return Err(NotAcquired::Refused(why));
                }
                if is_over {
                    return Err(NotAcquired::TimedOut(why));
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

    async fn attempt(
        &mut self,
        socket: Option<&Path>,
        args: &LockArgs,
        left: Option<Duration>,
    ) -> Result<Acquired, Failed> {
        let wanted = WantedLock::new(&args.name).with_value(&args.value);
        let wanted = match left {
            Some(left) => wanted.within(left),
            None => wanted,
        };
        let client = AsyncClient::find(socket)?;
        let mut lines = client.lock(&wanted).await?;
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
                    self.report(describe_wait(&args.name, &line));
                    // A standby has started, although its command may never be needed.
                    if line.holder.is_some() || line.reason.as_deref() == Some("drained") {
                        unit::ready();
                    }
                }
                _ => {
                    let why = line.detail.unwrap_or_default();
                    return Err(match line.reason.as_deref() {
                        Some("leaving") => Failed::Restarting(why),
                        Some("unsure" | "no-coordinator") => Failed::Undecided(why),
                        Some(_) | None => Failed::Final(NotAcquired::TimedOut(why)),
                    });
                }
            }
        }
    }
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
            "waiting for {name}: the coordinator is new, and needs a few seconds to learn whether \
             it is held"
        ),
        (None, None) => {
            format!("waiting for {name}: no coordinator answers yet; see `muster status`")
        }
    }
}
