//! The time namespace of this process.

use std::cell::Cell;
use std::fs;
use std::time::{Duration, SystemTime};

use crate::fork::Generation;

/// How long the offset is cached. It changes when a process is restored from a checkpoint.
const CACHED_FOR: Duration = Duration::from_secs(1);

thread_local! {
    /// A forked child may be in another time namespace, so it does not use its parent's value.
    static CACHE: Cell<Option<(Generation, SystemTime, i128)>> = const { Cell::new(None) };
}

/// The offset of this process's `CLOCK_BOOTTIME` from the host's, in nanoseconds. Zero if the
/// kernel has no time namespaces or `/proc` is not mounted.
pub fn boot_clock_offset() -> i128 {
    if let Some((generation, read_at, offset)) = CACHE.get()
        && !generation.is_inherited()
        && read_at.elapsed().is_ok_and(|age| age < CACHED_FOR)
    {
        return offset;
    }
    let offsets = fs::read_to_string("/proc/self/timens_offsets").unwrap_or_default();
    let offset = parse(&offsets).unwrap_or_default();
    CACHE.set(Some((Generation::current(), SystemTime::now(), offset)));
    offset
}

/// Each line has a clock, seconds, and nanoseconds that are never negative: time_namespaces(7).
fn parse(offsets: &str) -> Option<i128> {
    let line = offsets
        .lines()
        .find_map(|line| line.strip_prefix("boottime"))?;
    let mut numbers = line.split_ascii_whitespace().map(str::parse::<i128>);
    Some(numbers.next()?.ok()? * 1_000_000_000 + numbers.next()?.ok()?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn nanoseconds_are_added_to_negative_seconds() {
        let offsets = "monotonic           7         0\nboottime          -60 250000000\n";
        assert_eq!(super::parse(offsets), Some(-59_750_000_000));
    }
}
