//! Why a lock or a shard ends, or was refused.

use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use crate::error::Error;

/// Why the work under a lock or on a shard must stop.
///
/// ```
/// assert_eq!(muster_client::LossReason::NotRenewed.to_string(), "not-renewed");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LossReason {
    /// No renewal arrived in time: the agent or this process was paused, or there is no quorum.
    NotRenewed,
    /// The agent has stopped, and did not restart in time.
    AgentGone,
    /// It moves to another holder. The lease is renewed while the work stops.
    Moved,
    /// An operator has revoked the lock.
    TakenAway,
    /// The work has missed its deadline for progress.
    Stalled,
    /// The member is leaving the cluster, or the worker its group.
    Leaving,
    /// This process has released it.
    Released,
    /// Another reason that the agent has reported, such as `release-timeout`.
    Other(String),
}

impl LossReason {
    /// A stable code, which is the same in all client libraries.
    pub fn as_str(&self) -> &str {
        match self {
            LossReason::NotRenewed => "not-renewed",
            LossReason::AgentGone => "agent-gone",
            LossReason::Moved => "moved",
            LossReason::TakenAway => "taken-away",
            LossReason::Stalled => "stalled",
            LossReason::Leaving => "leaving",
            LossReason::Released => "freed",
            LossReason::Other(code) => code,
        }
    }

    /// Converts the `reason` of a line.
    pub(crate) fn of(code: &str) -> LossReason {
        use LossReason::{Leaving, NotRenewed, Other, Released, Stalled, TakenAway};
        // A paused holder gets one reason, whether the agent or its own clock reports it first.
        if code == "not-read" {
            return NotRenewed;
        }
        let mut known = [NotRenewed, TakenAway, Stalled, Leaving, Released].into_iter();
        let known = known.find(|reason| reason.as_str() == code);
        known.unwrap_or_else(|| Other(code.to_owned()))
    }
}

impl fmt::Display for LossReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// Runs `work` until `loss` completes, which is polled before each of its steps.
pub(crate) async fn run_until<T>(
    loss: impl Future<Output = LossReason>,
    work: impl Future<Output = T>,
) -> Result<T, LossReason> {
    let (mut loss, mut work) = (pin!(loss), pin!(work));
    let step = poll_fn(|context| match loss.as_mut().poll(context) {
        Poll::Ready(reason) => Poll::Ready(Err(reason)),
        Poll::Pending => work.as_mut().poll(context).map(Ok),
    });
    step.await
}

/// The error for a `refused` line. It is the one that the agent returns if it knows the reason
/// before the first line. `full` is the problem for a limit.
pub(crate) fn refusal(reason: &str, detail: &str, full: &str) -> Error {
    let (status, word) = match reason {
        "held" | "drained" => (409, "lock-held"),
        "shard-count" => (409, reason),
        "full" => (429, full),
        "earlier-release" => (501, reason),
        "unsure" => (503, "no-coordinator"),
        "leaving" => (503, "stopping"),
        _ => (503, reason),
    };
    Error::problem(status, word, detail)
}
