//! The guard: the parent of a wrapped command, and the subreaper of all its descendants.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::time::Duration;

use muster_peer::SignalState;
use nix::unistd;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{Shutdown, shutdown};
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, kill_process, set_child_subreaper, setsid, wait,
};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};

use super::channel::{self, Order, Policy, Received, Receiver, Report, Start};
use super::holder::Holder;
use super::lease::Lease;
use super::program::End;
use super::signals::{SignalLog, forwarded};
use super::{RESCAN, UNKILLABLE, launcher, open_files};
use crate::clock::since_boot;
use crate::descendants::{self, Process};

pub(super) const NAME: &str = "command-guard";

/// How long processes that outlive the command may take to exit by themselves, as the `tee` of a
/// process substitution does.
const SETTLE: Duration = Duration::from_millis(100);

/// How long a shell script has to act on its stop signal alone.
const SHELL_DELAY: Duration = Duration::from_secs(1);

/// How long leftover processes have between TERM and KILL.
const LEFTOVER_GRACE: Duration = Duration::from_secs(2);

/// How long they may clean up after a TERM that somebody sent to all of them, as when a service
/// outlives its wrapper script in a unit that is being stopped. It is systemd's default limit.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Runs the command that the wrapper names, until the guard has no duty left.
pub(super) fn run() -> io::Result<()> {
    let _ = rustix::thread::set_name(c"command-guard");
    set_child_subreaper(Some(getpid()))?;
    let mut signals = SignalLog::open()?;
    // Unlike a timeout of `poll`, this timer also counts the time that the host is suspended.
    let timer = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC)?;
    let mut orders = Receiver::default();
    let start: Start = loop {
        match orders.receive(io::stdin()) {
            Received::Message(start) => break start,
            Received::Nothing => wait_readable(&[io::stdin().as_fd()]),
            Received::Closed => return Ok(()),
        }
    };
    let mut descriptors = std::mem::take(&mut orders.descriptors).into_iter();
    let stdio = descriptors.next().zip(descriptors.next());
    let (stdio, resource) = (stdio.ok_or(ErrorKind::InvalidData)?, descriptors.next());
    // The next order may have arrived together with the end of this one.
    orders.descriptors.extend(descriptors);
    if start.policy == Policy::Shard {
        // Its command needs no terminal, so it is started in the new session.
        let _ = setsid();
    }
    if let Some(limit) = start.file_limit {
        open_files::set_soft_limit(limit);
    }
    let missed = signals.update();
    let command = match spawn(&start, stdio, resource.as_ref()) {
        Ok(command) => command,
        Err(failure) => {
            report(&failure);
            return Ok(());
        }
    };
    let mut guard = Guard {
        command,
        group: unistd::getpgrp(),
        policy: start.policy,
        stop_signal: forwarded(start.stop_signal).unwrap_or(Signal::TERM),
        lease: start.lease,
        holder: start.holder,
        orders: Some(orders),
        resource,
        signals,
        timer,
        end: None,
        is_aborted: false,
        was_running_at_abort: false,
        was_killed: false,
        term_at: None,
        kill_at: None,
        stop_by: None,
        stopping: Vec::new(),
        stop_deadline: Duration::ZERO,
        got_term: Vec::new(),
        run_by_shell: None,
        terminated: BTreeMap::new(),
        has_signalled_hidden: false,
        has_reported_unkillable: false,
    };
    if start.policy != Policy::Shard {
        guard.detach();
    }
    let pid = command.as_raw_pid();
    report(&Report::Started { pid });
    for (signal, _) in missed {
        guard.send_to_command(signal);
    }
    guard.supervise();
    guard.finish();
    Ok(())
}

fn spawn(
    start: &Start,
    (stdin, stdout): (OwnedFd, OwnedFd),
    resource: Option<&OwnedFd>,
) -> Result<Pid, Report> {
    let mut command = launcher::command(&start.file, &start.pid_variables);
    command.args(&start.arguments).stdin(stdin).stdout(stdout);
    for (name, value) in &start.variables {
        match value.is_empty() {
            true => command.env_remove(name),
            false => command.env(name, value),
        };
    }
    let inherited = SignalState {
        ignored: start.ignored_signals,
        blocked: start.blocked_signals,
    };
    inherited.apply_to(&mut command);
    // Should the wrapper and the guard both be killed, the command dies too. Its descendants keep
    // the request's connection open, so that at least nothing is released before the lease ends.
    let mut _inheritable = None;
    match start.policy {
        Policy::Locked { keep_daemons } => {
            muster_peer::kill_with_parent(&mut command);
            _inheritable = resource.filter(|_| !keep_daemons).map(rustix::io::dup);
        }
        Policy::Shard => {
            muster_peer::kill_with_parent(command.process_group(0));
            _inheritable = resource.map(rustix::io::dup);
        }
        Policy::Attached => {}
        // Ctrl-C is for `muster answer`, which lets the job finish.
        Policy::Job => drop(command.process_group(0)),
    }
    if start.lease.is_some_and(|lease| lease.is_nearly_over()) {
        return Err(Report::Expired);
    }
    let child = command.spawn().map_err(|error| Report::NotStarted {
        errno: error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error()),
    })?;
    Ok(Pid::from_child(&child))
}

struct Guard {
    command: Pid,
    /// The wrapper's process group. It is 0 if its leader is outside of this PID namespace, which
    /// only `nix` can represent.
    group: unistd::Pid,
    policy: Policy,
    /// What the command gets in place of TERM. The comments below call both TERM.
    stop_signal: Signal,
    lease: Option<Lease>,
    /// `None` if the death of the wrapper is not why the command has ended.
    holder: Option<Holder>,
    /// `None` once the wrapper is gone.
    orders: Option<Receiver>,
    /// The descriptor that the policy names.
    resource: Option<OwnedFd>,
    signals: SignalLog,
    timer: OwnedFd,
    /// How the command ended, once it has.
    end: Option<End>,
    /// The lease is lost.
    is_aborted: bool,
    /// The command was running then, or when the wrapper gave up on it.
    was_running_at_abort: bool,
    /// It got KILL together with its descendants, so it has not left them running.
    was_killed: bool,
    /// When all descendants get TERM, until that is done.
    term_at: Option<Duration>,
    /// From when on they get KILL.
    kill_at: Option<Duration>,
    /// The deadline of a graceful stop. They get KILL then at the latest.
    stop_by: Option<Duration>,
    /// Descendants that somebody else sent TERM, and until when they are left to clean up.
    stopping: Vec<Pid>,
    stop_deadline: Duration,
    /// Descendants that received TERM from anybody. None gets it twice.
    got_term: Vec<Pid>,
    /// What a shell was running when it got its stop signal, and when those get it too.
    run_by_shell: Option<(Duration, Vec<Pid>)>,
    /// The processes that the guard signalled after the command exited.
    terminated: BTreeMap<i32, Process>,
    has_signalled_hidden: bool,
    has_reported_unkillable: bool,
}

impl Guard {
    /// Leaves the session in which the command was started. With a parent in another group of the
    /// same session, the command would change whether its own group counts as orphaned.
    fn detach(&mut self) {
        let _ = setsid();
        // On a busy host, the command may have been running for a while. But these may also have
        // been sent to the group just before the command was part of it.
        for signal in self.take_signals() {
            self.send_to_command(signal);
        }
    }

    fn supervise(&mut self) {
        loop {
            self.take_signals();
            // First, so that a command that finished in time does not count as aborted.
            let has_children = self.reap();
            self.take_orders();
            if self.lease.is_some_and(|lease| lease.is_nearly_over()) {
                self.abort();
            }
            if !has_children || self.may_leave_processes() {
                return;
            }
            let deadline = self
                .terminate()
                .into_iter()
                .chain(self.stop_for_shell())
                .min();
            self.sleep_until(deadline);
        }
    }

    fn may_leave_processes(&self) -> bool {
        let is_done = match self.policy {
            Policy::Locked { keep_daemons } => keep_daemons && self.end.is_some(),
            Policy::Shard => false,
            Policy::Attached | Policy::Job => self.end.is_some() || self.orders.is_none(),
        };
        is_done && !self.was_running_at_abort
    }

    /// Collects the children that exited, and returns whether any is left. For a subreaper that is
    /// the only exact answer to whether any descendant is left.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.command && self.end.is_none() => {
                    self.on_exit(End::of(status));
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }

    fn on_exit(&mut self, end: End) {
        let now = since_boot();
        // After a freeze it is unknown whether the command finished while the lock was held.
        if self.lease.is_some_and(|lease| now >= lease.until()) {
            self.abort();
        }
        self.end = Some(end);
        if !self.is_aborted {
            self.term_at = Some(if end == End::KILLED {
                now
            } else {
                now + SETTLE
            });
        }
    }

    /// Only a signal to all processes of a unit reaches the guard, or one that the command sends to
    /// its parent. That one is meant for the wrapper. Returns the others.
    fn take_signals(&mut self) -> Vec<Signal> {
        let mut from_outside = Vec::new();
        for (signal, sender) in self.signals.update() {
            let is_sender = |process: &Process| Some(process.pid()) == sender;
            if sender == Some(self.command) || descendants::list(&[]).iter().any(is_sender) {
                self.signals.take(signal.as_raw());
                if let Some(wrapper) = getppid().filter(|_| self.orders.is_some()) {
                    let _ = kill_process(wrapper, signal);
                }
                continue;
            }
            if self.is_stop(signal) {
                self.note_stop(signal, |_| true);
            }
            from_outside.push(signal);
        }
        from_outside
    }

    fn take_orders(&mut self) {
        while let Some(orders) = &mut self.orders {
            match orders.receive(io::stdin()) {
                Received::Message(Order::Renew(lease)) => self.lease = Some(lease),
                Received::Message(Order::Reconnected) if !orders.descriptors.is_empty() => {
                    self.resource = Some(orders.descriptors.remove(0));
                }
                Received::Message(Order::Reconnected) => self.abort(),
                Received::Message(Order::StopBy(kill_at)) => self.stop_by(kill_at),
                Received::Message(Order::KillAt(kill_at)) => self.limit_stop(kill_at),
                Received::Message(Order::Abort) => self.abort(),
                Received::Message(Order::TerminateBy(kill_at)) => {
                    self.term_all();
                    self.limit_stop(kill_at);
                }
                Received::Message(Order::Signal {
                    signal,
                    sent_to_group,
                }) => self.on_signal(signal, sent_to_group),
                Received::Nothing => return,
                Received::Closed => {
                    self.orders = None;
                    if self.is_aborted || self.end.is_some() {
                        self.holder = None;
                    }
                    // The agent reports the app as ended, so its peers take over the work that a
                    // surviving command would still do.
                    let is_attached = self.policy == Policy::Attached && self.end.is_none();
                    if self.lease.is_some() || is_attached {
                        self.abort();
                    }
                }
            }
        }
    }

    /// Forwards a signal of the wrapper unless the command has received it directly.
    fn on_signal(&mut self, number: i32, sent_to_group: bool) {
        self.take_signals();
        let sent_to_all = self.signals.take(number);
        let Some(signal) = forwarded(number) else {
            return;
        };
        let replacement =
            Some(self.stop_signal).filter(|own| signal == Signal::TERM && *own != signal);
        if sent_to_all {
            return replacement
                .into_iter()
                .for_each(|own| self.send_to_command(own));
        }
        let group = self.group;
        let is_in_group =
            |pid: Pid| unistd::getpgid(Some(unistd::Pid::from_raw(pid.as_raw_pid()))) == Ok(group);
        if self.end.is_some() && !self.stopping.is_empty() {
            // A further request to stop ends the wait for their clean-up.
            if self.is_stop(signal) || signal == Signal::INT {
                self.stop_deadline = Duration::ZERO;
            }
        } else if sent_to_group && self.is_stop(signal) {
            self.note_stop(signal, is_in_group);
        }
        let has_it = sent_to_group && is_in_group(self.command);
        if let Some(signal) = replacement.or((!has_it).then_some(signal)) {
            self.send_to_command(signal);
        }
    }

    fn is_stop(&self, signal: Signal) -> bool {
        [Signal::TERM, self.stop_signal].contains(&signal)
    }

    fn send_to_command(&mut self, signal: Signal) {
        // Once it is reaped, its id may be another process's.
        if self.end.is_some() {
            return;
        }
        if signal == self.stop_signal
            && [Signal::INT, Signal::QUIT, Signal::WINCH].contains(&signal)
        {
            let children = descendants::run_by_shell(self.command);
            self.run_by_shell
                .get_or_insert((since_boot() + SHELL_DELAY, children));
        }
        if kill_process(self.command, signal).is_ok() {
            self.got_term
                .extend((signal == self.stop_signal).then_some(self.command));
        }
    }

    /// A shell defers or ignores the signals of a terminal while it waits for a program, because a
    /// terminal signals both. Returns when to look again.
    fn stop_for_shell(&mut self) -> Option<Duration> {
        if let Some((_, children)) = self.run_by_shell.take_if(|(at, _)| since_boot() >= *at) {
            for child in descendants::list(&[]) {
                if children.contains(&child.pid())
                    && !child.ignores(self.stop_signal)
                    && !self.got_term.contains(&child.pid())
                {
                    child.signal(self.stop_signal);
                    self.got_term.push(child.pid());
                }
            }
        }
        self.run_by_shell.as_ref().map(|(at, _)| *at)
    }

    /// Somebody else has sent TERM to these descendants.
    fn note_stop(&mut self, signal: Signal, is_among: impl Fn(Pid) -> bool) {
        let receivers = descendants::list(&[]).into_iter();
        let receivers = receivers.filter(|process| !process.ignores(signal));
        let receivers = receivers.map(|process| process.pid());
        self.stopping = receivers.filter(|pid| is_among(*pid)).collect();
        self.stop_deadline = since_boot() + STOP_TIMEOUT;
        self.got_term.extend(&self.stopping);
        // The command may have received its TERM, and exited, well before the guard did.
        if !self.is_aborted && self.kill_at.take().is_some() {
            self.term_at = Some(since_boot());
        }
    }

    /// The command decides how to stop its own children, so only it gets TERM now.
    fn stop_by(&mut self, kill_at: Duration) {
        self.limit_stop(kill_at);
        if !self.got_term.contains(&self.command) {
            self.send_to_command(self.stop_signal);
        }
        self.send_to_command(Signal::CONT);
    }

    fn limit_stop(&mut self, kill_at: Duration) {
        self.stop_by = Some(self.stop_by.map_or(kill_at, |at| at.min(kill_at)));
    }

    fn term_all(&mut self) {
        self.was_running_at_abort |= self.end.is_none();
        self.term_at = Some(since_boot());
    }

    fn abort(&mut self) {
        if std::mem::replace(&mut self.is_aborted, true) {
            return;
        }
        self.term_all();
        let kill_at = self.lease.map_or_else(since_boot, |lease| lease.kill_at());
        self.kill_at = Some(self.kill_at.map_or(kill_at, |at| at.min(kill_at)));
    }

    /// Sends the signals that are due, and returns when to look again.
    fn terminate(&mut self) -> Option<Duration> {
        let now = since_boot();
        let kill_at = self.kill_at.into_iter().chain(self.stop_by).min();
        if self.term_at.is_none() && !self.has_signalled_hidden && kill_at.is_none_or(|at| now < at)
        {
            // The last descendant to exit is a child, so SIGCHLD ends this wait.
            let lease = self.lease.filter(|_| !self.is_aborted);
            return kill_at
                .into_iter()
                .chain(lease.map(|lease| lease.term_at()))
                .min();
        }
        let alive = descendants::list(&[]);
        let is_stopping = |process: &Process| self.stopping.contains(&process.pid());
        let is_cleaning_up = now < self.stop_deadline && alive.iter().any(is_stopping);
        match kill_at.filter(|at| now >= *at) {
            Some(kill_at) => {
                self.was_killed |= self.end.is_none();
                alive.iter().for_each(|one| self.send(one, Signal::KILL));
                if now >= kill_at + UNKILLABLE && !alive.is_empty() {
                    if !std::mem::replace(&mut self.has_reported_unkillable, true) {
                        report(&Report::Unkillable(alive));
                    }
                    return Some(now + RESCAN * 25);
                }
            }
            None if is_cleaning_up && !self.is_aborted => {}
            None if self.term_at.take_if(|at| now >= *at).is_some() => {
                alive.iter().for_each(|one| self.send_term(one));
                if self.stop_by.is_none() {
                    self.kill_at.get_or_insert(now + LEFTOVER_GRACE);
                }
            }
            // These may have been out of sight, as children of a hidden process.
            None if self.term_at.is_none() => {
                let hidden = alive.iter().filter(|one| one.is_hidden());
                hidden.for_each(|one| self.send_term(one));
            }
            None => {}
        }
        Some(now + RESCAN)
    }

    fn send_term(&mut self, process: &Process) {
        if !self.got_term.contains(&process.pid()) {
            self.got_term.push(process.pid());
            // A shell starts its background jobs with INT and QUIT ignored.
            let is_deaf = process.ignores(self.stop_signal) && process.pid() != self.command;
            self.send(
                process,
                if is_deaf {
                    Signal::TERM
                } else {
                    self.stop_signal
                },
            );
        }
        // A stopped process cannot handle TERM.
        process.signal(Signal::CONT);
    }

    fn send(&mut self, process: &Process, signal: Signal) {
        process.signal(signal);
        self.has_signalled_hidden |= process.is_hidden();
        if !self.was_running_at_abort && !self.was_killed {
            let pid = process.pid().as_raw_pid();
            self.terminated.insert(pid, process.clone());
        }
    }

    /// Returns at the deadline, or when a signal or an order arrives.
    fn sleep_until(&self, deadline: Option<Duration>) {
        // Zero disarms the timer.
        let time = |at: Duration| Timespec::try_from(at).unwrap_or_default();
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: deadline.map(time).unwrap_or_default(),
        };
        let _ = timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &once);
        let socket = io::stdin();
        let mut watched = vec![self.timer.as_fd(), self.signals.as_fd()];
        watched.extend(self.orders.as_ref().map(|_| socket.as_fd()));
        wait_readable(&watched);
    }

    fn finish(mut self) {
        if let Some(end) = self.end {
            report(&Report::Finished {
                end,
                was_aborted: self.was_running_at_abort,
                terminated: std::mem::take(&mut self.terminated).into_values().collect(),
            });
        }
        match (self.policy, self.resource.take()) {
            // The wrapper releases the lock if it is still there.
            (Policy::Locked { .. }, Some(connection)) if self.orders.is_none() => {
                self.holder.iter().for_each(Holder::report_killed_wrapper);
                let _ = shutdown(connection, Shutdown::Both);
            }
            (Policy::Job, Some(output)) => self.drain(File::from(output)),
            // Other guards share a worker's connection. It closes when the last of them exits.
            (Policy::Locked { .. } | Policy::Shard | Policy::Attached | Policy::Job, _) => {}
        }
    }

    /// Copies what background processes print to standard error. Without a reader they would die of
    /// SIGPIPE, also long after `muster answer` has exited.
    fn drain(&mut self, mut output: File) {
        // Until the wrapper closes the channel, it reads the answer from the same pipe.
        while self.orders.is_some() {
            self.sleep_until(None);
            self.signals.update();
            self.reap();
            self.take_orders();
        }
        let mut buffer = [0; 16 * 1024];
        loop {
            wait_readable(&[output.as_fd(), self.signals.as_fd()]);
            self.signals.update();
            self.reap();
            match output.read(&mut buffer) {
                Ok(count) if count > 0 => drop(io::stderr().write_all(&buffer[..count])),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Ok(_) | Err(_) => return,
            }
        }
    }
}

/// A wrapper that is gone needs no report.
fn report(report: &Report) {
    let _ = channel::send(io::stdin(), report, &[]);
}

fn wait_readable(descriptors: &[BorrowedFd<'_>]) {
    let watched = descriptors.iter();
    let mut watched: Vec<PollFd<'_>> = watched.map(|fd| PollFd::new(fd, PollFlags::IN)).collect();
    // Every caller checks its conditions again, so a failure is no worse than a spurious wake-up.
    let _ = retry_on_intr(|| poll(&mut watched, None));
}
