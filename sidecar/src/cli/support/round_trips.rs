//! How `doctor` and `explain` write round trips, and the settings that they need.

use std::time::Duration;

/// `0.3 ms` or `1500 ms`.
pub(crate) fn rounded(time: Duration) -> String {
    let decimals = usize::from(time < Duration::from_millis(10));
    format!("{:.decimals$} ms", time.as_secs_f64() * 1e3)
}

/// A line for the settings file, with a margin of at least a quarter over `needed`.
pub(crate) fn setting_for(name: &str, needed: Duration) -> String {
    match needed.as_millis() * 5 / 4 {
        millis @ ..=900 => format!("{name} = \"{}ms\"", millis.next_multiple_of(100)),
        millis => format!("{name} = \"{}s\"", millis.div_ceil(1000)),
    }
}
