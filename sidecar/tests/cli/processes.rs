//! Helpers for inspecting and signalling the processes of a wrapped command.

use std::fs;
use std::path::Path;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::harness::wait_for;

/// A process and all its descendants, parents first.
pub(crate) fn family(pid: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter();
    let lists = threads.flatten().flatten();
    let lists = lists.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let lists: String = lists.collect();
    let children = lists.split(' ').filter_map(|child| child.parse().ok());
    [pid].into_iter().chain(children.flat_map(family)).collect()
}

pub(crate) fn named(root: u32, name: &str) -> u32 {
    let comm = |pid: &u32| fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    let found = || {
        family(root)
            .into_iter()
            .find(|pid| comm(pid).trim() == name)
    };
    wait_for(name, || format!("{:?}", family(root)), found)
}

pub(crate) fn is_alive(pid: u32) -> bool {
    Path::new(&format!("/proc/{pid}/exe")).exists()
}

pub(crate) fn signal_group(leader: u32, signal: Signal) {
    let group = Pid::from_raw(leader.cast_signed()).expect("a process id");
    kill_process_group(group, signal).expect("the group exists");
}

pub(crate) fn parent(pid: u32) -> u32 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
    let parent = status
        .lines()
        .find_map(|line| line.strip_prefix("PPid:\t")?.parse().ok());
    parent.expect("every process has this field")
}
