//! Tests of `muster shard`, `muster shards`, and of shards in the other commands.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use muster_tests::{
    Agent, Running, SHORT_TOLERANCE, TestDir, family, is_alive, isolate, muster_binary, named,
    output, parent, signal, signal_group, stdout, wait_for, wait_for_metrics,
};
use rustix::process::Signal;
use serde_json::Value;

/// Prints `start SHARD TOKEN PID`. Prints `OVERLAP` first if any process of an earlier command of
/// the shard is still running, because all of them inherit the file lock.
const START: &str = "exec 9>$MUSTER_SHARD_GROUP.$MUSTER_SHARD; \
    ./tool flock 9 || echo OVERLAP; echo start $MUSTER_SHARD $MUSTER_TOKEN $$";

/// A command that exits on TERM.
fn obedient() -> String {
    format!("{START}; exec sleep 600")
}

/// A command that ignores TERM, with a child in another session that does too.
fn stubborn() -> String {
    format!("trap '' TERM; {START}; ./tool setsid sleep 600 & wait")
}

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
        crate::tool::install(&dir);
        let agent = Host::start_agent(&dir, flags);
        Host { agent, dir }
    }

    fn start_agent(dir: &TestDir, flags: &[&str]) -> Agent {
        let data = dir.join("data");
        Agent::start_with(dir, "n1", &[&["--data-dir", &data], flags].concat())
    }

    /// `muster` with the words of `line`.
    fn muster(&self, line: &str) -> Command {
        let mut command = Command::new(self.dir.join("tool"));
        isolate(&mut command).arg("sigint").arg(muster_binary());
        command.args(line.split(' '));
        command.env("MUSTER_SOCKET", &self.agent.socket);
        command.current_dir(self.dir.path()).process_group(0);
        command
    }

    fn stdout(&self, line: &str) -> String {
        stdout(&mut self.muster(line))
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.stdout(line)).expect("it prints JSON")
    }

    fn worker(&self, options: &str, script: &str) -> Running {
        Running::start(
            self.muster(&format!("shard {options} -- sh -c"))
                .arg(script),
        )
    }

    /// Waits until the output of a command contains `text`, and returns the output.
    fn wait_for_output(&self, line: &str, text: &str) -> String {
        let printed = || String::from_utf8_lossy(&output(&mut self.muster(line)).stdout).into();
        wait_for(text, printed, || {
            Some(printed()).filter(|printed: &String| printed.contains(text))
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Started {
    token: u64,
    pid: u32,
}

/// Waits until a worker has started `count` commands, and returns the latest one of each shard.
fn started(worker: &Running, count: usize) -> BTreeMap<u32, Started> {
    let log = || worker.stdout.get() + &worker.stderr.get();
    let parse = |line: &str| {
        let mut words = line.strip_prefix("start ")?.split(' ');
        let (shard, token) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        let pid = words.next()?.parse().ok()?;
        Some((shard, Started { token, pid }))
    };
    let all: Vec<_> = wait_for("the commands to start", log, || {
        let all = Vec::from_iter(worker.stdout.get().lines().filter_map(parse));
        (all.len() >= count).then_some(all)
    });
    assert!(!log().contains("OVERLAP"), "{}", log());
    all.into_iter().collect()
}

fn logs(worker: &Running, text: &str) -> String {
    worker.stderr.line(text, |line| line.contains(text))
}

fn assert_fails(ended: &Output, status: i32, text: &str) {
    assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    let stderr = String::from_utf8_lossy(&ended.stderr);
    assert!(stderr.contains(text), "{stderr}");
}

#[test]
fn workers_on_two_members_split_the_shards_and_hand_them_over() {
    let host = Host::new();
    assert_eq!(host.stdout("shards"), "No shard groups exist.\n");
    let seed = host.json("members --output json")["members"][0]["addr"].clone();
    let other = Agent::start_with(&host.dir, "n2", &["--join", seed.as_str().unwrap()]);

    let mut first = host.worker("orders --count 4 --worker a", &obedient());
    let before = started(&first, 4);
    let socket = other.socket.display();
    let options = format!("orders --count 4 --worker b --socket {socket}");
    let second = host.worker(&options, &obedient());
    let moved = started(&second, 2);
    for (shard, command) in &before {
        assert_eq!(is_alive(command.pid), !moved.contains_key(shard));
    }
    assert!(moved.iter().all(|(n, new)| new.token > before[n].token));

    let words = |text: String| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words(host.stdout("shards")).ends_with("FAILING orders 4 2 4 0 0 0 0"));
    let table = words(host.stdout("shards orders"));
    assert!(table.contains("a n1 active 2 ") && table.contains("b n2 active 2 "));
    // The CRC-32 of this key is 0xCBF43926.
    let owner = host.stdout("shards orders --key 123456789");
    assert!(owner.starts_with("orders/2 has been owned by "), "{owner}");
    let (&shard, command) = moved.first_key_value().unwrap();
    let listed = &host.json("shards orders --json")["shards"][shard as usize];
    assert_eq!(listed["token"], command.token);
    let history = host.stdout(&format!("explain --shard orders/{shard}"));
    let earlier = format!(
        "by a on n1 with token {}, until it was moved",
        before[&shard].token
    );
    assert!(history.contains(&earlier), "{history}");
    assert!(history.contains("It then had no owner for "), "{history}");

    // As Ctrl-C does.
    signal_group(first.pid(), Signal::INT);
    assert!(first.wait().success());
    assert_eq!(started(&second, 4).len(), 4);
    let stayed = before.keys().find(|n| !moved.contains_key(n)).unwrap();
    let history = host.json(&format!("explain --shard orders/{stayed} --output json"));
    assert_eq!(history["shards"][0]["past"][0]["reason"], "left");
}

#[test]
fn watch_prints_shard_events_as_text_and_json() {
    let host = Host::new();
    let watch = |options| Running::start(&mut host.muster(&format!("watch --count 1 {options}")));
    let text = watch("--types shard-owned");
    let json = watch("--types shard-free --output json");
    // The agent produces these events only once a stream has asked for them.
    wait_for_metrics(&host.agent.socket, &["muster_subscribers 2"]);
    let worker = host.worker("jobs --count 3 --worker a", &obedient());
    started(&worker, 3);
    let line = text.stdout.complete();
    signal(worker.pid(), Signal::TERM);
    assert!(
        line.contains(" group=jobs shards=0-2 worker=a token="),
        "{line}"
    );
    let event: Value = serde_json::from_str(&json.stdout.complete()).expect("it prints JSON");
    assert_eq!(
        [&event["type"], &event["group"], &event["worker"]],
        ["shard-free", "jobs", "a"]
    );
}

#[test]
fn a_command_gets_its_environment_and_signals_and_time_to_clean_up() {
    let host = Host::new();
    // The shell in front of the service dies of TERM, and leaves the service running.
    let service = "trap 'echo reloads' HUP; trap 'echo stops; cat go; exit' TERM; \
        echo $MUSTER_SHARD_GROUP $MUSTER_SHARD/$MUSTER_SHARD_COUNT ${MUSTER_SHARD_SESSION:+id} $(cat); \
        while :; do sleep 1 & wait; done";
    let service = host.dir.script("service", service);
    let script =
        format!("mkfifo go; trap 'echo reloads' HUP; sh {service} & while :; do wait; done");
    let mut worker = host.worker("jobs --count 1", &script);
    worker
        .stdout
        .line("its start", |line| line == "jobs 0/1 id");
    signal(worker.pid(), Signal::HUP);
    worker.stdout.line("a reload", |line| line == "reloads");
    signal(worker.pid(), Signal::TERM);
    worker.stdout.line("its clean-up", |line| line == "stops");
    host.wait_for_output("shards jobs", "Moving from ");
    std::fs::write(host.dir.join("go"), "done\n").expect("the service reads it");
    assert!(worker.wait().success());
    worker.stdout.line("its end", |line| line == "done");
    assert_eq!(worker.stdout.get(), "jobs 0/1 id\nreloads\nstops\ndone\n");
}

#[test]
fn a_command_that_ignores_term_is_killed_in_time_and_the_other_shards_stay() {
    let host = Host::new();
    let slow = host.worker("jobs --count 2 --release-timeout 6s", &stubborn());
    let before = started(&slow, 2);
    let mut second = host.worker("jobs --count 2 --release-timeout 1h", &stubborn());
    let moved = started(&second, 1);
    logs(&slow, "did not stop in time after TERM, and was killed");
    for (shard, command) in &before {
        assert_eq!(is_alive(command.pid), !moved.contains_key(shard));
    }
    assert!(!slow.stderr.get().contains("lost"), "{}", slow.stderr.get());

    signal(second.pid(), Signal::TERM);
    logs(&second, "leaving jobs");
    signal(second.pid(), Signal::INT);
    assert!(second.wait().success());
    started(&slow, 3);
}

#[test]
fn a_command_that_exits_is_restarted_with_back_off_and_after_a_failure_with_a_new_token() {
    let host = Host::new();
    let polling = host.worker("polls --count 1", START);
    let first = started(&polling, 1)[&0];
    assert_eq!(started(&polling, 3)[&0].token, first.token);
    let mut worker = host.worker("jobs --count 1", &format!("{START}; sleep 600 & exit 3"));
    started(&worker, 2);
    let log = worker.stdout.get();
    let tokens: Vec<_> = log.lines().map(|line| line.split(' ').nth(2)).collect();
    assert!(tokens[0] < tokens[1], "{log}");
    for delay in ["100ms", "200ms"] {
        let line = logs(&worker, &format!("; restarting it in {delay}"));
        let expected = "muster: shard jobs/0: the command exited with status 3; terminated ";
        assert!(line.starts_with(expected), "{line}");
    }
    signal(worker.pid(), Signal::TERM);
    assert!(worker.wait().success());
}

#[test]
fn no_descendant_outlives_the_lease_whatever_happens_to_the_wrapper() {
    let host = Host::with(&[SHORT_TOLERANCE]);
    // The guard of shard 0 finishes first. That must not release shard 1.
    let script = format!(
        "case $MUSTER_SHARD in 0) {};; *) {};; esac",
        obedient(),
        stubborn()
    );
    let faults = [("killed", Signal::KILL), ("stopped", Signal::STOP)];
    let [_, stopped] = faults.map(|(group, fault)| {
        let worker = host.worker(&format!("{group} --count 2"), &script);
        started(&worker, 2);
        signal_group(worker.pid(), fault);
        let mut next = host.worker(&format!("{group} --count 2"), &obedient());
        started(&next, 2);
        signal(next.pid(), Signal::TERM);
        assert!(next.wait().success());
        worker
    });
    signal_group(stopped.pid(), Signal::CONT);
    logs(&stopped, "lost shard");
    started(&stopped, 4);
}

#[test]
fn a_guard_that_fails_affects_only_its_own_shard() {
    let host = Host::new();
    let mut worker = host.worker("jobs --count 2 --release-timeout 1s", &stubborn());
    let before = started(&worker, 2);
    let daemon = named(before[&0].pid, "sleep");
    signal(parent(before[&0].pid), Signal::KILL);
    let after = started(&worker, 3);
    assert_ne!(after[&0].pid, before[&0].pid);
    assert!(is_alive(before[&1].pid));
    assert!(!family(worker.pid()).contains(&daemon), "it is reaped");

    signal(parent(after[&0].pid), Signal::STOP);
    signal(worker.pid(), Signal::TERM);
    assert!(worker.wait().success());
    assert!(after.values().all(|command| !is_alive(command.pid)));
}

#[test]
fn shards_survive_a_restart_of_the_agent_and_are_acquired_again_after_an_outage() {
    let mut host = Host::with(&[SHORT_TOLERANCE]);
    let worker = host.worker("jobs --count 3", &stubborn());
    let before = started(&worker, 3);
    let restart = |host: &mut Host| {
        host.agent.running.wait();
        host.agent = Host::start_agent(&host.dir, &[SHORT_TOLERANCE]);
    };
    for stop in [Signal::TERM, Signal::KILL] {
        signal(host.agent.running.pid(), stop);
        restart(&mut host);
        host.wait_for_output("shards jobs --json", &before[&0].token.to_string());
    }
    assert!(before.values().all(|command| is_alive(command.pid)));

    signal(host.agent.running.pid(), Signal::KILL);
    logs(&worker, "lost shards 0-2 of jobs");
    logs(&worker, "no agent answers");
    assert!(before.values().all(|command| !is_alive(command.pid)));
    restart(&mut host);
    let after = started(&worker, 6);
    assert!(after.iter().all(|(n, new)| new.token > before[n].token));

    // The guards must have received the connection of the resumed request.
    signal(host.agent.running.pid(), Signal::TERM);
    restart(&mut host);
    host.wait_for_output("shards jobs --json", &after[&0].token.to_string());
    signal(worker.pid(), Signal::KILL);
    started(&host.worker("jobs --count 3", &obedient()), 3);
}

#[test]
fn with_grace_the_shards_wait_for_the_next_worker_of_that_name() {
    let host = Host::new();
    let options = "jobs --count 2 --worker a --grace 10min";
    let mut first = host.worker(options, &obedient());
    started(&first, 2);
    signal(first.pid(), Signal::TERM);
    assert!(first.wait().success());
    let other = host.worker("jobs --count 2 --worker b", &obedient());
    let table = host.wait_for_output("shards jobs", "active");
    assert!(table.ends_with("Reserved for a: 0-1\n"), "{table}");
    let call = output(&mut host.muster("call @shard.jobs.0 ping --deadline 1s"));
    assert_fails(&call, 125, "muster: the call was not executed: ");
    assert_eq!(other.stdout.get(), "");
    let successor = host.worker(options, &obedient());
    started(&successor, 1);
    started(&other, 1);
}

#[test]
fn bad_input_gets_a_clear_error_and_disturbs_no_worker() {
    let host = Host::new();
    let worker = host.worker("jobs --count 2", &obedient());
    let before = started(&worker, 2);
    let long = format!("shard {} --count 2 -- true", "g".repeat(101));
    for (line, status, text) in [
        ("shard jobs --count 0 -- true", 2, "1..=4096"),
        ("shard jobs --count 4097 -- true", 2, "1..=4096"),
        (
            "shard jobs --count 2 --release-timeout 0s -- true",
            2,
            "100ms to 1h",
        ),
        (
            "shard jobs --count 2 --worker a --grace 2h -- true",
            2,
            "0s to 1h",
        ),
        ("shard jobs --count 3 -- true", 125, "2 shards"),
        (&long, 125, "the limit is 100"),
        ("shard jobs --count 2 -- no-such-command", 127, "not found"),
        ("shard jobs --count 2 -- /", 126, "cannot be run"),
        ("shards absent", 1, "absent"),
        ("explain --shard jobs/2", 1, "there is no shard 2"),
        ("call @shard.jobs ping", 2, "--shard-key"),
        ("call n1 ping --shard-key 7", 2, "--shard-key"),
    ] {
        assert_fails(&output(&mut host.muster(line)), status, text);
    }
    let mut answer = host.muster("answer ping -- true");
    answer.envs([("MUSTER_SHARD_SESSION", "1"), ("MUSTER_SHARD", "first")]);
    assert_fails(&output(&mut answer), 1, "must be a shard number");
    assert!(before.values().all(|command| is_alive(command.pid)));
}

#[test]
fn a_call_reaches_the_command_of_its_shard() {
    let host = Host::new();
    let muster = muster_binary().display().to_string();
    let script = |name| {
        format!(
            "{START}; {muster} answer plain --no-shard -- echo member & \
             exec {muster} answer who -- sh -c 'echo {name} $MUSTER_SHARD $(cat)'"
        )
    };
    let first = host.worker("cache --count 4", &script("a"));
    started(&first, 4);
    let second = host.worker("cache --count 4", &script("b"));
    let moved = started(&second, 2);
    let owner = |shard| if moved.contains_key(&shard) { "b" } else { "a" };
    for shard in 0..4 {
        let answer = host.wait_for_output(&format!("call @shard.cache.{shard} who hi"), "hi");
        assert_eq!(answer, format!("{} {shard} hi\n", owner(shard)));
    }
    let by_key = host.stdout("call @shard.cache --shard-key 123456789 who");
    assert_eq!(by_key, format!("{} 2\n", owner(2)));
    host.wait_for_output("call n1 plain", "member");
    let unbound = output(&mut host.muster("call @shard.cache.0 plain --deadline 1s"));
    assert_fails(&unbound, 125, "under `muster shard`");
    assert_fails(&output(&mut host.muster("call n1 who")), 125, "no consumer");
}

#[test]
fn hundreds_of_commands_run_although_the_limit_on_open_files_is_low() {
    let host = Host::new();
    let mut shell = Command::new("sh");
    shell.args(["-c", "ulimit -Sn 128; exec \"$@\"", "sh"]);
    shell
        .arg(muster_binary())
        .arg("--socket")
        .arg(&host.agent.socket);
    shell.args(["shard", "jobs", "--count", "256", "--", "sh", "-c"]);
    shell.arg("echo start $MUSTER_SHARD $(ulimit -n) $$; exec sleep 600");
    let mut worker = Running::start(&mut shell);
    let commands = started(&worker, 256);
    assert_eq!(commands.len(), 256, "{}", worker.stderr.get());
    assert!(commands.values().all(|command| command.token == 128));
    signal(worker.pid(), Signal::TERM);
    assert!(worker.wait().success());
    assert!(commands.values().all(|command| !is_alive(command.pid)));
}
