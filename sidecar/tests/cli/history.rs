//! Tests of the stored history, with real agents.

use std::fs;

use muster_client::shapes::History;
use muster_client::{Client, WantedLock};
use muster_tests::{
    Agent, Running, SHORT_TOLERANCE, TestDir, output, signal, stdout, wait_for, wait_for_metrics,
};
use rustix::process::Signal;

use crate::pair::{SERVER, prints};

fn client(agent: &Agent) -> Client {
    Client::at(&agent.socket)
}

/// Starts a member with a data directory, which it will find again.
fn start(dir: &TestDir, name: &str, seed: Option<&Agent>, more: &[&str]) -> Agent {
    let data = dir.join(name);
    let seed = seed.map(|seed| client(seed).status().expect("a status").addr.to_string());
    let join = seed.iter().flat_map(|seed| ["--join", seed]);
    let arguments: Vec<&str> = ["--data-dir", &data].into_iter().chain(join).collect();
    let agent = Agent::start_with(dir, name, &[&arguments, more].concat());
    wait_for_metrics(&agent.socket, &["muster_ready 1"]);
    agent
}

fn stop(mut agent: Agent) {
    signal(agent.running.pid(), Signal::TERM);
    agent.running.wait();
}

fn history(agent: &Agent) -> History {
    let history = client(agent).history(&[("routine", "true")]);
    history.expect("the history")
}

/// Waits for an incident whose summary has this text, and returns its start.
fn wait_for_incident(agent: &Agent, text: &str) -> String {
    let state = || stdout(&mut agent.ask(&["history", "--all"]));
    wait_for(text, state, || {
        let mut incidents = history(agent).incidents.into_iter();
        Some(incidents.find(|of| of.summary.contains(text))?.start)
    })
}

fn acquire_and_release(agent: &Agent, lock: &str) {
    let lines = client(agent).lock_lines(&WantedLock::new(lock));
    let mut lines = lines.expect("the agent answers").map_while(Result::ok);
    assert!(lines.any(|line| line.state == "held"));
}

#[test]
fn a_death_and_its_evidence_survive_a_restart_and_reach_a_later_member() {
    let dir = TestDir::new();
    let one_voter = ["--voters", "1"];
    let first = start(&dir, "n1", None, &one_voter);
    let second = start(&dir, "n2", Some(&first), &one_voter);
    start(&dir, "n3", Some(&first), &one_voter).crash();
    let began = wait_for_incident(&first, "n3 declared dead");
    let mut records = history(&first)
        .incidents
        .into_iter()
        .flat_map(|of| of.records);
    let died = records.find(|of| of.kind == "member-dead").unwrap().time;
    let evidence = client(&first).evidence("n3").unwrap().cases;
    assert!(!evidence[0].testimonies.is_empty());

    let later = start(&dir, "n4", Some(&first), &one_voter);
    let since = || client(&later).member("n3").map(|member| member.since).ok();
    wait_for(
        "the real time of the death",
        || format!("{:?}", since()),
        || since().filter(|since| *since == died),
    );
    assert_eq!(wait_for_incident(&later, "n3 declared dead"), began);

    [later, second, first].into_iter().for_each(stop);
    let first = start(&dir, "n1", None, &one_voter);
    assert_eq!(wait_for_incident(&first, "n3 declared dead"), began);
    assert_eq!(client(&first).evidence("n3").unwrap().cases, evidence);
    let explained = stdout(&mut first.ask(&["explain", "n3"]));
    assert!(
        explained.contains(&format!("received at {}", evidence[0].at)),
        "{explained}"
    );
    let listed = stdout(&mut first.ask(&["history", "--member", "n3", "--since", "1h"]));
    assert!(listed.starts_with(&format!("{began}  dead ")), "{listed}");
    let earlier = stdout(&mut first.ask(&["history", "--until", "2020-01-01"]));
    assert_eq!(earlier, "No incidents.\n");
}

#[test]
fn a_death_ends_with_the_removal_of_its_member() {
    let dir = TestDir::new();
    let one_voter = ["--voters", "1"];
    let mut first = start(&dir, "n1", None, &one_voter);
    let _second = start(&dir, "n2", Some(&first), &one_voter);
    start(&dir, "n3", Some(&first), &one_voter).crash();
    wait_for_incident(&first, "n3 declared dead");
    stdout(&mut first.ask(&["remove", "n3"]));
    wait_for_incident(&first, ", removed after");
    let end = |agent: &Agent| {
        let mut incidents = history(agent).incidents.into_iter();
        incidents.find(|of| of.what == "dead").unwrap().end
    };
    let removed = end(&first);
    first.restart();
    assert!(removed.is_some() && end(&first) == removed);
}

#[test]
fn a_member_that_finds_no_record_of_a_death_says_so() {
    let dir = TestDir::new();
    let one_voter = ["--voters", "1"];
    let mut first = start(&dir, "n1", None, &one_voter);
    let second = start(&dir, "n2", Some(&first), &one_voter);
    start(&dir, "n3", Some(&first), &one_voter).crash();
    wait_for_incident(&first, "n3 declared dead");
    // A voter that stops gracefully would pass on its role, and with it the record.
    first.running.kill();
    fs::remove_file(dir.path().join("n1/history.log")).unwrap();
    let first = start(&dir, "n1", Some(&second), &one_voter);
    wait_for("the dead member", String::new, || {
        client(&first)
            .member("n3")
            .ok()
            .filter(|of| of.state == "dead")
    });
    let explained = stdout(&mut first.ask(&["explain", "n3"]));
    assert!(explained.contains("dead since before 2"), "{explained}");
    assert!(!explained.contains("received at"), "{explained}");
    let mut incidents = history(&first).incidents.into_iter();
    assert!(incidents.all(|of| of.what != "dead"));
}

#[test]
fn moves_of_a_lock_are_recorded_unwatched_and_are_not_events() {
    let dir = TestDir::new();
    let voter = start(&dir, "n1", None, &[]);
    let seed = client(&voter).status().unwrap().addr.to_string();
    let other = Agent::start_with(&dir, "n2", &["--non-voting", "--join", &seed]);
    wait_for_metrics(&other.socket, &["muster_ready 1"]);
    acquire_and_release(&other, "db");
    let began = wait_for_incident(&other, "lock db acquired by n2");
    assert!(!voter.running.stdout.get().contains("lock-held"));
    [other, voter].into_iter().for_each(stop);
    let voter = start(&dir, "n1", None, &[]);
    let explained = stdout(&mut voter.ask(&["explain", "--lock", "db"]));
    assert!(
        explained.contains(&format!("{began}  lock-held")),
        "{explained}"
    );
}

#[test]
fn the_successor_of_a_sole_voter_gets_its_records_when_it_returns() {
    let dir = TestDir::new();
    let first = start(&dir, "n1", None, &[]);
    acquire_and_release(&first, "db");
    let began = wait_for_incident(&first, "lock db acquired by n1");
    let second = start(&dir, "n2", Some(&first), &[]);
    stop(first);
    let _first = start(&dir, "n1", Some(&second), &[]);
    assert!(client(&second).member("n2").unwrap().voter);
    assert_eq!(wait_for_incident(&second, "lock db acquired by n1"), began);
}

#[test]
fn a_restarted_agent_records_only_the_leases_that_have_expired_without_it() {
    let dir = TestDir::new();
    let mut agent = start(&dir, "n1", None, &["--outage-tolerance=8s"]);
    let wrap = |words: &[&str]| {
        let mut command = agent.ask(words);
        command.env("TMPDIR", dir.path());
        let wrapper = Running::start(command.args(["--", "sh", "-c", SERVER]));
        prints(&wrapper, "runs");
        wrapper
    };
    let (lock, worker) = (wrap(&["lock", "db"]), wrap(&["shard", "g", "--count=1"]));
    let mut done = wrap(&["lock", "done"]);
    let file = || fs::read_to_string(dir.path().join("n1/leases.log")).unwrap_or_default();
    let lists = |count: usize| {
        let listed = || Some(file().lines().next()?.matches("tokens").count());
        wait_for("the leases", file, || listed().filter(|of| *of == count));
    };
    lists(3);
    agent.restart();
    done.signal(Signal::TERM);
    done.wait();
    lists(2);
    agent.running.kill();
    for wrapper in [&lock, &worker] {
        prints(wrapper, "stops");
    }
    agent.start_again();
    wait_for_incident(&agent, "lock db was lost on n1: the lease was not renewed");
    wait_for_incident(&agent, "shard 0 of g lost on n1: the lease was not renewed");
    let mut incidents = history(&agent).incidents;
    incidents.retain(|of| of.what.ends_with("-lost"));
    assert_eq!(incidents.len(), 2, "{incidents:?}");
}

#[test]
fn a_shard_whose_renewal_is_read_too_late_is_recorded_as_lost() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", None, &[SHORT_TOLERANCE]);
    let mut command = agent.ask(&["shard", "g", "--count=1"]);
    command.args(["--", "sh", "-c", SERVER]);
    let worker = Running::start(command.env("TMPDIR", dir.path()));
    prints(&worker, "runs");
    // The guard stops the command while the agent still counts on the unread renewal.
    worker.pause();
    prints(&worker, "stops");
    worker.signal(Signal::CONT);
    wait_for_incident(&agent, "shard 0 of g lost on n1");
}

#[test]
fn an_agent_that_stops_right_after_its_start_records_an_expired_lease() {
    let dir = TestDir::new();
    let mut agent = start(&dir, "n1", None, &["--outage-tolerance=8s"]);
    let mut lock = agent.ask(&["lock", "db"]);
    lock.args(["--", "sh", "-c", SERVER]);
    let _holder = Running::start(lock.env("TMPDIR", dir.path()));
    let leases = dir.path().join("n1/leases.log");
    let file = || fs::read_to_string(&leases).unwrap_or_default();
    let until = || {
        let text = file();
        let (_, rest) = text.lines().next()?.split_once(r#""until":"#)?;
        rest.split_once('}')?.0.parse::<f64>().ok()
    };
    wait_for("the lease", file, until);
    agent.running.kill();
    wait_for("2 s after the lease's end", file, || {
        let uptime = fs::read_to_string("/proc/uptime").unwrap();
        let seconds: f64 = uptime.split_once(' ')?.0.parse().ok()?;
        until().filter(|until| seconds > until / 1000.0 + 2.0)
    });
    agent.start_again();
    stop(agent);
    assert_eq!(until(), None);
    let agent = start(&dir, "n1", None, &[]);
    wait_for_incident(&agent, "lock db was lost on n1: the lease was not renewed");
}

#[test]
fn a_lock_whose_program_outlasts_the_leave_of_its_member_is_not_lost() {
    let dir = TestDir::new();
    let timing = ["--termination-grace=3s", "--outage-tolerance=5s"];
    let voter = start(&dir, "n1", None, &timing);
    let other = start(&dir, "n2", Some(&voter), &timing);
    let script = "trap '' TERM; echo runs; while :; do sleep 0.05; done";
    let mut lock = other.ask(&["lock", "db"]);
    lock.args(["--", "sh", "-c", script]);
    let holder = Running::start(lock.env("TMPDIR", dir.path()));
    prints(&holder, "runs");
    wait_for_incident(&voter, "lock db acquired by n2");
    stdout(&mut other.ask(&["leave"]));
    wait_for_incident(&voter, "lock db no longer held by n2");
    assert_eq!(stdout(&mut voter.ask(&["history"])), "No incidents.\n");
}

#[test]
fn a_busy_lock_is_counted_in_a_bounded_number_of_records() {
    let dir = TestDir::new();
    let agent = start(&dir, "n1", None, &[]);
    for _ in 0..500 {
        acquire_and_release(&agent, "hot");
    }
    acquire_and_release(&agent, "last");
    wait_for_incident(&agent, "lock last acquired");
    let incidents = history(&agent).incidents;
    let records = incidents.iter().flat_map(|incident| &incident.records);
    let held: Vec<_> = records
        .filter(|of| of.kind == "lock-held" && of.lock.as_deref() == Some("hot"))
        .collect();
    assert!(held.len() <= 64, "{}", held.len());
    assert!(held.iter().any(|record| record.repeats.is_some()));
}

#[test]
fn a_history_that_cannot_be_written_loses_only_itself() {
    let dir = TestDir::new();
    // Unlike a permission, a directory in the file's place also stops root.
    let obstacle = dir.path().join("n1/history.log.new");
    stop(start(&dir, "n1", None, &[]));
    fs::remove_file(dir.path().join("n1/history.log")).unwrap();
    fs::create_dir(&obstacle).unwrap();
    let agent = start(&dir, "n1", None, &[]);
    let is_warning = |line: &str| line.contains("history-not-stored");
    agent.running.stdout.line("a warning", is_warning);
    acquire_and_release(&agent, "db");
    wait_for_incident(&agent, "lock db acquired");
    let notices = output(&mut agent.ask(&["history"])).stderr;
    assert!(String::from_utf8_lossy(&notices).contains("will forget its history"));
    fs::remove_dir(&obstacle).unwrap();
    wait_for("a stored history", String::new, || {
        history(&agent).stored.then_some(())
    });
    let file = fs::read_to_string(dir.path().join("n1/history.log")).unwrap();
    assert!(file.contains(r#""lock":"db""#), "{file}");
}

#[test]
fn a_wrong_range_is_refused_with_the_forms_of_a_time() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    for (arguments, expected) in [
        (&["--since", "tuesday"][..], "a time ago such as 2h"),
        (
            &["--since", "1h", "--until", "2h"],
            "--since is later than --until",
        ),
    ] {
        let refused = output(agent.ask(&["history"]).args(arguments));
        let text = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{text}");
        assert!(text.contains(expected), "{text}");
    }
}
