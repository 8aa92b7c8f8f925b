//! Checks that the key file is valid, and that the agent can replace it.

use std::fs::{self, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, StatVfsMountFlags, statvfs};

use super::files::permissions;
use super::finding::Finding;
use crate::agent::{KeyFileError, read_keys};
use crate::clock::Clock;
use crate::proc_status::ProcStatus;

const CHECK: &str = "key-file";

/// The maximum number of symbolic links that are followed.
const MAX_SYMLINKS: usize = 8;

/// The consequence of a key file that cannot be replaced.
const CONSEQUENCE: &str = "`muster keys rotate` and other key changes will fail on this member";

/// The agent's root directory and credentials. A systemd unit or a container may give it a
/// different view of the file system than this process has.
#[derive(Clone, Debug)]
pub(super) struct Agent {
    root: PathBuf,
    user: u32,
    groups: Vec<u32>,
}

impl Agent {
    /// Describes the running agent if this process may inspect it, and otherwise this process.
    pub(super) fn of(pid: Option<u32>) -> Agent {
        let found = pid.and_then(|pid| {
            let root = PathBuf::from(format!("/proc/{pid}/root"));
            // This succeeds only with permission to inspect that process.
            fs::metadata(root.join("proc")).ok()?;
            Agent::read(
                root,
                &fs::read_to_string(format!("/proc/{pid}/status")).ok()?,
            )
        });
        found.unwrap_or_else(|| {
            let own = fs::read_to_string("/proc/self/status").unwrap_or_default();
            Agent::read("/".into(), &own).unwrap_or(Agent {
                root: "/".into(),
                user: rustix::process::geteuid().as_raw(),
                groups: vec![rustix::process::getegid().as_raw()],
            })
        })
    }

    /// Parses the credentials in `/proc/PID/status`.
    fn read(root: PathBuf, status: &str) -> Option<Agent> {
        let status = ProcStatus::parse(status)?;
        let (user, mut groups) = (status.uid, status.groups);
        groups.push(status.gid);
        Some(Agent { root, user, groups })
    }

    fn path(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Follows symbolic links within the agent's root directory.
    fn followed(&self, path: &Path) -> PathBuf {
        let mut path = path.to_owned();
        for _ in 0..MAX_SYMLINKS {
            let Ok(target) = fs::read_link(self.path(&path)) else {
                break;
            };
            path = path.parent().unwrap_or(Path::new("/")).join(target);
        }
        path
    }

    fn may_write(&self, folder: &Metadata) -> bool {
        let mode = folder.mode();
        let wanted = if self.user == folder.uid() {
            0o300
        } else if self.groups.contains(&folder.gid()) {
            0o030
        } else {
            0o003
        };
        self.user == 0 || mode & wanted == wanted
    }
}

/// Checks the key file, if one is configured.
pub(super) fn check(path: Option<&Path>, agent: &Agent) -> Option<Finding> {
    let path = path?;
    let shown = path.display();
    Some(match read_keys(&agent.path(path), &Clock::start()) {
        Ok(ring) => {
            let found = format!("{shown} is valid, and its first key is {}", ring.primary());
            replaceable(path, agent, &found)
        }
        Err(KeyFileError::Unreadable { error, .. })
            if error.kind() == io::ErrorKind::PermissionDenied =>
        {
            let found = format!("this user cannot read {shown}");
            Finding::warn(CHECK, found, "run this as root or as the agent's user")
        }
        Err(error) => {
            let advice = "correct the file; an agent cannot start with it, and a running agent \
                keeps its current keys";
            Finding::fail(CHECK, error.to_string(), advice)
        }
    })
}

/// Checks that the agent can write a new file next to the old one and rename it, as a key change
/// does.
fn replaceable(path: &Path, agent: &Agent, found: &str) -> Finding {
    let file = agent.followed(path);
    let folder = match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        Some(_) | None => Path::new("."),
    };
    let shown = folder.display();
    let cannot = |why: String, advice: &str| {
        Finding::warn(
            CHECK,
            format!("{found}, but {why}: {CONSEQUENCE}"),
            advice.to_owned(),
        )
    };
    let seen = agent.path(folder);
    let Ok(of_folder) = fs::metadata(&seen) else {
        let why = format!("its directory {shown} is not accessible");
        return cannot(why, "run this as root or as the agent's user");
    };
    if is_read_only(&seen) {
        return cannot(
            format!("its directory {shown} is read-only for the agent"),
            "move the key file to a directory that the agent can write to (/var/lib/muster under \
             the systemd unit). If it is a Kubernetes Secret, rotate the key by editing the Secret \
             three times: add the new key as the last line, move it to the first line, then delete \
             the old key. After each edit, wait until `muster keys list` shows it on all members",
        );
    }
    if is_mounted(&agent.path(&file)) {
        return cannot(
            "the file is a mount point, which cannot be replaced".to_owned(),
            "mount its directory instead of the file",
        );
    }
    if !agent.may_write(&of_folder) {
        return cannot(
            format!(
                "the agent, user {}, cannot write to its directory {shown} ({})",
                agent.user,
                permissions(&of_folder)
            ),
            "chown the directory to the agent's user, or move the file to a directory that this \
             user owns",
        );
    }
    Finding::ok(CHECK, format!("{found}; it can be replaced"))
}

fn is_read_only(folder: &Path) -> bool {
    statvfs(folder).is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::RDONLY))
}

/// Compares mount IDs, because `statx` reports mount points only since Linux 5.8.
fn is_mounted(file: &Path) -> bool {
    let mount_id = |path: &Path| {
        let opened = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
        let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", opened.as_raw_fd())).ok()?;
        let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"));
        id.map(str::to_owned)
    };
    let ids = mount_id(file).zip(file.parent().and_then(mount_id));
    ids.is_some_and(|(of_file, of_folder)| of_file != of_folder)
}

#[cfg(test)]
mod tests;
