//! The processes of a wrapped command: descendants, signals and terminals. Where a test names
//! `flock`, that is the reference and runs the same steps.

use std::fs;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};

use muster_tests::{
    Agent, Running, SHORT_TOLERANCE, Terminal, TestDir, family, is_alive, kill_family, muster,
    muster_binary, named, output, signal, signal_group, stdout, wait_for,
};
use rustix::process::{Pid, Signal, getsid};

/// Prints each signal that it receives, and exits when its input ends. The wakeup descriptor gets
/// one byte per delivery.
const PRINTS_SIGNALS: &str = r#"
import os, select, signal, sys
arrived, wakeup = os.pipe2(os.O_NONBLOCK)
signal.set_wakeup_fd(wakeup)
for name in "TERM", "INT", "HUP", "USR1", "USR2":
    signal.signal(signal.Signals["SIG" + name], lambda *_: None)
print("runs", flush=True)
while arrived in select.select([arrived, 0], [], [])[0]:
    print(signal.Signals(os.read(arrived, 1)[0]).name, flush=True)
"#;

/// An agent, and the command prefix of each wrapper.
struct Host {
    agent: Agent,
    dir: TestDir,
}

impl Host {
    fn new() -> Host {
        Host::with(&[])
    }

    fn with(flags: &[&str]) -> Host {
        let dir = TestDir::new();
        let agent = Agent::start_with(&dir, "n1", flags);
        Host { agent, dir }
    }

    fn wrapper(&self, name: &str) -> String {
        let muster = muster_binary().display().to_string();
        let socket = self.agent.socket.display();
        match name {
            "flock" => format!("flock {}", self.dir.join("flock")),
            "lock" => format!("{muster} lock --socket {socket} job --"),
            "attach" => format!("{muster} attach --socket {socket} --name job --"),
            other => format!("{muster} --socket {socket} {other}"),
        }
    }

    fn command(&self, wrapper: &str, command: &[&str]) -> Command {
        let mut shell = Command::new("sh");
        let line = format!("exec {} \"$@\"", self.wrapper(wrapper));
        shell.args(["-c", &line, "sh"]).args(command);
        shell.current_dir(self.dir.path()).stdin(Stdio::null());
        shell
    }

    /// Starts it in a process group of its own, and waits until it prints `runs`.
    fn start(&self, wrapper: &str, command: &[&str]) -> Running {
        let running = Running::start(self.command(wrapper, command).process_group(0));
        running.stdout.line("its start", |line| line == "runs");
        running
    }

    /// Acquires the lock, and returns which of these processes are alive at that moment.
    fn alive_for_next_holder(&self, pids: &[u32]) -> String {
        let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
        let pids = pids.join(" ");
        let script = format!("for p in {pids}; do ! test -e /proc/$p/exe || echo $p; done");
        stdout(&mut self.command("lock", &["sh", "-c", &script]))
    }

    fn revoke(&self) {
        stdout(&mut self.agent.ask(&["locks", "--take", "job"]));
    }

    fn read_pid(&self, file: &str) -> u32 {
        let read = || fs::read_to_string(self.dir.join(file)).ok();
        wait_for(file, String::new, || read()?.trim().parse().ok())
    }

    /// Runs a script in a shell with job control, on a terminal.
    fn at_terminal(&self, script: &str) -> (Terminal, Running) {
        let terminal = Terminal::open();
        let mut shell = Command::new("setsid");
        shell.args(["--ctty", "--wait", "env", "--default-signal", "bash", "-c"]);
        shell.arg(format!("set -m; {script}"));
        shell.current_dir(self.dir.path()).stdin(terminal.end());
        shell.stdout(terminal.end()).stderr(terminal.end());
        (terminal, Running::spawn(&mut shell))
    }
}

/// A guard leaves the wrapper's process group just after it has started the command. On a busy
/// machine, the command may print before that.
fn wait_until_detached(guard: u32) {
    let guard = Pid::from_raw(guard.cast_signed());
    let is_detached = || (getsid(guard).ok() == guard).then_some(());
    wait_for("the guard's own session", String::new, is_detached);
}

/// The signals that [`PRINTS_SIGNALS`] received since it last printed. Signals are forwarded in
/// order, so all earlier ones are there once a USR2 has come through.
fn received(running: &Running, before: &mut usize) -> Vec<String> {
    signal(running.pid(), Signal::USR2);
    let since = || running.stdout.get().split_off(*before);
    let text = wait_for("USR2", since, || {
        Some(since()).filter(|text| text.ends_with("SIGUSR2\n"))
    });
    *before += text.len();
    let lines = text.lines().filter(|line| *line != "SIGUSR2");
    lines.map(str::to_owned).collect()
}

#[test]
fn a_signal_arrives_once_however_it_is_sent() {
    let host = Host::new();
    type Sender = fn(u32, Signal);
    let targets: [(&str, Sender); 3] = [
        ("to the wrapper", signal),
        ("to its group", signal_group),
        ("to every process", |pid, sent| {
            family(pid).into_iter().for_each(|pid| signal(pid, sent));
        }),
    ];
    for wrapper in ["lock", "attach"] {
        let mut running = host.start(wrapper, &["python3", "-c", PRINTS_SIGNALS]);
        let mut before = 0;
        assert_eq!(received(&running, &mut before), ["runs"]);
        for (sent, name) in [(Signal::TERM, "SIGTERM"), (Signal::HUP, "SIGHUP")] {
            for (target, send) in targets {
                send(running.pid(), sent);
                let since = || running.stdout.get().split_off(before);
                wait_for(name, since, || since().contains(name).then_some(()));
                assert_eq!(
                    received(&running, &mut before),
                    [name],
                    "{wrapper} {target}"
                );
            }
        }
        running.close_stdin();
        assert!(running.wait().success(), "{wrapper}");
    }
}

#[test]
fn a_signal_that_the_command_sends_to_its_parent_is_the_wrappers() {
    let host = Host::new();
    let job = "trap 'exit 7' TERM; echo runs; read line; kill -TERM $PPID; sleep 600 & wait";
    let mut running = host.start("lock", &["sh", "-c", job]);
    running.type_line("now");
    assert_eq!(running.wait().code(), Some(7));
}

#[test]
fn a_reload_does_not_reach_the_workers() {
    let host = Host::new();
    let server = "trap 'echo reloads' HUP USR1; sleep 600 & echo runs; while :; do wait; done";
    let running = host.start("lock", &["sh", "-c", server]);
    let worker = named(running.pid(), "sleep");
    for (count, sent) in [(1, Signal::HUP), (2, Signal::USR1)] {
        signal(running.pid(), sent);
        let reloads = || running.stdout.get().matches("reloads").count();
        wait_for("a reload", String::new, || {
            (reloads() == count).then_some(())
        });
    }
    assert!(is_alive(worker));
}

/// The script in front of the service dies immediately.
#[test]
fn a_service_finishes_its_clean_up_when_its_unit_is_stopped() {
    let host = Host::new();
    let script = "python3 -c \"$0\"; exit 1";
    let mut running = host.start("lock", &["sh", "-c", script, PRINTS_SIGNALS]);
    let service = named(running.pid(), "python3");
    let unit = family(running.pid());
    unit.into_iter().for_each(|pid| signal(pid, Signal::TERM));
    // Longer than other leftovers get.
    let waiter = output(&mut host.command("lock job --timeout 3s --", &["true"]));
    assert_eq!(waiter.status.code(), Some(124), "{waiter:?}");
    assert!(is_alive(service));
    running.close_stdin();
    assert_eq!(running.wait().signal(), Some(15));
    assert_eq!(running.stdout.complete(), "runs\nSIGTERM\n");
}

#[test]
fn the_command_inherits_signals_and_descriptors_as_under_flock() {
    let host = Host::new();
    // Signals 1 to 28: libc reserves some of the others.
    let script = "grep -E '^Sig(Ign|Blk)' /proc/self/status | cut -c1-7,18-; cat <&7";
    let seen = |wrapper: &str, ignored: &str| {
        let line = format!(
            "trap '' {ignored}; {} sh -c \"$0\" 7<<<seven",
            host.wrapper(wrapper)
        );
        stdout(Command::new("bash").args(["-c", &line, script]))
    };
    for ignored in ["HUP INT PIPE", "USR1"] {
        let expected = seen("flock", ignored);
        assert!(expected.ends_with("seven\n"), "{expected}");
        assert_eq!(seen("lock", ignored), expected);
        assert_eq!(seen("attach", ignored), expected);
    }
}

#[test]
fn a_waiter_obeys_term_but_not_a_signal_that_its_caller_ignores() {
    let host = Host::new();
    let _holder = host.start("lock", &["sh", "-c", "echo runs; cat"]);
    let line = format!("trap '' HUP; exec {} true", host.wrapper("lock"));
    let mut waiter = Running::start(Command::new("sh").args(["-c", &line]));
    waiter
        .stderr
        .line("its wait", |line| line.contains("waiting"));
    signal(waiter.pid(), Signal::HUP);
    signal(waiter.pid(), Signal::TERM);
    assert_eq!(waiter.wait().signal(), Some(Signal::TERM.as_raw()));
}

#[test]
fn terminals_and_pipes_work_as_under_flock() {
    let host = Host::new();
    for wrapper in ["flock", "lock", "attach"] {
        let words = host.wrapper(wrapper);
        let prompt = "sh -c 'echo password; read word </dev/tty; echo $word $(cat)'";
        let pager = "sh -c 'echo page; cat pipe' | sh -c 'head -1; read key </dev/tty; echo >pipe'";
        let step = format!("{words} sh -c 'echo step $0; exec sleep 600'");
        host.dir
            .script("steps", &format!("{step} one\necho next\n"));
        let (mut terminal, mut shell) = host.at_terminal(&format!(
            "echo data | {words} {prompt}; rm -f pipe; mkfifo pipe; {words} {pager}; \
             echo paged $?; bash steps"
        ));
        terminal.wait_until_drawn("password");
        terminal.type_keys("secret\n");
        terminal.wait_until_drawn("secret data");
        terminal.wait_until_drawn("page");
        terminal.type_keys("q\n");
        terminal.wait_until_drawn("step one");
        terminal.type_keys("\x03");
        assert!(!shell.wait().success(), "{wrapper}");
        let drawn = terminal.drawn();
        assert!(
            drawn.contains("paged 0") && !drawn.contains("next"),
            "{drawn}"
        );
    }
}

/// The wrapper runs under a shell with job control, as in an interactive session.
#[test]
fn ctrl_z_suspends_and_resumes_wrapper_and_command_together() {
    let host = Host::new();
    let (lock, prompt) = (
        host.wrapper("lock"),
        "echo runs; read -r line; echo read $line; exit 3",
    );
    let script = format!("{lock} sh -c '{prompt}'; echo stopped: $?; fg; echo ended: $?");
    let (mut terminal, mut shell) = host.at_terminal(&script);
    terminal.wait_until_drawn("runs");
    terminal.type_keys("\x1a");
    terminal.wait_until_drawn("stopped: 148");
    terminal.type_keys("on\n");
    terminal.wait_until_drawn("read on");
    terminal.wait_until_drawn("ended: 3");
    assert!(shell.wait().success());
}

#[test]
fn a_command_that_lost_its_lock_does_not_report_success() {
    let host = Host::with(&[SHORT_TOLERANCE]);
    for (on_term, expected) in [("exit 0", 123), ("exit 7", 7), (":", 137)] {
        let job = format!("trap '{on_term}' TERM; echo runs; while :; do sleep 1 & wait; done");
        let mut running = host.start("lock", &["sh", "-c", &job]);
        host.revoke();
        assert_eq!(running.wait().code(), Some(expected), "{on_term}");
        running
            .stderr
            .line("the cause", |line| line.contains("is lost"));
    }
}

/// Starts a daemon that writes its id to `daemon.pid`. It has a new session, no environment, no
/// inherited descriptor and a name that is not UTF-8, and it ignores TERM.
const STUBBORN_DAEMON: &str = r#"
cp /bin/sleep "$(printf 'a) \377')"
python3 -c '
import os, signal
signal.signal(signal.SIGTERM, signal.SIG_IGN)
if pid := os.fork():
    exit(print(pid, file=open("daemon.pid", "w"), flush=True))
os.setsid(); os.closerange(0, 256); os.execve(b"./a) \xff", ["daemon", "600"], {})'
"#;

#[test]
fn a_command_keeps_its_lock_and_its_guard_while_the_agent_restarts() {
    let dir = TestDir::new();
    let data = dir.join("data");
    let flags = ["--data-dir", &data];
    let start = |dir: &TestDir| Agent::start_with(dir, "n1", &flags);
    let agent = start(&dir);
    let mut host = Host { agent, dir };
    let script = format!("{STUBBORN_DAEMON} echo $MUSTER_TOKEN; echo runs; exec sleep 600");
    let running = host.start("lock", &["sh", "-c", &script]);
    let token = running.stdout.line("its token", |line| line != "runs");
    for stop in [Signal::TERM, Signal::KILL, Signal::TERM] {
        signal(host.agent.running.pid(), stop);
        host.agent.running.wait();
        host.agent = start(&host.dir);
        let locks = || output(&mut host.agent.ask(&["locks", "--output", "json"])).stdout;
        let is_held = || String::from_utf8_lossy(&locks()).contains(&token);
        wait_for(
            "the same token",
            || running.stderr.get(),
            || is_held().then_some(()),
        );
    }
    let processes = [host.read_pid("daemon.pid"), named(running.pid(), "sleep")];
    assert_eq!(running.stderr.get(), "");
    signal(running.pid(), Signal::KILL);
    assert_eq!(host.alive_for_next_holder(&processes), "");
}

#[test]
fn no_descendant_outlives_the_lock_whatever_happens_to_the_supervisor() {
    type Fault = fn(&Host, u32);
    let faults: [(&str, Fault); 6] = [
        ("revoked", |host, _| host.revoke()),
        ("killed", |_, pid| signal(pid, Signal::KILL)),
        ("group killed", |_, pid| signal_group(pid, Signal::KILL)),
        ("group stopped", |_, pid| signal_group(pid, Signal::STOP)),
        ("guard killed", |_, pid| {
            signal(named(pid, "command-guard"), Signal::KILL);
        }),
        ("guard stopped", |host, pid| {
            signal(named(pid, "command-guard"), Signal::STOP);
            host.revoke();
        }),
    ];
    let host = Host::with(&[SHORT_TOLERANCE]);
    for (fault, inject) in faults {
        let script = format!("{STUBBORN_DAEMON} echo runs; exec sleep 600");
        let running = host.start("lock", &["sh", "-c", &script]);
        let processes = [host.read_pid("daemon.pid"), named(running.pid(), "sleep")];
        wait_until_detached(named(running.pid(), "command-guard"));
        inject(&host, running.pid());
        assert_eq!(host.alive_for_next_holder(&processes), "", "{fault}");
    }
}

#[test]
fn real_daemons_are_terminated_and_named_unless_they_are_to_be_kept() {
    let host = Host::new();
    let folder = host.dir.path().display();
    let settings = "pid nginx.pid; error_log stderr; events {}";
    fs::write(host.dir.join("nginx.conf"), settings).expect("it is written");
    let start = format!(
        "exec >/dev/null 2>&1; rm -f *.pid; PATH=$PATH:/usr/sbin nginx -e stderr -p {folder} -c nginx.conf && \
         redis-server --port 0 --unixsocket redis.sock --pidfile redis.pid --daemonize yes && \
         until test -s nginx.pid -a -s redis.pid; do sleep 0.01; done && \
         cp nginx.pid nginx && cp redis.pid redis"
    );
    let daemons = || [host.read_pid("nginx"), host.read_pid("redis")];
    let ended = output(&mut host.command("lock", &["sh", "-c", &start]));
    assert!(
        ended.status.success(),
        "are nginx and Redis installed? {ended:?}"
    );
    let report = String::from_utf8_lossy(&ended.stderr);
    let [nginx, redis] = daemons();
    assert!(report.contains(&format!("nginx (pid {nginx})")), "{report}");
    assert!(
        report.contains(&format!("redis-server (pid {redis})")),
        "{report}"
    );
    assert_eq!(daemons().map(is_alive), [false, false]);

    stdout(&mut host.command("lock job --keep-daemons --", &["sh", "-c", &start]));
    let is_free = output(&mut host.command("lock job --timeout 1s --", &["true"]));
    let kept = daemons().map(is_alive);
    // On TERM, Redis would try to save to a directory that is gone by then, and keep running.
    daemons().into_iter().for_each(kill_family);
    assert_eq!((kept, is_free.status.code()), ([true, true], Some(0)));
}

#[test]
fn descendants_are_found_where_proc_belongs_to_another_pid_namespace() {
    let host = Host::new();
    let line = format!("{} sh -c 'sleep 600 &' 2>&1", host.wrapper("lock"));
    let report = stdout(unshare("--pid").args(["sh", "-c", &line]));
    assert!(report.contains("terminated sleep (pid "), "{report}");
}

/// Starts a server and two generations of its workers, none of them dumpable, and exits.
const HIDES_ITSELF: &str = r#"
import ctypes, os, signal, sys
ctypes.CDLL(None).prctl(4, 0, 0, 0, 0)
ready, done = os.pipe()
if os.fork():
    os.close(done)
    sys.exit(len(os.read(ready, 1)))
os.fork() or os.fork()
def on_term(*_):
    os.write(1, b"TERM\n")
    os._exit(0)
signal.signal(signal.SIGTERM, on_term if sys.argv[1] == "obeys" else signal.SIG_IGN)
os.close(done)
signal.pause()
"#;

#[test]
fn descendants_are_terminated_although_proc_hides_them() {
    let host = Host::new();
    // The group 0 and CAP_SYS_PTRACE would each see all processes.
    let hide = "mount -o remount,hidepid=2,gid=1 /proc && setpriv --bounding-set -sys_ptrace";
    for (manner, terms) in [("obeys", 3), ("ignores", 0)] {
        let line = format!(
            "{hide} {} python3 -c \"$0\" {manner} 2>&1",
            host.wrapper("lock")
        );
        let report = stdout(unshare("--pid --mount-proc").args(["sh", "-c", &line, HIDES_ITSELF]));
        assert_eq!(
            report.matches("a hidden process (pid ").count(),
            3,
            "{report}"
        );
        assert_eq!(report.matches("TERM\n").count(), terms, "{report}");
    }
}

#[test]
fn with_min_hold_a_short_job_runs_once() {
    let host = Host::with(&[SHORT_TOLERANCE]);
    let cron = "lock job --min-hold 10min --";
    let mut first = host.start(cron, &["sh", "-c", "echo runs; exit 3"]);
    let is_alone = || (family(first.pid()).len() == 1).then_some(());
    wait_for("the end of the job", String::new, is_alone);
    let second = output(&mut host.command(cron, &["echo", "again"]));
    assert_eq!(
        (second.status.code(), &*second.stdout),
        (Some(124), &b""[..])
    );
    let late = output(&mut host.command("lock job --timeout 5s --", &["true"]));
    assert_eq!(late.status.code(), Some(124), "it is renewed past a lease");
    signal(first.pid(), Signal::TERM);
    assert_eq!(first.wait().code(), Some(3));

    stdout(&mut host.command("lock job --timeout 30s --min-hold 100ms --", &["true"]));
}

/// Runs a command as process 1 of new namespaces.
fn unshare(namespaces: &str) -> Command {
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(namespaces.split(' '));
    command.args(["--fork", "--kill-child"]);
    command
}

#[test]
fn as_process_1_every_command_reaps_orphans_and_obeys_term_and_int() {
    let host = Host::new();
    let _holder = host.start("lock", &["sh", "-c", "echo runs; cat"]);
    let (muster, absent) = (host.wrapper(""), host.dir.join("absent.sock"));
    let own = muster.replace("n1.sock", "own.sock");
    let nobody = muster.replace(&host.agent.socket.display().to_string(), &absent);
    for (command, is_graceful) in [
        (format!("{muster} watch"), false),
        (format!("{muster} lock job -- true"), false),
        (format!("{muster} attach -- sleep 600"), false),
        (format!("{nobody} attach --wait 10min -- true"), false),
        (format!("{nobody} answer --wait 10min job -- true"), true),
        (format!("{own} agent --bind 127.0.0.1:0"), true),
    ] {
        for sent in [Signal::TERM, Signal::INT] {
            let line = format!("tail -f /dev/null & exec {command}");
            let mut first = unshare("--pid --mount-proc");
            let mut first =
                Running::start(first.args(["env", "--default-signal", "sh", "-c", &line]));
            let (init, orphan) = (named(first.pid(), "muster"), named(first.pid(), "tail"));
            let status = || fs::read_to_string(format!("/proc/{init}/status")).unwrap_or_default();
            let handles = |line: &str| {
                let mask = u64::from_str_radix(line.strip_prefix("SigCgt:\t")?, 16).ok()?;
                (mask >> (Signal::TERM.as_raw() - 1) & 1 == 1).then_some(())
            };
            wait_for("its handlers", status, || {
                status().lines().find_map(handles)
            });
            signal(orphan, Signal::KILL);
            let is_reaped = || (!family(init).contains(&orphan)).then_some(());
            wait_for("no zombie", || command.clone(), is_reaped);
            signal(init, sent);
            let expected = if is_graceful { 0 } else { 128 + sent.as_raw() };
            assert_eq!(first.wait().code(), Some(expected), "{command}");
        }
    }
}

#[test]
fn a_client_in_a_time_namespace_gets_times_on_its_own_clock() {
    let host = Host::with(&[SHORT_TOLERANCE]);
    let _consumer = Running::start(&mut host.command("answer ping --", &["echo", "pong"]));
    let ping = || {
        output(&mut host.command("call n1 ping", &[]))
            .status
            .success()
    };
    wait_for("the consumer", String::new, || ping().then_some(()));
    let shifted = |seconds: i32, line: &str| {
        let mut shell = unshare(&format!("--time --mount --boottime {seconds}"));
        shell.args(["sh", "-c", line]);
        shell
    };
    let (call, lock) = (
        host.wrapper("call n1 ping --deadline 5s"),
        host.wrapper("lock"),
    );
    for seconds in [-10, 10] {
        assert_eq!(stdout(&mut shifted(seconds, &call)), "pong\n");
        assert_eq!(
            stdout(&mut shifted(seconds, &format!("{lock} echo ran"))),
            "ran\n"
        );
    }

    // The offset is unknown, as if the socket led to another kernel.
    let hidden = "mount --bind /dev/null /proc/$$/timens_offsets && exec";
    for (seconds, line) in [
        (-10, call),
        (-10, format!("{lock} true")),
        (10, format!("{lock} true")),
    ] {
        let ended = output(&mut shifted(seconds, &format!("{hidden} {line}")));
        let why = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(125), "{ended:?}");
        assert!(why.contains("its CLOCK_BOOTTIME is"), "{why}");
    }
}

#[test]
fn a_server_that_an_answer_started_keeps_running_and_printing() {
    let host = Host::new();
    let server = "mkfifo go; (cat go; echo serving; echo $$ >alive.pid) & echo started";
    let mut consumer = Running::start(&mut host.command("answer start --", &["sh", "-c", server]));
    let call = || output(&mut host.command("call n1 start", &[]));
    let answer = wait_for("an answer", String::new, || {
        Some(call()).filter(|called| called.status.success())
    });
    assert_eq!(answer.stdout, b"started\n");
    signal(consumer.pid(), Signal::TERM);
    assert!(consumer.wait().success());
    fs::write(host.dir.join("go"), "").expect("the server reads it");
    host.read_pid("alive.pid");
    consumer.stderr.line("its output", |line| line == "serving");
}

#[test]
fn a_second_signal_kills_all_processes_of_an_answer() {
    let host = Host::new();
    let job = format!("{STUBBORN_DAEMON} exec sleep 600");
    let mut consumer = Running::start(&mut host.command("answer job --", &["sh", "-c", &job]));
    let send = || {
        output(&mut host.command("call n1 job --no-reply", &[]))
            .status
            .success()
    };
    wait_for("the consumer", String::new, || send().then_some(()));
    let processes = [host.read_pid("daemon.pid"), named(consumer.pid(), "sleep")];
    signal(consumer.pid(), Signal::TERM);
    signal(consumer.pid(), Signal::INT);
    assert!(consumer.wait().success());
    assert_eq!(processes.map(is_alive), [false, false]);
}

#[test]
fn a_closed_stream_changes_no_exit_status() {
    let host = Host::new();
    let _consumer =
        Running::start(&mut host.command("answer job --", &["sh", "-c", "echo no; exit 3"]));
    let unread = |mut command: Command| {
        let (reader, writer) = std::io::pipe().expect("descriptors are left");
        drop(reader);
        command.stderr(writer.try_clone().expect("descriptors are left"));
        command.stdout(writer).status().expect("it starts").code()
    };
    let called = || unread(host.command("call n1 job", &[])).filter(|status| *status != 125);
    assert_eq!(wait_for("the consumer", String::new, called), 3);
    assert_eq!(
        unread(host.command("lock", &["sh", "-c", "sleep 600 & exit 4"])),
        Some(4)
    );
    assert_eq!(
        unread(host.command("attach", &["no-such-command"])),
        Some(127)
    );
    assert_eq!(unread(muster(&["agent", "--rings", "99"])), Some(2));
}
