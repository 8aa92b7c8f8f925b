//! Inspects and signals the processes that a test has started.

use std::fs;

use rustix::process::{
    Pid, Resource, Rlimit, Signal, getrlimit, kill_process, kill_process_group, setrlimit,
};

use crate::wait::{DEADLINE, retry, wait_for};

pub(crate) fn id(pid: u32) -> Pid {
    Pid::from_raw(pid.cast_signed()).expect("a process id")
}

/// The children of a process.
pub fn children(pid: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter();
    let lists = threads.flatten().flatten();
    let lists = lists.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let lists: String = lists.collect();
    let children = lists.split(' ').filter_map(|child| child.parse().ok());
    children.collect()
}

/// A process and all its descendants, parents first.
pub fn family(pid: u32) -> Vec<u32> {
    let descendants = children(pid).into_iter().flat_map(family);
    [pid].into_iter().chain(descendants).collect()
}

/// Kills a process and all its descendants, and waits until they have exited.
pub fn kill_family(pid: u32) {
    // A stopped process neither replaces its children nor frees their ids for reuse.
    fn kill(pid: u32) -> Vec<u32> {
        let _ = kill_process(id(pid), Signal::STOP);
        let mut killed: Vec<u32> = children(pid).into_iter().flat_map(kill).collect();
        killed.extend(kill_process(id(pid), Signal::KILL).map(|()| pid));
        killed
    }
    for pid in kill(pid) {
        // This runs during panics, so it must not cause another.
        let _ = retry(DEADLINE, || if is_alive(pid) { Err(()) } else { Ok(()) });
    }
}

/// Waits until a process or one of its descendants has this name, and returns its id.
pub fn named(root: u32, name: &str) -> u32 {
    let comm = |pid: &u32| fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    let found = || {
        family(root)
            .into_iter()
            .find(|pid| comm(pid).trim() == name)
    };
    wait_for(name, || format!("{:?}", family(root)), found)
}

/// Whether a process exists and is not a zombie.
pub fn is_alive(pid: u32) -> bool {
    fs::read_link(format!("/proc/{pid}/exe")).is_ok()
}

/// Sends a signal to a process.
pub fn signal(pid: u32, signal: Signal) {
    kill_process(id(pid), signal).expect("the process runs");
}

/// Sends a signal to a process group.
pub fn signal_group(leader: u32, signal: Signal) {
    kill_process_group(id(leader), signal).expect("the group exists");
}

/// The parent of a process.
pub fn parent(pid: u32) -> u32 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
    let parent = status
        .lines()
        .find_map(|line| line.strip_prefix("PPid:\t")?.parse().ok());
    parent.expect("every process has this field")
}

/// Raises this process's limit on open files to the hard limit.
pub fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    setrlimit(Resource::Nofile, raised).expect("any process can raise its soft limit");
}
