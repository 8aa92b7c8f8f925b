//! Runs the command of an `exec` check, with limits on its time and its output.

use std::ffi::OsStr;
use std::io::{self, PipeReader, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use muster_swim::AppHealth;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use super::Finding;
use crate::descendants::{self, Process};
use crate::service::ExecProbe;

/// A command that prints more is killed.
const OUTPUT_BYTES: usize = 1024 * 1024;

/// How much of the output is kept for the note.
const KEPT_BYTES: usize = 512;

/// How often a command is checked for its exit while its output is silent.
const POLL: Duration = Duration::from_millis(20);

/// How long `sudo` has to terminate a command that this process may not signal.
const RELAY: Duration = Duration::from_millis(500);

/// The process group of the command, as long as its ID cannot have been reused.
#[derive(Clone, Default)]
struct Group(Arc<Mutex<Option<Pid>>>);

/// Kills the command if its check is cancelled.
struct KillOnDrop(Group);

impl Group {
    fn lock(&self) -> MutexGuard<'_, Option<Pid>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn kill(&self) {
        let mut group = self.lock();
        if let Some(leader) = group.take() {
            // `su` and `timeout` run their command in another process group.
            if !has_exited(leader) {
                descendants::kill_tree(leader);
            }
            // This fails if all of its processes have exited.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill();
    }
}

pub(super) async fn run(
    probe: &ExecProbe,
    variables: &[(&str, &OsStr)],
    timeout: Duration,
) -> Finding {
    let (words, warning_status) = (&probe.command, probe.warning_status);
    let (program, mut command) = (words[0].clone(), Command::new(&words[0]));
    command.args(&words[1..]).envs(variables.iter().copied());
    let guard = KillOnDrop(Group::default());
    let group = guard.0.clone();
    // Starting a program blocks while its disk does.
    let finished = smol::unblock(move || match start(command) {
        Ok((child, output)) => finish(child, output, &group, timeout, warning_status),
        Err(error) => (
            AppHealth::Failing,
            format!("cannot run the check: {program}: {error}"),
        ),
    });
    let hung = async {
        smol::Timer::after(timeout + Duration::from_secs(1)).await;
        (AppHealth::Failing, "timed out".to_owned())
    };
    smol::future::or(finished, hung).await
}

fn start(mut command: Command) -> io::Result<(Child, PipeReader)> {
    let (output, writer) = io::pipe()?;
    let child = command
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .process_group(0)
        .spawn()?;
    Ok((child, output))
}

fn finish(
    mut child: Child,
    output: PipeReader,
    group: &Group,
    timeout: Duration,
    warning_status: Option<u16>,
) -> Finding {
    let pid = Pid::from_child(&child);
    *group.lock() = Some(pid);
    let mut kept = Vec::new();
    let waited = wait(pid, output, &mut kept, Instant::now() + timeout);
    let is_signalable = || {
        descendants::list_tree(pid)
            .iter()
            .all(Process::is_signalable)
    };
    if waited.is_err() && !is_signalable() {
        // KILL cannot be passed on, so it would orphan the processes of the other user.
        let _ = kill_process_group(pid, Signal::TERM);
        let deadline = Instant::now() + RELAY;
        while !has_exited(pid) && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
    }
    // Also what it left running, which would otherwise pile up with every check.
    group.kill();
    let status = child.wait();
    let (health, cause) = match (waited, status) {
        (Err(cause), _) => (AppHealth::Failing, cause.to_owned()),
        (Ok(()), Ok(status)) => judge(status, warning_status),
        (Ok(()), Err(error)) => (AppHealth::Failing, format!("no exit status: {error}")),
    };
    match String::from_utf8_lossy(&kept).trim() {
        "" => (health, cause),
        text => (health, format!("{cause}: {text}")),
    }
}

/// Does not reap the child.
fn has_exited(child: Pid) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(WaitId::Pid(child), options), Ok(None))
}

/// Reads the output until the process has exited, without reaping it.
fn wait(
    pid: Pid,
    mut output: PipeReader,
    kept: &mut Vec<u8>,
    deadline: Instant,
) -> Result<(), &'static str> {
    let (mut buffer, mut total, mut is_open) = ([0; 8192], 0, true);
    let mut pause = Duration::from_millis(1);
    loop {
        let has_exited = has_exited(pid);
        let wait = Timespec::try_from(if has_exited { Duration::ZERO } else { pause }).ok();
        let mut watched = [PollFd::new(&output, PollFlags::IN)];
        if poll(&mut watched[..usize::from(is_open)], wait.as_ref()).is_ok_and(|ready| ready > 0) {
            let count = output.read(&mut buffer).unwrap_or(0);
            kept.extend(buffer[..count].iter().take(KEPT_BYTES - kept.len()));
            (total, is_open) = (total + count, count > 0);
        } else {
            pause = (pause * 2).min(POLL);
        }
        if has_exited {
            return Ok(());
        } else if total > OUTPUT_BYTES {
            return Err("printed more than 1 MiB");
        } else if Instant::now() >= deadline {
            return Err("timed out");
        }
    }
}

fn judge(status: ExitStatus, warning_status: Option<u16>) -> Finding {
    match (status.code(), status.signal()) {
        (Some(0), _) => (AppHealth::Passing, String::new()),
        (Some(code), _) if Some(code) == warning_status.map(i32::from) => {
            (AppHealth::Warning, format!("exit status {code}"))
        }
        (Some(code), _) => (AppHealth::Failing, format!("exit status {code}")),
        (None, signal) => (
            AppHealth::Failing,
            format!("killed by signal {}", signal.unwrap_or_default()),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_times_out_leaves_no_process_in_another_group_or_session() {
        for wrapper in ["timeout 600", "setsid --fork --wait"] {
            let script = format!("{wrapper} sh -c 'echo $$; exec sleep 600'; true");
            let probe = ExecProbe {
                command: ["sh", "-c", &script].map(str::to_owned).into(),
                warning_status: None,
            };
            let (_, note) = smol::block_on(run(&probe, &[], Duration::from_secs(2)));
            let pid = note.strip_prefix("timed out: ").expect(&note);
            // The command line of a zombie is empty.
            let command = || std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let deadline = Instant::now() + Duration::from_secs(10);
            while !command().is_empty() {
                assert!(Instant::now() < deadline, "it survives under {wrapper}");
                std::thread::yield_now();
            }
        }
    }
}
