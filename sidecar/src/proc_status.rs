//! A process's state and credentials, from `/proc/PID/status` (proc_pid_status(5)).

use std::fs::{self, File};
use std::io::{self, Read, Seek};

/// The open status file of one process.
///
/// It refers to that process and not to its ID: once the process has been reaped, reads fail with
/// `ESRCH`, even if the ID has been reused.
#[derive(Debug)]
pub(crate) struct StatusFile(File);

/// The fields that the agent uses.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ProcStatus {
    /// The effective user ID.
    pub(crate) uid: u32,
    /// The effective group ID.
    pub(crate) gid: u32,
    /// The supplementary groups.
    pub(crate) groups: Vec<u32>,
    /// Whether all threads have exited, so that the process only waits to be reaped.
    pub(crate) has_exited: bool,
}

impl StatusFile {
    /// Opens the file of the process that has this ID in our PID namespace.
    pub(crate) fn open(pid: u32) -> io::Result<StatusFile> {
        // In the /proc of another PID namespace, the same ID names an unrelated process.
        let own = fs::read_link("/proc/self");
        if !own.is_ok_and(|own| own.as_os_str() == std::process::id().to_string().as_str()) {
            return Err(io::Error::other(
                "/proc is not mounted for this PID namespace",
            ));
        }
        File::open(format!("/proc/{pid}/status")).map(StatusFile)
    }

    /// Reads the name of the process's command.
    pub(crate) fn into_name(self) -> io::Result<String> {
        let text = io::read_to_string(self.0)?;
        let name = text.lines().find_map(|line| line.strip_prefix("Name:"));
        Ok(name.unwrap_or_default().trim().to_owned())
    }

    /// Reads the current status.
    pub(crate) fn read(&mut self) -> io::Result<ProcStatus> {
        let mut bytes = Vec::new();
        self.0.rewind()?;
        self.0.read_to_end(&mut bytes)?;
        // The process name need not be UTF-8.
        ProcStatus::parse(&String::from_utf8_lossy(&bytes))
            .ok_or_else(|| io::Error::other("/proc/PID/status has an unknown format"))
    }
}

impl ProcStatus {
    /// Parses the text of a status file.
    pub(crate) fn parse(text: &str) -> Option<ProcStatus> {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let numbers = |name: &str| -> Option<Vec<u32>> {
            let words = field(name)?.split_whitespace();
            words.map(|word| word.parse().ok()).collect()
        };
        // The state is the main thread's, which can exit while other threads keep running.
        let is_zombie = field("State:").is_some_and(|state| state.trim().starts_with(['Z', 'X']));
        let threads = numbers("Threads:").and_then(|count| count.first().copied());
        Some(ProcStatus {
            uid: *numbers("Uid:")?.get(1)?,
            gid: *numbers("Gid:")?.get(1)?,
            groups: numbers("Groups:")?,
            has_exited: is_zombie && threads.is_none_or(|count| count <= 1),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_zombie_main_thread_with_running_threads_has_not_exited() {
        for (state, threads, has_exited) in [
            ("S (sleeping)", 1, false),
            ("T (stopped)", 1, false),
            ("Z (zombie)", 2, false),
            ("Z (zombie)", 1, true),
            ("X (dead)", 0, true),
        ] {
            let text = format!(
                "Name:\tState: Z\nState:\t{state}\nUid:\t1\t2\t3\t4\nGid:\t5\t6\t7\t8\n\
                 Groups:\t9 10 \nThreads:\t{threads}\n"
            );
            let expected = ProcStatus {
                uid: 2,
                gid: 6,
                groups: vec![9, 10],
                has_exited,
            };
            assert_eq!(ProcStatus::parse(&text), Some(expected), "{text}");
        }
    }

    #[test]
    fn the_file_of_a_reaped_process_cannot_be_read() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("a process");
        let mut file = StatusFile::open(child.id()).expect("the process exists");
        assert!(!file.read().expect("the process exists").has_exited);
        child.kill().expect("it is our child");
        child.wait().expect("it is our child");
        let error = file.read().expect_err("the process is gone");
        assert_eq!(Errno::from_io_error(&error), Some(Errno::SRCH));
    }
}
