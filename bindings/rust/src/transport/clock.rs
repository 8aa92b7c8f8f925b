//! Leases and deadlines cross the socket as readings of `CLOCK_BOOTTIME`, which need not be the
//! same clock on both sides.
//!
//! The client sends the offset of its time namespace, and the agent converts all times with it. The
//! agent also returns its current time, converted the same way. If that is not between the request
//! and the response, the clocks differ for another reason, and no time can be trusted.

use std::io;

use rustix::time::{ClockId, clock_gettime};

use crate::error::Error;
use crate::http::Head;

/// Far below the part of a lease that a holder keeps in reserve.
const TOLERANCE_SECONDS: f64 = 0.02;

/// The header line of a request whose response may contain times.
pub(crate) fn offset_header() -> String {
    let nanos = muster_peer::boot_clock_offset();
    format!("muster-clock-offset: {nanos}\r\n")
}

/// Compares the clocks once for each response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClockCheck {
    /// The request was sent at this time.
    Pending(f64),
    Same,
    /// The agent's clock is ahead by at least this many seconds; behind, if negative.
    Differs(f64),
}

impl ClockCheck {
    /// Call this before the request is sent.
    pub(crate) fn start() -> ClockCheck {
        ClockCheck::Pending(now())
    }

    /// Call this as soon as the head of the response has arrived.
    pub(crate) fn verify(&mut self, head: &Head) -> Result<(), Error> {
        if let ClockCheck::Pending(sent) = *self {
            let agent = head.header("muster-clock").and_then(|at| at.parse().ok());
            let skew = agent.map_or(0.0, |at: f64| at - at.min(now()).max(sent));
            *self = match skew.abs() > TOLERANCE_SECONDS {
                true => ClockCheck::Differs(skew),
                false => ClockCheck::Same,
            };
        }
        let ClockCheck::Differs(skew) = *self else {
            return Ok(());
        };
        let direction = if skew > 0.0 { "ahead of" } else { "behind" };
        let why = format!(
            "its CLOCK_BOOTTIME is {:.1} s {direction} that of this process, so leases and \
             deadlines would be wrong. Run both on the same kernel; in a time namespace, mount /proc",
            skew.abs()
        );
        Err(Error::System {
            what: "use the agent's clock",
            error: io::Error::other(why),
        })
    }
}

/// `CLOCK_BOOTTIME`, in seconds.
pub(crate) fn now() -> f64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}
