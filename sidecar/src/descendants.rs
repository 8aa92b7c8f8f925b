//! Finds the descendants of this process in `/proc`, by ancestry alone.
//!
//! With `hidepid`, `/proc` hides a process that is not dumpable even from its own user. Its
//! parent's list of children still names it. Its own hidden children appear in this subreaper's
//! list when it has exited.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, test_kill_process,
    waitid, waitpid,
};
use serde::{Deserialize, Serialize};

/// Limits the work of one listing while descendants keep forking.
const MAX_SCANS: usize = 8;

/// The executables of common shells.
const SHELLS: [&str; 7] = ["sh", "dash", "bash", "ash", "ksh", "zsh", "busybox"];

/// A process that was alive when `/proc` was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    pid: i32,
    name: String,
    ignored: u64,
    is_hidden: bool,
}

impl Process {
    pub(crate) fn is_hidden(&self) -> bool {
        self.is_hidden
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Whether this process may send it signals.
    pub(crate) fn is_signalable(&self) -> bool {
        test_kill_process(self.pid()) != Err(Errno::PERM)
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_raw(self.pid).expect("only positive ids are listed")
    }

    pub(crate) fn ignores(&self, signal: Signal) -> bool {
        self.ignored >> (signal.as_raw() - 1) & 1 == 1
    }

    /// It may have exited or belong to another user: the next scan shows whether it is still there.
    pub(crate) fn signal(&self, signal: Signal) {
        let _ = kill_process(self.pid(), signal);
    }
}

/// All live descendants, parents before their children, without the subtrees of `except`.
pub(crate) fn list(except: &[Pid]) -> Vec<Process> {
    merge_scans(|seen| scan(None, except, seen))
}

/// One child of this process and its live descendants, parents before their children.
pub(crate) fn list_tree(child: Pid) -> Vec<Process> {
    merge_scans(|seen| scan(Some(child), &[], seen))
}

/// Kills a child that has not been reaped, and its descendants.
pub(crate) fn kill_tree(child: Pid) {
    // All are stopped first: one that forks after the listing would leave an orphan behind.
    let stopped = merge_scans(|seen| {
        let found = scan(Some(child), &[], seen);
        found
            .iter()
            .for_each(|process| process.signal(Signal::STOP));
        found
    });
    stopped
        .iter()
        .rev()
        .for_each(|process| process.signal(Signal::KILL));
}

/// If `command` is a shell, the programs that it runs, also through further shells.
pub(crate) fn run_by_shell(command: Pid) -> Vec<Pid> {
    let Some(own) = fs::read_link("/proc/self").ok().and_then(|id| number(&id)) else {
        return Vec::new();
    };
    let (children, namespace) = (Children::open(own), Namespace::of(own));
    let is_shell = |id: &i32| {
        let file = fs::read_link(format!("/proc/{id}/exe")).unwrap_or_default();
        let name = file.file_name().unwrap_or_default();
        SHELLS.iter().any(|shell| name == *shell)
    };
    let (mut queue, mut found) = (children.of(own), Vec::new());
    queue.retain(|id| namespace.translate(*id) == Some(command));
    while let Some(id) = queue.pop() {
        for child in Some(id)
            .filter(is_shell)
            .map_or_else(Vec::new, |id| children.of(id))
        {
            found.extend(namespace.translate(child));
            queue.push(child);
        }
    }
    found
}

/// Collects the children that have exited, other than `except`.
pub(crate) fn reap(except: &[Pid]) {
    let mut seen = BTreeSet::new();
    scan(None, except, &mut seen);
    for pid in seen.into_iter().filter_map(Pid::from_raw) {
        let _ = waitpid(Some(pid), WaitOptions::NOHANG);
    }
}

/// A scan misses a process whose parent exits meanwhile, because it moves to a list of children
/// that was already read. So scans are repeated until one sees no new id.
fn merge_scans(mut scan: impl FnMut(&mut BTreeSet<i32>) -> Vec<Process>) -> Vec<Process> {
    let (mut found, mut known) = (Vec::new(), BTreeSet::new());
    for _ in 0..MAX_SCANS {
        let mut seen = BTreeSet::new();
        let alive = scan(&mut seen).into_iter();
        found.extend(alive.filter(|process| !known.contains(&process.pid)));
        if seen.is_subset(&known) {
            break;
        }
        known.append(&mut seen);
    }
    found
}

/// Reads the process tree once, or `only` the part of one child. Adds the pid of every descendant
/// to `seen`, including zombies.
fn scan(only: Option<Pid>, except: &[Pid], seen: &mut BTreeSet<i32>) -> Vec<Process> {
    let Some(own) = fs::read_link("/proc/self").ok().and_then(|id| number(&id)) else {
        return Vec::new();
    };
    let (children, namespace) = (Children::open(own), Namespace::of(own));
    let mut found = Vec::new();
    let mut queue = children.of(own);
    queue.retain(|id| only.is_none() || namespace.translate(*id) == only);
    let scanned = LazyCell::new(Children::scan);
    while let Some(id) = queue.pop() {
        let Some(pid) = namespace.translate(id) else {
            continue;
        };
        if except.contains(&pid) || !seen.insert(pid.as_raw_pid()) {
            continue;
        }
        let visible = Stat::read(id);
        let is_hidden = visible.is_none();
        let Some(stat) = visible.or_else(|| Stat::of_hidden(pid)) else {
            continue;
        };
        queue.extend(if is_hidden {
            scanned.of(id)
        } else {
            children.of(id)
        });
        if stat.is_alive {
            found.push(Process {
                pid: pid.as_raw_pid(),
                name: stat.name,
                ignored: stat.ignored,
                is_hidden,
            });
        }
    }
    found
}

/// Where the children of a process are looked up.
enum Children {
    /// In the kernel's lists, at a cost that does not depend on the other processes of the host.
    Listed,
    /// By the parent of every process, where the kernel lacks `CONFIG_PROC_CHILDREN`.
    Scanned(BTreeMap<i32, Vec<i32>>),
}

impl Children {
    fn open(own: i32) -> Children {
        match Path::new(&format!("/proc/{own}/task/{own}/children")).exists() {
            true => Children::Listed,
            false => Children::scan(),
        }
    }

    fn scan() -> Children {
        let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for id in numbers_in("/proc") {
            if let Some(stat) = Stat::read(id) {
                children.entry(stat.parent).or_default().push(id);
            }
        }
        Children::Scanned(children)
    }

    fn of(&self, id: i32) -> Vec<i32> {
        if let Children::Scanned(children) = self {
            return children.get(&id).cloned().unwrap_or_default();
        }
        let mut children = Vec::new();
        for thread in numbers_in(&format!("/proc/{id}/task")) {
            let list = fs::read_to_string(format!("/proc/{id}/task/{thread}/children"));
            let list = list.unwrap_or_default();
            children.extend(list.split(' ').filter_map(|id| id.parse::<i32>().ok()));
        }
        children
    }
}

/// How many PID namespaces this process is below the one of `/proc`, as after `unshare --pid`
/// without a new mount. The ids there would name other processes in `kill`.
struct Namespace(usize);

impl Namespace {
    fn of(own: i32) -> Namespace {
        match own == getpid().as_raw_pid() {
            true => Namespace(0),
            false => Namespace(nested_ids(own).len().max(2) - 1),
        }
    }

    fn translate(&self, id: i32) -> Option<Pid> {
        match self.0 {
            0 => Pid::from_raw(id),
            depth => Pid::from_raw(*nested_ids(id).get(depth)?),
        }
    }
}

/// The ids of a process in each PID namespace, from that of `/proc` inwards.
fn nested_ids(id: i32) -> Vec<i32> {
    let status = fs::read(format!("/proc/{id}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    let ids = ids.unwrap_or_default().split_ascii_whitespace();
    ids.filter_map(|id| id.parse().ok()).collect()
}

/// Fields of `/proc/PID/stat`.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    name: String,
    parent: i32,
    is_alive: bool,
    ignored: u64,
}

impl Stat {
    fn read(id: i32) -> Option<Stat> {
        Stat::parse(&fs::read(format!("/proc/{id}/stat")).ok()?)
    }

    /// What is known without `/proc`, or `None` if the process is gone.
    fn of_hidden(pid: Pid) -> Option<Stat> {
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        (test_kill_process(pid) != Err(Errno::SRCH)).then(|| Stat {
            name: "a hidden process".to_owned(),
            parent: 0,
            is_alive: !matches!(waitid(WaitId::Pid(pid), peek), Ok(Some(_))),
            ignored: 0,
        })
    }

    /// The name may contain any byte, including spaces and parentheses.
    fn parse(bytes: &[u8]) -> Option<Stat> {
        let open = bytes.iter().position(|byte| *byte == b'(')?;
        let close = bytes.iter().rposition(|byte| *byte == b')')?;
        let rest = str::from_utf8(&bytes[close + 1..]).ok()?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        // Numbered as in proc_pid_stat(5).
        let field = |number: usize| fields.get(number - 3).copied().unwrap_or_default();
        // The main thread of a process shows as a zombie while other threads still run.
        let has_threads = field(20).parse().is_ok_and(|threads: u64| threads > 1);
        let mask = |number| field(number).parse::<u64>().unwrap_or_default();
        // WINCH is ignored by default: unless it is blocked for `sigwait`, or caught.
        let unhandled = !(mask(32) | mask(34)) & 1 << (Signal::WINCH.as_raw() - 1);
        let ignored = mask(33) | unhandled;
        Some(Stat {
            name: String::from_utf8_lossy(bytes.get(open + 1..close)?).into_owned(),
            parent: field(4).parse().ok()?,
            is_alive: !["Z", "X"].contains(&field(3)) || has_threads,
            ignored,
        })
    }
}

fn numbers_in(folder: &str) -> impl Iterator<Item = i32> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| number(&entry.path()))
}

fn number(path: &Path) -> Option<i32> {
    path.file_name()?.to_str()?.parse().ok()
}

/// Whether this process has started that one, directly or not.
pub(crate) fn is_descendant(pid: Pid) -> bool {
    list(&[]).iter().any(|of| of.pid() == pid)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    fn stat(name: &[u8], state: &str, threads: u32, ignored: u64) -> Option<Stat> {
        let (before, between) = ("0 ".repeat(15), "0 ".repeat(12));
        let rest = format!(") {state} 41 {before}{threads} {between}{ignored} 0\n");
        Stat::parse(&[b"42 (", name, rest.as_bytes()].concat())
    }

    #[test]
    fn a_name_may_contain_any_byte() {
        let expected = Stat {
            name: "a) Z 1 (\u{fffd}\n".to_owned(),
            parent: 41,
            is_alive: true,
            ignored: 1 << 14 | 1 << 27,
        };
        assert_eq!(stat(b"a) Z 1 (\xff\n", "S", 1, 1 << 14), Some(expected));
    }

    #[test]
    fn a_zombie_is_alive_only_while_other_threads_run() {
        let is_alive = |threads| stat(b"job", "Z", threads, 0).map(|stat| stat.is_alive);
        assert_eq!((is_alive(1), is_alive(2)), (Some(false), Some(true)));
    }

    #[test]
    fn a_process_is_listed_although_its_ancestors_exit_during_the_scans() {
        let service = Process {
            pid: 3,
            name: "service".to_owned(),
            ignored: 0,
            is_hidden: false,
        };
        // Each script is a zombie by the time that its children are read.
        let mut scans = [&[1][..], &[1, 2], &[1, 2, 3], &[1, 2, 3]].into_iter();
        let found = merge_scans(|seen| {
            seen.extend(scans.next().unwrap());
            Vec::from_iter(seen.contains(&3).then(|| service.clone()))
        });
        assert_eq!(found, [service]);
    }

    #[test]
    fn a_scan_finds_children_without_the_lists_of_the_kernel() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let children = Children::scan().of(getpid().as_raw_pid());
        assert!(children.contains(&child.id().cast_signed()), "{children:?}");
        child.wait().unwrap();
    }
}
