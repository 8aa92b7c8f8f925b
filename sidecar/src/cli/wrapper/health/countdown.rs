//! A timer that does not count the time for which this process or its host was paused. The command
//! was then paused too, and must not be blamed for that.

use std::time::{Duration, Instant};

use smol::Timer;

/// The most that a pause counts.
const STEP: Duration = Duration::from_millis(200);

pub(super) struct Countdown {
    left: Duration,
    step: Duration,
    counted_at: Instant,
}

impl Countdown {
    pub(super) fn new(time: Duration) -> Countdown {
        Countdown {
            left: time,
            step: STEP.min(time / 4),
            counted_at: Instant::now(),
        }
    }

    pub(super) fn left(&self) -> Duration {
        self.left
    }

    /// The future is cancel-safe.
    pub(super) async fn expiry(&mut self) {
        while !self.left.is_zero() {
            let step = self.step.clamp(Duration::from_millis(1), STEP);
            Timer::at(self.counted_at + step).await;
            (self.left, self.counted_at) = (self.left.saturating_sub(step), Instant::now());
        }
    }
}
