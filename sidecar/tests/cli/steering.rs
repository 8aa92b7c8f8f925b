//! Who leads next, how a leader is stopped, and when it is not.

use std::time::{Duration, Instant};

use muster_tests::{Agent, Running, TestDir, signal, stdout, wait_for};
use rustix::process::Signal;

use crate::pair::{Pair, SERVER, assert_fails, json, logs, prints};

/// Fails as soon as the file `broken` exists.
const CHECK: &str = " --check exec:test_!_-e_broken --check-interval 100ms --check-failures 1";

/// Prints the name of each signal, and exits after QUIT once the file `done` exists.
const QUITS: &str = "trap 'echo TERM' TERM; trap 'echo QUIT; quit=1' QUIT; echo runs; \
    until [ \"$quit\" ] && [ -e done ]; do sleep 0.05; done";

fn remove(pair: &Pair, name: &str) {
    std::fs::remove_file(pair.dir.join(name)).expect("it exists");
}

#[test]
fn the_eligible_waiter_with_the_highest_priority_is_next() {
    let pair = Pair::new();
    let first = pair.leader(0, "");
    let remote = pair.standby(1, " --priority -1");
    let preferred = pair.standby(
        1,
        " --priority 10 --eligible exec:cat_ready --check-interval 100ms",
    );
    logs(
        &preferred,
        "not eligible, because the check command failed: exit status 1: cat: ready",
    );
    let usual = pair.standby(0, "");
    let order = "  1. n1, priority 0\n  2. n2, priority -1\n  -  n2, priority 10: passed over, because it is not eligible";
    pair.shows("explain --lock db", order);
    signal(first.pid(), Signal::TERM);
    prints(&usual, "runs");

    pair.touch("ready");
    pair.shows("explain --lock db", "  1. n2, priority 10\n");
    assert_eq!(
        json(&mut pair.muster(0, "explain --lock db --output json"))["waiters"][1]["priority"],
        -1
    );
    assert!(!usual.has_exited());
    stdout(&mut pair.muster(0, "locks --move db"));
    prints(&preferred, "runs");
    assert_eq!(remote.stdout.get(), "");
}

#[test]
fn an_ineligible_waiter_takes_no_free_lock_and_no_move() {
    let pair = Pair::new();
    for (options, status) in [
        ("--timeout 0s", 124),
        ("--timeout 500ms", 124),
        ("--min-hold 1s", 125),
    ] {
        let line = format!("lock db --eligible exec:false {options} -- true");
        assert_fails(
            &mut pair.muster(0, &line),
            status,
            "this candidate is not eligible",
        );
    }
    let leader = pair.leader(0, "");
    let _broken = pair.standby(1, " --eligible exec:false");
    assert_fails(
        &mut pair.muster(0, "locks --move db"),
        1,
        "has no waiter that could take it",
    );
    assert!(stdout(&mut pair.muster(0, "drain --locks")).contains("db stays here"));
    assert!(!leader.has_exited());
}

#[test]
fn values_that_make_no_sense_are_refused() {
    let pair = Pair::new();
    for (line, text) in [
        ("lock db --priority 1001 -- true", "-1000..=1000"),
        ("lock db --priority high -- true", "--priority"),
        (
            "lock db --eligible tcp -- true",
            "invalid --eligible: it names no port",
        ),
        ("lock db --eligible ./ready -- true", "exec:COMMAND"),
        ("lock db --stop-signal KILL -- true", "choose TERM, INT"),
        ("lock db --stop-timeout 0s -- true", "100ms to 1h"),
        ("locks --pause db --for 0s", "1s to 7days"),
        ("locks --resume db --for 1h", "--for"),
        ("locks --pause db --move db", "cannot be used with"),
    ] {
        assert_fails(&mut pair.muster(0, line), 2, text);
    }
    assert_fails(
        &mut pair.muster(0, "locks --pause typo"),
        1,
        "neither held, awaited nor paused",
    );
}

#[test]
fn every_wrapper_sends_the_stop_signal_for_term_and_for_itself() {
    let pair = Pair::new();
    pair.touch("done");
    for wrapper in [
        "lock db --stop-signal QUIT",
        "attach --stop-signal sigquit",
        "shard g --count 1 --stop-signal 3",
    ] {
        for sent in [Signal::TERM, Signal::QUIT] {
            let mut running = pair.wrap(0, wrapper, QUITS);
            prints(&running, "runs");
            signal(running.pid(), sent);
            assert_eq!(running.wait().code(), Some(0), "{wrapper}");
            assert_eq!(running.stdout.complete(), "runs\nQUIT\n", "{wrapper}");
        }
    }
}

#[test]
fn the_stop_signal_drains_the_endpoint_first() {
    let pair = Pair::new();
    let leader = pair.wrap(
        0,
        "lock db --port 1 --check none --drain 1h --stop-signal QUIT",
        QUITS,
    );
    pair.lists(&["n1"]);
    signal(leader.pid(), Signal::QUIT);
    pair.lists(&[]);
    assert_eq!(leader.stdout.get(), "runs\n");
}

#[test]
fn a_failed_leader_has_its_stop_timeout_and_is_killed_after_it() {
    let pair = Pair::new();
    let start = |timeout: &str| -> Running {
        let line = format!("lock db{CHECK} --port 1 --stop-signal QUIT --stop-timeout {timeout}");
        let leader = pair.wrap(0, &line, QUITS);
        prints(&leader, "runs");
        pair.lists(&["n1"]);
        leader
    };
    let (mut slow, standby) = (start("10m"), pair.standby(1, ""));
    pair.touch("broken");
    prints(&slow, "QUIT");
    // This takes longer than the termination grace, after which the leader would get KILL.
    stdout(&mut pair.muster(0, "lock other --min-hold 2s -- true"));
    assert_eq!(
        pair.agents[0]
            .client()
            .lock_waiters("db")
            .unwrap()
            .stop_timeout_ms,
        Some(602_000)
    );
    assert!(!slow.has_exited() && standby.stdout.get().is_empty());
    pair.touch("done");
    assert_eq!(slow.wait().code(), Some(123));
    prints(&standby, "runs");

    drop(standby);
    remove(&pair, "done");
    remove(&pair, "broken");
    let mut hung = start("200ms");
    signal(hung.pid(), Signal::TERM);
    assert_eq!(hung.wait().code(), Some(137));
    logs(&hung, "did not stop within --stop-timeout");
    assert!(!hung.stderr.complete().contains("left running"));
}

#[test]
fn a_paused_leader_outlasts_its_failures_and_a_restart_of_its_agent() {
    let mut pair = Pair::new();
    let mut leader = pair.leader(1, &format!("{CHECK} --port 1"));
    let standby = pair.standby(0, "");
    pair.lists(&["n2"]);
    let paused = "failover of db is paused until";
    assert!(stdout(&mut pair.muster(0, "locks --pause db")).contains(paused));
    for line in ["locks", "explain --lock db", "doctor"] {
        pair.shows(line, paused);
    }
    pair.touch("broken");
    logs(
        &leader,
        "keeping the lock db, because its failover is paused",
    );
    pair.lists(&[]);
    pair.agents[1].restart();
    remove(&pair, "broken");
    logs(&leader, "healthy again");
    pair.lists(&["n2"]);

    pair.touch("broken");
    pair.lists(&[]);
    assert!(!leader.has_exited());
    assert!(stdout(&mut pair.muster(0, "locks --resume db")).contains("is not paused"));
    assert_eq!(leader.wait().code(), Some(123));
    prints(&standby, "runs");
}

#[test]
fn a_holder_that_is_revoked_while_its_agent_restarts_stops_before_the_next_starts() {
    let dir = TestDir::new();
    let coordinator = Agent::start_with(&dir, "n1", &["--data-dir", &dir.join("data")]);
    let join =
        |seed: &Agent| Agent::start_with(&dir, "n2", &["--join", &seed.status_field("addr")]);
    let member = join(&coordinator);
    let mut pair = Pair {
        agents: [coordinator, member],
        dir: dir.clone(),
    };
    pair.wait_for_version_8();
    let (holder, standby) = lingering_holder_and_standby(&pair);
    pair.agents[1].stop();
    stdout(&mut pair.muster(0, "locks --take db"));
    // Only a new coordinator accepts the claim of a revoked holder, and then its release.
    pair.agents[0].restart();
    pair.agents[1] = join(&pair.agents[0]);
    assert_standby_waits_for_the_exit(&pair, &holder, &standby);
}

#[test]
fn a_holder_whose_move_times_out_while_its_agent_restarts_stops_before_the_next_starts() {
    let mut pair = Pair::new();
    let (holder, standby) = lingering_holder_and_standby(&pair);
    let (operator, timeout) = (pair.agents[0].client(), Duration::from_secs(1));
    operator.move_lock("db", None, timeout).expect("it begins");
    prints(&holder, "QUIT");
    pair.agents[1].stop();
    // The timeout counts from the holder's notice, and nothing reports its end before a renewal.
    let stopped = Instant::now();
    let has_timed_out = || (stopped.elapsed() > timeout).then_some(());
    wait_for("the timeout of the move", String::new, has_timed_out);
    pair.agents[1].start_again();
    assert_standby_waits_for_the_exit(&pair, &holder, &standby);
}

/// The holder runs on the member that is not the coordinator, and exits only once `done` exists.
fn lingering_holder_and_standby(pair: &Pair) -> (Running, Running) {
    let holder = pair.wrap(1, "lock db --stop-signal QUIT", QUITS);
    prints(&holder, "runs");
    (holder, pair.standby(0, ""))
}

fn assert_standby_waits_for_the_exit(pair: &Pair, holder: &Running, standby: &Running) {
    logs(holder, "the lock db is lost");
    // A release by the holder's agent would reach the coordinator before this query.
    let lock = json(&mut pair.muster(1, "explain --lock db --output json"));
    assert_eq!(lock["holder"]["member"], "n2", "{lock}");
    assert!(!holder.has_exited() && standby.stdout.get().is_empty());
    pair.touch("done");
    prints(standby, "runs");
}

#[test]
fn a_pause_suspends_the_watchdog_and_survives_a_restart_of_the_only_member() {
    let dir = muster_tests::TestDir::new();
    let data = dir.join("data");
    let mut agent = muster_tests::Agent::start_with(&dir, "n1", &["--data-dir", &data]);
    let holder = agent
        .client()
        .acquire(&muster_client::WantedLock::new("db"))
        .unwrap();
    let options = [
        "lock",
        "db",
        "--watchdog",
        "100ms",
        "--start-timeout",
        "100ms",
        "--",
        "sh",
        "-c",
        SERVER,
    ];
    let mut leader = Running::start(
        muster_tests::muster(&options)
            .env("MUSTER_SOCKET", &agent.socket)
            .env("TMPDIR", dir.path()),
    );
    logs(&leader, "waiting for db");
    stdout(&mut agent.ask(&["locks", "--pause", "db"]));
    drop(holder);
    logs(&leader, "because its failover is paused");
    agent.restart();
    let listed = || muster_tests::attempt(&mut agent.ask(&["locks"])).unwrap_or_default();
    wait_for("the pause", listed, || {
        listed().contains("is paused").then_some(())
    });
    assert!(!leader.has_exited());
    stdout(&mut agent.ask(&["locks", "--pause", "db", "--for", "1s"]));
    assert_eq!(leader.wait().code(), Some(123));
}

#[test]
fn a_leader_keeps_its_lock_over_a_hiccup_once_all_candidates_have_failed() {
    let pair = Pair::new();
    let check = &format!("{CHECK} --port 1");
    let mut first = pair.leader(0, check);
    pair.lists(&["n1"]);
    pair.touch("broken");
    first.wait();
    remove(&pair, "broken");
    let (second, _again) = (pair.leader(1, check), pair.standby(0, check));
    pair.lists(&["n2"]);
    pair.shows(
        "explain --lock db",
        "1. n1, priority 0: yields to the others",
    );
    pair.touch("broken");
    logs(&second, "every candidate has failed recently");
    remove(&pair, "broken");
    logs(&second, "healthy again");
}

#[test]
fn a_server_under_a_shell_script_gets_the_stop_signal() {
    let pair = Pair::new();
    let server = "trap 'echo stops; exit' INT QUIT WINCH; echo runs; while :; do sleep 0.05; done";
    std::fs::write(pair.dir.join("server"), server).unwrap();
    for name in ["INT", "QUIT", "WINCH"] {
        let line = format!("lock db --stop-signal {name}");
        let mut leader = pair.wrap(0, &line, "ulimit -c 0; trap exit INT; sh server; :");
        prints(&leader, "runs");
        signal(leader.pid(), Signal::TERM);
        leader.wait();
        assert_eq!(leader.stdout.complete(), "runs\nstops\n", "{name}");
    }
}

#[test]
fn a_stop_timeout_lets_no_process_of_a_failed_leader_keep_running() {
    let pair = Pair::new();
    let line = format!("lock db{CHECK} --port 1 --keep-daemons --stop-timeout 10m");
    let script =
        "sh -c \"trap 'echo stops; exit' TERM; echo runs; while :; do sleep 0.05; done\"; :";
    let mut leader = pair.wrap(0, &line, script);
    prints(&leader, "runs");
    pair.lists(&["n1"]);
    pair.touch("broken");
    prints(&leader, "stops");
    assert_eq!(leader.wait().code(), Some(143));
}

#[test]
fn each_pause_move_and_revocation_names_who_asked() {
    let pair = Pair::new();
    pair.wait_for_version_8();
    let user = stdout(std::process::Command::new("sh").args(["-c", "id -un || true"]));
    let _candidates = (pair.leader(1, ""), pair.standby(0, ""));
    for (flag, shown, recorded) in [
        ("pause", "Last paused: ", "paused for 60 min"),
        ("resume", "Last resumed: ", "resumed"),
        ("move", "Last moved: ", "moved to n1"),
        ("take", "Last revoked: ", "revoked"),
    ] {
        stdout(&mut pair.muster(1, &format!("locks --{flag} db")));
        let who = format!("by {} on n2", user.trim());
        let explained = stdout(&mut pair.muster(0, "explain --lock db"));
        let names = |line: &str| line.starts_with(shown) && line.contains(&who);
        assert!(explained.lines().any(names), "{explained}");
        pair.shows(
            "history --lock db",
            &format!("lock db was {recorded} {who}"),
        );
    }
}
