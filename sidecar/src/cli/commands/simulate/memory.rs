//! Estimates how many runs fit into memory.

use std::fs;
use std::path::Path;
use std::time::Duration;

use muster_swim::sim::Faults;
use muster_swim::sim::scenario::{Fault, Scenario, Step, Whom};

/// The bytes that each member uses for each other member in its table.
///
/// This and the next two constants come from the peak `VmHWM` in `/proc/PID/status` of `muster
/// simulate SCENARIO --seeds 1 --jobs 1 --duration 10s --members N`, with `quiet` and `mass-crash`
/// and N from 600 to 3000.
const BYTES_PER_PAIR: u64 = 100;

/// The fixed bytes per member, including its packets in flight.
const BYTES_PER_MEMBER: u64 = 200_000;

/// The bytes per pair of members that the property checks use to track reported events.
const BYTES_PER_WATCHED_PAIR: u64 = 850;

/// The largest run with those checks. In a larger one they would use three times as much memory as
/// everything else.
const MAX_WATCHED_MEMBERS: u64 = 1000;

/// The members of a formed cluster share one table, and each stores only its differences. These fit
/// into [`BYTES_PER_MEMBER`] up to this number of faulty members and this duration.
const SHARED_TABLE_LIMITS: (usize, Duration) = (30, Duration::from_secs(600));

/// The properties of a run that determine its memory use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Size {
    members: usize,
    shares_tables: bool,
}

impl Size {
    /// The size of a run in which every member builds its own table.
    pub(super) fn joining(members: usize) -> Size {
        Size {
            members,
            shares_tables: false,
        }
    }

    pub(super) fn of(scenario: &Scenario, formed: bool) -> Size {
        let only_delays = Faults {
            latency: scenario.network.latency.clone(),
            ..Faults::default()
        };
        let faulty = scenario
            .steps
            .iter()
            .map(changed_by)
            .fold(0, usize::saturating_add);
        let (most, longest) = SHARED_TABLE_LIMITS;
        let is_calm = scenario.network == only_delays && faulty <= most;
        Size {
            members: scenario.members_in_the_end(),
            shares_tables: formed && is_calm && scenario.duration <= longest,
        }
    }
}

/// An upper bound on the number of table entries that a step changes.
fn changed_by(step: &Step) -> usize {
    use Fault::{Crash, CrashHost, Leave, Pause, Restart};
    let only_them = matches!(step.what, Crash | CrashHost | Leave | Pause | Restart);
    match (&step.whom, only_them && step.every.is_none()) {
        (Whom::Some(count), true) => *count,
        (Whom::Named(names), true) => names.len(),
        (Whom::All | Whom::Share(_), true) | (_, false) => usize::MAX,
    }
}

/// What fits into free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fitting {
    /// The number of parallel runs, or 0 if not even one fits.
    pub(super) threads: usize,
    /// The maximum number of members in a single run.
    pub(super) largest: usize,
}

/// How many runs of this size fit into 90% of the free memory.
pub(super) fn fitting(size: Size) -> Fitting {
    // If the free memory is unknown, assume that everything fits.
    let free = free(Path::new("/")).unwrap_or(u64::MAX);
    fitting_into(free / 10 * 9, size)
}

/// The free memory in bytes, if it is known.
pub(super) fn free_bytes() -> Option<u64> {
    free(Path::new("/"))
}

fn fitting_into(bytes: u64, size: Size) -> Fitting {
    let run_bytes = |members: u64| match size.shares_tables {
        true => members.saturating_mul(BYTES_PER_MEMBER),
        false => run_bytes(members),
    };
    let runs = bytes / run_bytes(size.members as u64).max(1);
    // Find the largest n with a n² + b n <= bytes. Bisection avoids rounding errors.
    let (mut fits, mut too_large) = (0_u64, 1_u64 << 32);
    while too_large - fits > 1 {
        let middle = fits + (too_large - fits) / 2;
        if run_bytes(middle) <= bytes {
            fits = middle;
        } else {
            too_large = middle;
        }
    }
    Fitting {
        threads: usize::try_from(runs).unwrap_or(usize::MAX),
        largest: usize::try_from(fits).unwrap_or(usize::MAX),
    }
}

/// Whether a run of this size checks each node's state against its own events.
pub(super) fn is_watched(members: usize) -> bool {
    members as u64 <= MAX_WATCHED_MEMBERS
}

/// The peak memory use of a run, in bytes. It is monotonic in `members`.
fn run_bytes(members: u64) -> u64 {
    let pairs = members.saturating_mul(members);
    let tables = pairs.saturating_mul(BYTES_PER_PAIR);
    let watched = members.min(MAX_WATCHED_MEMBERS).pow(2) * BYTES_PER_WATCHED_PAIR;
    let single = members.saturating_mul(BYTES_PER_MEMBER);
    tables.saturating_add(single).saturating_add(watched)
}

/// The bytes that this process can still allocate: the machine's available memory, or less if a
/// cgroup limits it. `root` is `/` except in tests.
fn free(root: &Path) -> Option<u64> {
    let machine = fs::read_to_string(root.join("proc/meminfo")).ok();
    let machine = machine.and_then(|text| {
        let kibibytes = number_after(&text, "MemAvailable:")?;
        kibibytes.checked_mul(1024)
    });
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let groups = groups.lines().flat_map(|line| cgroup_headrooms(root, line));
    machine.into_iter().chain(groups).min()
}

/// The remaining memory in a cgroup and in each of its ancestors. `line` is a line of
/// `/proc/self/cgroup`: `0::/path` (version 2) or `4:memory:/path` (version 1).
fn cgroup_headrooms(root: &Path, line: &str) -> Vec<u64> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
        return Vec::new();
    };
    let (mount, files) = if controllers.is_empty() {
        ("sys/fs/cgroup", VERSION_2)
    } else if controllers.split(',').any(|name| name == "memory") {
        ("sys/fs/cgroup/memory", VERSION_1)
    } else {
        return Vec::new();
    };
    let mount = root.join(mount);
    // In a container the path may be the host's, and then only the root of the mount exists.
    let path = mount.join(path.trim_start_matches('/'));
    path.ancestors()
        .take_while(|folder| folder.starts_with(&mount))
        .filter_map(|folder| files.headroom(folder))
        .collect()
}

/// The file names in one version of cgroups.
struct GroupFiles {
    limit: &'static str,
    used: &'static str,
    /// The key in `memory.stat` for the page cache that the kernel reclaims first.
    reclaimable: &'static str,
}

const VERSION_1: GroupFiles = GroupFiles {
    limit: "memory.limit_in_bytes",
    used: "memory.usage_in_bytes",
    reclaimable: "total_inactive_file",
};

const VERSION_2: GroupFiles = GroupFiles {
    limit: "memory.max",
    used: "memory.current",
    reclaimable: "inactive_file",
};

impl GroupFiles {
    /// The memory left under the cgroup's limit, or `None` if it has no limit.
    fn headroom(&self, folder: &Path) -> Option<u64> {
        let number = |name| {
            let text = fs::read_to_string(folder.join(name)).ok()?;
            text.trim().parse::<u64>().ok()
        };
        let limit = number(self.limit)?;
        let stat = fs::read_to_string(folder.join("memory.stat")).unwrap_or_default();
        let reclaimable = number_after(&stat, self.reclaimable).unwrap_or(0);
        let used = number(self.used).unwrap_or(0).saturating_sub(reclaimable);
        Some(limit.saturating_sub(used))
    }
}

/// The number after `word` on the line that starts with it.
fn number_after(text: &str, word: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next() == Some(word)).then(|| words.next()?.parse().ok())?)
}

#[cfg(test)]
mod tests;
