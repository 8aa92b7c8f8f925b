//! Distinguishes a slow host from a silent one.

use std::time::Duration;

use crate::cli::support::round_trips::{rounded, setting_for};
use crate::settings::human;

/// With a shorter round trip, no probe fails for being late, unless the tolerance is very short.
const SLOW: Duration = Duration::from_millis(150);

/// Describes the link to a member in this state, if it is slow.
pub(super) fn link_line(state: &str, round_trip: Duration, tolerance: Duration) -> Option<String> {
    let is_too_slow = !tolerance.is_zero() && round_trip > tolerance / 4 * 3;
    let time = rounded(round_trip);
    Some(match state {
        "left" => return None,
        _ if is_too_slow => format!(
            "The link to it was slow when it last answered this host: {time} is too long for the \
             outage tolerance of {}. Repair the link, or set {} on all members.",
            human(tolerance),
            setting_for("outage_tolerance", round_trip * 2)
        ),
        _ if round_trip < SLOW => return None,
        "dead" => {
            format!("Its last answer took {time}, which is tolerated. It then became silent.")
        }
        "alive" => format!(
            "The link to it is slow, not silent: it answers this host in {time}. Probes can fail \
             until their timeouts have adapted. `muster rtt` shows whose link it is."
        ),
        _ => format!("The link to it is slow: its last answer to this host took {time}."),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_host_is_distinguished_from_a_silent_one() {
        let line = |state, ms| link_line(state, Duration::from_millis(ms), Duration::from_secs(2));
        assert_eq!(line("dead", 1), None);
        for (state, ms, expected) in [
            (
                "alive",
                300,
                "slow, not silent: it answers this host in 300 ms",
            ),
            ("dead", 300, "then became silent"),
            ("dead", 3_000, "set outage_tolerance = \"8s\""),
        ] {
            assert!(line(state, ms).unwrap().contains(expected), "{state} {ms}");
        }
    }
}
