//! `muster lock --min-hold`: a job starts once, and its outcome is recorded.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use muster_tests::{Agent, Running, signal, stdout, wait_for};
use rustix::process::Signal;

use crate::pair::{Pair, SERVER, assert_fails, json, prints};

fn pair() -> Pair {
    let pair = Pair::new();
    pair.wait_for_version_8();
    pair
}

#[test]
fn the_last_run_is_shown_and_a_failed_one_is_one_incident() {
    let pair = pair();
    stdout(&mut pair.muster(1, "lock job --min-hold 100ms -- true"));
    pair.shows("explain --lock job", " on n2, exited with status 0.\n");
    let mut failing = pair.wrap(1, "lock job --timeout 30s --min-hold 10m", "exit 3");
    pair.shows("explain --lock job", " on n2, exited with status 3.\n");
    let history = json(&mut pair.muster(0, "history --output json"));
    assert_eq!(history["incidents"][0]["type"], "lock-failed");
    assert!(history["incidents"][1].is_null(), "{history}");
    signal(failing.pid(), Signal::TERM);
    assert_eq!(failing.wait().code(), Some(3));
}

#[test]
fn a_skipped_job_names_the_holder_and_reports_no_error() {
    let pair = pair();
    let job = pair.wrap(1, "lock job --min-hold 10m", SERVER);
    prints(&job, "runs");
    assert_fails(
        &mut pair.muster(0, "lock job --min-hold 10m -- true"),
        124,
        "the command was not started: lock \"job\" is still held on n2\n",
    );
}

#[test]
fn runs_that_a_hung_one_blocks_are_one_incident_and_a_problem_until_it_ends() {
    let pair = pair();
    let problems = || json(&mut pair.muster(0, "problems --output json")).to_string();
    let (slow, hung) = ("lock slow --min-hold 10m", "lock hung --min-hold 1ms");
    let jobs = [slow, hung].map(|cron| pair.wrap(1, cron, SERVER));
    jobs.iter().for_each(|job| prints(job, "runs"));
    for member in [0, 1, 0, 1, 0] {
        let run = |cron| pair.muster(member, &format!("{cron} -- true"));
        assert_fails(&mut run(slow), 124, "is still held on n2");
        assert_fails(&mut run(hung), 124, "the run counts as missed");
    }
    let summary = "lock hung was not started 3 times on n1 and n2: the lock has been held on n2";
    pair.shows("history", summary);
    let history = json(&mut pair.muster(0, "history --output json"));
    assert!(history["incidents"][1].is_null(), "{history}");
    pair.shows("problems", "The cron job of lock hung has missed 3 runs");
    assert!(!problems().contains("slow"));
    signal(jobs[1].pid(), Signal::TERM);
    wait_for("the end of the problem", problems, || {
        (!problems().contains("runs-missed")).then_some(())
    });
}

#[test]
fn an_interrupted_job_starts_again_only_with_a_positive_timeout() {
    let pair = pair();
    for (lock, sent) in [("stopped", Signal::TERM), ("killed", Signal::KILL)] {
        let cron = format!("lock {lock} --min-hold 10m");
        let job = pair.wrap(1, &cron, SERVER);
        prints(&job, "runs");
        signal(job.pid(), sent);
        pair.shows("history", &format!("lock {lock} was interrupted on n2"));
        pair.shows(&format!("explain --lock {lock}"), "is free");
        assert_fails(
            &mut pair.muster(0, &format!("{cron} -- true")),
            124,
            "it has run on n2",
        );
        prints(
            &pair.wrap(0, &format!("{cron} --timeout 30s"), SERVER),
            "runs",
        );
    }
}

#[test]
fn a_job_that_never_started_is_an_incident() {
    let pair = pair();
    assert_fails(
        &mut pair.muster(1, "lock a --min-hold 1s -- ./absent"),
        127,
        "not found",
    );
    pair.shows(
        "history",
        "lock a was not started on n2: command \"./absent\" not found",
    );
    let ineligible = "lock b --min-hold 1s --eligible exec:false -- true";
    assert_fails(&mut pair.muster(1, ineligible), 125, "not eligible");
    pair.shows(
        "history",
        "lock b was not started on n2: this candidate is not eligible",
    );
}

#[test]
fn a_job_runs_although_another_request_holds_its_lock_for_a_moment() {
    let pair = pair();
    let client = muster_client::Client::find(Some(&pair.agents[0].socket)).unwrap();
    let other = client
        .acquire(&muster_client::WantedLock::new("db").for_cron_job())
        .unwrap();
    let job = pair.wrap(1, "lock db --min-hold 10m", SERVER);
    pair.shows("explain --lock db", "n2");
    drop(other);
    prints(&job, "runs");
}

#[test]
fn a_cron_job_whose_agent_was_paused_does_not_run_a_second_time() {
    let pair = pair();
    assert_late_job_is_skipped(&pair, "lock report --min-hold 1s -- true");
}

#[test]
fn a_timeout_of_zero_is_the_default() {
    assert_late_job_is_skipped(&pair(), "lock report --timeout 0s --min-hold 1s -- true");
}

fn assert_late_job_is_skipped(pair: &Pair, cron: &str) {
    pair.agents[1].running.pause();
    let mut late = Running::start(&mut pair.muster(1, cron));
    stdout(&mut pair.muster(0, cron));
    stdout(&mut pair.muster(0, "lock report -- true"));
    pair.agents[1].running.signal(Signal::CONT);
    assert_eq!(late.wait().code(), Some(124));
}

#[test]
fn a_cron_job_that_ran_under_an_earlier_coordinator_does_not_run_a_second_time() {
    let pair = pair();
    let seed = pair.agents[0].status_field("addr");
    let _third = Agent::start_with(&pair.dir, "n3", &["--join", &seed]);
    let status = || stdout(&mut pair.muster(1, "status"));
    wait_for("three voters", status, || {
        status().contains("3 voters").then_some(())
    });
    let status = cron_job_delayed_past(pair, 1, leave);
    assert_eq!(status, Some(124));
}

#[test]
fn a_cron_job_that_only_a_former_voter_has_recorded_does_not_run_a_second_time() {
    for end in [leave, |agent: &Agent| agent.running.signal(Signal::TERM)] {
        let status = cron_job_delayed_past(pair(), 0, end);
        assert_eq!(status, Some(124));
    }
}

fn leave(agent: &Agent) {
    stdout(&mut agent.ask(&["leave"]));
}

/// The exit status of a job that is delayed until another host has run it, and the coordinator is
/// gone. Only the member `witness` is asked for the history, because a query copies the records.
fn cron_job_delayed_past(mut pair: Pair, witness: usize, end: fn(&Agent)) -> Option<i32> {
    pair.agents[1].wait_until_ready();
    let seed = pair.agents[0].status_field("addr");
    let late = Agent::start_with(&pair.dir, "n4", &["--join", &seed, "--non-voting"]);
    late.wait_until_ready();
    let cron = "lock report --min-hold 1s -- echo runs";
    late.running.pause();
    let mut delayed = Running::start(pair.muster(0, cron).env("MUSTER_SOCKET", &late.socket));
    assert_eq!(stdout(&mut pair.muster(0, cron)), "runs\n");
    let history = || stdout(&mut pair.muster(witness, "history --all --lock report"));
    wait_for("the record of the run", history, || {
        history().contains("no longer held").then_some(())
    });
    end(&pair.agents[0]);
    pair.agents[0].running.wait();
    stdout(&mut pair.muster(1, "lock other -- true"));
    late.running.signal(Signal::CONT);
    delayed.wait().code()
}

/// A socket that leads to the agent, and loses the first decision about a run.
fn lossy_socket(agent: &Agent) -> PathBuf {
    let (path, target) = (agent.socket.with_extension("lossy"), agent.socket.clone());
    let (listener, has_lost) = (
        UnixListener::bind(&path).expect("a free path"),
        Arc::new(AtomicBool::new(false)),
    );
    let relay = move |from: &UnixStream, to: &UnixStream| {
        let [mut from, mut to] = [from, to].map(|of| of.try_clone().expect("a descriptor"));
        let has_lost = Arc::clone(&has_lost);
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = from.read(&mut bytes) {
                let is_decision = String::from_utf8_lossy(&bytes[..count]).contains("\"decision\"");
                if !is_decision || has_lost.swap(true, Ordering::Relaxed) {
                    _ = to.write_all(&bytes[..count]);
                }
            }
            _ = to.shutdown(Shutdown::Both);
        });
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            if let Ok(agent) = UnixStream::connect(&target) {
                relay(&client, &agent);
                relay(&agent, &client);
            }
        }
    });
    path
}

#[test]
fn a_job_that_loses_its_lock_between_the_commit_and_the_start_still_runs() {
    let pair = pair();
    let mut job = pair.muster(1, "lock db --min-hold 10m -- echo runs");
    let job = Running::start(job.env("MUSTER_SOCKET", lossy_socket(&pair.agents[1])));
    pair.shows("explain --lock db", "running");
    stdout(&mut pair.muster(0, "locks --take db"));
    prints(&job, "runs");
}
