//! Checks the data directory: its permissions, its lock, its free space and its write latency.

use std::env;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{getegid, getgroups};

use super::files::permissions;
use super::finding::Finding;

/// The file that an agent locks while it uses the directory. It must match the agent's store.
const LOCK: &str = "lock";

/// Free space below which the check warns. A store and its copies need less.
const LOW_SPACE: u64 = 256 * 1024 * 1024;
const CRITICAL_SPACE: u64 = 16 * 1024 * 1024;

/// The fsync latency from which the check warns. Every vote waits for an fsync, within the
/// coordinator's lease.
const SLOW: Duration = Duration::from_millis(100);
const TOO_SLOW: Duration = Duration::from_secs(1);

/// The time after which the disk counts as hung.
const HANG_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of timed writes. The median is reported.
const WRITES: usize = 5;

/// The facts about a running agent that the checks need.
#[derive(Clone, Copy, Debug)]
pub(super) struct Agent {
    pub(super) votes: bool,
    pub(super) failed: bool,
}

/// Checks the data directory. `agent` is `None` if no agent is running.
pub(super) fn check(dir: Option<&Path>, agent: Option<Agent>) -> Vec<Finding> {
    let Some(dir) = dir else {
        return vec![match agent {
            Some(Agent { votes: true, .. }) => Finding::warn(
                "data",
                "no data directory: after a restart, this voter loses its votes and is replaced",
                "start the agent with --data-dir DIR, or with --non-voting",
            ),
            Some(Agent { votes: false, .. }) | None => Finding::ok("data", "no data directory"),
        }];
    };
    if agent.is_some_and(|agent| agent.failed) {
        let found = format!(
            "{}: a write failed, so this member does not vote",
            dir.display()
        );
        let advice =
            "free disk space or repair the disk (see the agent's log); it then resumes by itself";
        return vec![Finding::fail("data", found, advice)];
    }
    if !is_responsive(dir) {
        let found = format!("{}: a test write did not finish within 5 s", dir.display());
        let advice = "the disk is hung or very slow, the file system is frozen, or the network \
            storage is unreachable; the agent resumes by itself once that is fixed";
        return vec![Finding::fail("data", found, advice)];
    }
    let directory = directory(dir, agent.is_some());
    let exists = dir.is_dir();
    let mut findings = vec![directory];
    if exists {
        findings.extend([free_space(dir), fsync_latency(dir)].into_iter().flatten());
    }
    findings
}

/// Whether a test write to the directory finishes in time. A child process does the write, because
/// a process that is blocked on a hung disk cannot exit, and would hang its caller too.
fn is_responsive(dir: &Path) -> bool {
    let Ok(program) = env::current_exe() else {
        return true;
    };
    let mut trial = Command::new(program);
    trial.args(["doctor", "--try-disk"]).arg(dir);
    ends_within(HANG_TIMEOUT, &mut trial)
}

fn ends_within(timeout: Duration, trial: &mut Command) -> bool {
    let trial = trial.stdin(Stdio::null()).stdout(Stdio::null());
    let Ok(mut trial) = trial.stderr(Stdio::null()).spawn() else {
        return true;
    };
    let began = Instant::now();
    while began.elapsed() < timeout {
        if !matches!(trial.try_wait(), Ok(None)) {
            return true;
        }
        thread::sleep(Duration::from_millis(2));
    }
    // The signal takes effect if the process ever unblocks.
    let _ = trial.kill();
    false
}

/// The test write in the child process. It only has to finish: the result is reported by a later
/// check.
pub(super) fn attempt(dir: &Path) {
    if dir.is_dir() {
        fsync_latency(dir);
    }
}

fn directory(dir: &Path, is_used: bool) -> Finding {
    let shown = dir.display();
    let found = match fs::metadata(dir) {
        Ok(found) => found,
        Err(error) if error.kind() == io::ErrorKind::NotFound && !is_used => {
            return Finding::ok(
                "data",
                format!("{shown} does not exist; the agent will create it"),
            );
        }
        Err(error) => {
            let found = format!("cannot access {shown}: {error}");
            let advice = "run this as root or as the agent's user, and in the agent's container \
                if it has one";
            return Finding::warn("data", found, advice);
        }
    };
    if !found.is_dir() {
        let advice = "set --data-dir to a directory";
        return Finding::fail("data", format!("{shown} is not a directory"), advice);
    }
    let text = format!("{shown}: {}", permissions(&found));
    let forbidden = if is_fs_group(&found) { 0o002 } else { 0o022 };
    if found.mode() & forbidden != 0 {
        let found = format!("{text}: other users can write to it, and could forge votes");
        return Finding::fail("data", found, format!("chmod 0700 {shown}"));
    }
    let lock = dir.join(LOCK);
    let hidden = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    if fs::metadata(&lock).is_err_and(hidden) {
        let found = format!("{text}; this user cannot read it");
        return Finding::warn("data", found, "run this as root or as the agent's user");
    }
    match (holder(&lock), is_used) {
        (Some(holder), false) => Finding::fail(
            "data",
            format!(
                "{text}; in use by {holder}, which does not answer at any socket that was tried"
            ),
            "specify that agent's socket with --socket, or stop it before you start another agent",
        ),
        (None, true) => Finding::warn(
            "data",
            format!("{text}; no process holds its lock"),
            "if the agent runs in a container, run this there; otherwise the directory was \
             removed or replaced, so restart the agent",
        ),
        (Some(holder), true) => Finding::ok("data", format!("{text}; used by {holder}")),
        (None, false) => Finding::ok("data", format!("{text}; not in use")),
    }
}

/// Whether the directory looks as Kubernetes leaves it for a pod with `fsGroup`: set-group-ID, and
/// owned by a group of this process. The kubelet makes it group-writable again at every mount, and
/// only containers that mount the volume can reach it.
fn is_fs_group(directory: &fs::Metadata) -> bool {
    let mut groups = getgroups().unwrap_or_default();
    groups.push(getegid());
    env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        && directory.mode() & 0o2000 != 0
        && groups.iter().any(|group| group.as_raw() == directory.gid())
}

/// Finds the process that has locked `file` in proc_locks(5), without taking the lock.
fn holder(file: &Path) -> Option<String> {
    let found = fs::metadata(file).ok()?;
    let inode = found.ino().to_string();
    let locks = fs::read_to_string("/proc/locks").ok()?;
    let mut holders = locks.lines().filter_map(|line| pid_of(line, &inode));
    let pid = holders.find(|pid| may_have_open(pid, &found))?;
    Some(format!("process {pid}"))
}

/// Inode numbers are unique only within a file system, and the device in proc_locks(5) does not
/// always match that of stat(2). So check the open files of the process, if they are readable.
fn may_have_open(pid: &str, file: &fs::Metadata) -> bool {
    let is_it = |open: &fs::Metadata| (open.dev(), open.ino()) == (file.dev(), file.ino());
    fs::read_dir(format!("/proc/{pid}/fd")).map_or(true, |open| {
        let mut open = open.flatten().map(|entry| fs::metadata(entry.path()));
        open.any(|open| open.is_ok_and(|open| is_it(&open)))
    })
}

/// Returns the pid in a line such as `1: FLOCK  ADVISORY  WRITE 4711 fd:01:5243 0 EOF`, if the line
/// is about `inode`.
fn pid_of<'a>(line: &'a str, inode: &str) -> Option<&'a str> {
    let mut words = line.split_whitespace().skip_while(|word| *word != "FLOCK");
    let (pid, of) = (words.nth(3)?, words.next()?);
    (of.rsplit(':').next()? == inode).then_some(pid)
}

fn free_space(dir: &Path) -> Option<Finding> {
    let found = rustix::fs::statvfs(dir).ok()?;
    let free = found.f_bavail.saturating_mul(found.f_frsize);
    let text = format!("{} MiB free at {}", free / 1024 / 1024, dir.display());
    let advice = "free disk space: a voter that cannot write stops voting";
    Some(match free {
        CRITICAL_SPACE.. if free >= LOW_SPACE => Finding::ok("disk", text),
        CRITICAL_SPACE.. => Finding::warn("disk", text, advice),
        _ => Finding::fail("disk", text, advice),
    })
}

/// Measures the fsync latency, or warns if this process cannot write to the directory.
fn fsync_latency(dir: &Path) -> Option<Finding> {
    let path = dir.join(format!("doctor.{}", std::process::id()));
    let mut options = OpenOptions::new();
    let opened = options.write(true).create_new(true).mode(0o600).open(&path);
    let timed = opened.and_then(|file| time(&file));
    // The file may not have been created.
    let _ = fs::remove_file(&path);
    let took = match timed {
        Ok(took) => took,
        Err(error) => {
            let found = format!("this user cannot write to {}: {error}", dir.display());
            let advice =
                "run this as the agent's user; if it still fails, fix the permissions or the disk";
            return Some(Finding::warn("fsync", found, advice));
        }
    };
    let micros = took.as_micros();
    let text = format!(
        "a write with fsync takes {}.{:03} ms",
        micros / 1000,
        micros % 1000
    );
    let advice = "put --data-dir on a faster or less busy disk: every decision waits for the \
        disks of a majority of the voters";
    Some(match took {
        took if took >= TOO_SLOW => Finding::fail("fsync", text, advice),
        took if took >= SLOW => Finding::warn("fsync", text, advice),
        _ => Finding::ok("fsync", text),
    })
}

fn time(mut file: &File) -> io::Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..WRITES {
        let began = Instant::now();
        file.write_all(&[0; 4096])?;
        file.sync_all()?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(times[WRITES / 2])
}

#[cfg(test)]
mod tests;
