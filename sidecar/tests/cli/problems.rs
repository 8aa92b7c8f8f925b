//! The list of open problems, and the facts behind it. `n1` is the only voter.

use muster_client::operations;
use muster_tests::{Agent, Running, TestDir, output, signal, stdout, wait_for, wait_for_metrics};
use rustix::process::Signal;

use crate::pair::{Pair, prints};

fn headline_is(agent: &Agent, expected: &str) {
    let open = || agent.client().problems().ok();
    wait_for(
        expected,
        || format!("{:?}", open()),
        || open().filter(|of| of.complete && of.headline == expected),
    );
}

#[test]
fn a_service_stays_down_over_restarts_until_it_is_dismissed() {
    let dir = TestDir::new();
    let mut voter = Agent::start_with(
        &dir,
        "n1",
        &["--data-dir", &dir.join("n1"), "--restart-grace=0s"],
    );
    let join = [
        "--non-voting",
        "--restart-grace=0s",
        "--join",
        &voter.status_field("addr"),
    ];
    let other = Agent::start_with(&dir, "n2", &join);
    let mut attach = other.ask(&["attach", "--name=web", "--port=80", "--check=none"]);
    let mut server = Running::start(attach.args(["--", "sh", "-c", "read line; exit 3"]));
    voter.wait_for_endpoints("web passing");
    server.type_line("");
    let down = r#"muster_service_down{service="web"} 1"#;
    for agent in [&voter, &other] {
        wait_for_metrics(&agent.socket, &[down]);
    }
    stdout(&mut other.ask(&["leave"]));
    voter.restart();
    headline_is(&voter, "1 service down");
    wait_for_metrics(&voter.socket, &[down]);
    for command in ["problems", "doctor"] {
        let said = String::from_utf8(output(&mut voter.ask(&[command])).stdout).unwrap();
        assert!(
            said.contains("Its process on n2 exited with status 3"),
            "{said}"
        );
    }
    assert!(
        voter
            .refusal(&["problems", "--dismiss=service-down/typo"])
            .contains("there is no problem")
    );
    stdout(&mut voter.ask(&["problems", "--dismiss=service-down/web"]));
    headline_is(&voter, "");
    let history = stdout(&mut voter.ask(&["history"]));
    assert!(
        history.contains("status 3 on n2, dismissed after"),
        "{history}"
    );
    assert!(
        history.contains("- service web had no healthy endpoint, dismissed"),
        "{history}"
    );
}

#[test]
fn a_service_whose_command_is_missing_is_down() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &["--restart-grace=0s"]);
    let mut attach = agent.ask(&["attach", "--name=web", "--port=80"]);
    let ended = output(attach.args(["--", "/no/such/server"]));
    assert_eq!(ended.status.code(), Some(127));
    headline_is(&agent, "1 service down");
    let history = stdout(&mut agent.ask(&["history"]));
    assert!(history.contains("exited with status 127"), "{history}");
}

#[test]
fn a_crash_during_a_restart_of_the_agent_is_recorded() {
    let dir = TestDir::new();
    let flags = ["--data-dir", &dir.join("n1"), "--restart-grace=0s"];
    let mut agent = Agent::start_with(&dir, "n1", &flags);
    let mut attach = agent.ask(&["attach", "--name=web", "--port=80", "--check=none"]);
    let script = "echo running >&2; read line; exit 7";
    let mut server = Running::start(attach.args(["--wait=1m", "--", "sh", "-c", script]));
    agent.wait_for_endpoints("web passing");
    server.stderr.line("the start", |of| of == "running");
    agent.running.kill();
    server.stderr.line("the drop", |of| of.contains("dropped"));
    server.type_line("");
    server.stderr.line("the end", |of| of.contains("ended"));
    agent.start_again();
    assert_eq!(server.wait().code(), Some(7));
    let history = stdout(&mut agent.ask(&["history"]));
    assert!(history.contains("exited with status 7"), "{history}");
    headline_is(&agent, "1 service down");
}

#[test]
fn the_crashes_of_a_leader_on_a_non_voter_are_recorded_with_their_signal() {
    let pair = Pair::new();
    let crash = || pair.wrap(1, "lock db", "ulimit -c 0; kill -SEGV $$").wait();
    crash();
    let cause = "the command was killed by signal SIGSEGV";
    pair.shows(
        "history",
        &format!("the holder of lock db failed on n2: {cause}"),
    );
    pair.shows("explain --lock db", cause);
    headline_is(&pair.agents[1], "");
    crash();
    crash();
    headline_is(&pair.agents[1], "1 program in a crash loop");
    pair.shows("history", "the holder of lock db failed 3 times");
}

#[test]
fn a_killed_wrapper_is_a_failure_of_its_holder() {
    let pair = Pair::new();
    let leader = pair.leader(1, "");
    let standby = pair.standby(0, "");
    signal(leader.pid(), Signal::KILL);
    prints(&standby, "runs");
    pair.shows(
        "history",
        "the holder of lock db failed on n2: `muster lock` was killed, held again",
    );
}

#[test]
fn a_failed_shard_of_a_non_voter_reaches_the_voter() {
    let pair = Pair::new();
    let _worker = pair.wrap(1, "shard g --count 1", "exit 3");
    let voter = || stdout(&mut pair.muster(0, "explain --shard g/0"));
    let failure = "the work failed: the command exited with status 3";
    pair.shows("history", "the work on shard 0 of g failed");
    wait_for(failure, voter, || {
        voter()
            .lines()
            .any(|line| line.contains("token") && line.contains(failure))
            .then_some(())
    });
    headline_is(&pair.agents[1], "1 shard failing");
}

#[test]
fn a_holder_that_reads_a_renewal_too_late_has_lost_its_lock() {
    let pair = Pair::new();
    let script = "trap 'echo stopping' TERM; echo runs; while :; do sleep 0.05; done 2>&-";
    let leader = pair.wrap(1, "lock db", script);
    prints(&leader, "runs");
    signal(leader.pid(), Signal::STOP);
    prints(&leader, "stopping");
    signal(leader.pid(), Signal::CONT);
    pair.shows("history", "lock db was lost on n2");
}

#[test]
fn a_worker_that_reads_a_renewal_too_late_has_lost_its_shards() {
    let pair = Pair::new();
    let script = "trap 'echo stopping' TERM; echo runs; while :; do sleep 0.05; done 2>&-";
    let worker = pair.wrap(1, "shard g --count 1", script);
    prints(&worker, "runs");
    signal(worker.pid(), Signal::STOP);
    prints(&worker, "stopping");
    signal(worker.pid(), Signal::CONT);
    pair.shows("history", "shard 0 of g lost on n2: the ");
    pair.shows("history", ", owned again after ");
}

#[test]
fn a_loss_that_only_the_program_knows_is_recorded_once() {
    let pair = Pair::new();
    let client = pair.agents[1].client();
    let start = |line, variable| {
        let running = pair.wrap(
            1,
            line,
            &format!("echo ${variable}; echo runs; exec sleep 600"),
        );
        prints(&running, "runs");
        let value = running.stdout.get().lines().next().unwrap().to_owned();
        (running, value)
    };
    let (_leader, token) = start("lock db", "MUSTER_TOKEN");
    let (_worker, session) = start("shard g --count 1", "MUSTER_SHARD_SESSION");
    for (report, kind) in [
        (
            operations::report_lost_lock("db", token.parse().unwrap()),
            "lock-lost",
        ),
        (operations::report_lost_shards("g", &session), "shard-lost"),
    ] {
        client.ask(&report).unwrap();
        client.ask(&report).unwrap();
        let incidents = client.history(&[]).unwrap().incidents;
        let records = incidents.iter().flat_map(|of| &of.records);
        assert_eq!(
            records.filter(|of| of.kind == kind).count(),
            1,
            "{incidents:?}"
        );
    }
}

#[test]
fn the_missing_command_of_a_lock_or_a_worker_is_recorded() {
    let pair = Pair::new();
    for (wrapper, subject) in [
        ("lock db", "the job of lock db"),
        ("shard g --count 1", "a worker of g"),
    ] {
        let history = || stdout(&mut pair.muster(1, "history"));
        let expected = format!("{subject} was not started on n2: ");
        // A wrapper does not wait for a slow agent.
        wait_for(&expected, history, || {
            let ended = output(&mut pair.muster(1, &format!("{wrapper} -- /no/such/server")));
            assert_eq!(ended.status.code(), Some(127));
            history().contains(&expected).then_some(())
        });
    }
}

#[test]
fn a_suspended_waiter_is_passed_over_until_it_continues() {
    let pair = Pair::new();
    let leader = pair.leader(0, "");
    let (first, second) = (pair.standby(1, " --priority 1"), pair.standby(0, ""));
    signal(first.pid(), Signal::STOP);
    pair.shows(
        "explain --lock db",
        "not eligible: its program is suspended",
    );
    signal(leader.pid(), Signal::TERM);
    prints(&second, "runs");
    signal(first.pid(), Signal::CONT);
    signal(second.pid(), Signal::TERM);
    prints(&first, "runs");
}

#[test]
fn a_suspended_holder_is_recorded_as_having_lost_its_lock() {
    let pair = Pair::new();
    let (leader, standby): (Running, _) = (pair.leader(1, ""), pair.standby(0, ""));
    signal(leader.pid(), Signal::STOP);
    prints(&standby, "runs");
    pair.shows("history", "lock db was lost on n2");
    signal(leader.pid(), Signal::CONT);
}

#[test]
fn an_empty_result_names_the_range() {
    let pair = Pair::new();
    let said = output(
        pair.muster(0, "history --since -1h --until yesterday")
            .env("TZ", "UTC"),
    );
    assert_eq!(said.status.code(), Some(2));
    let said = output(
        pair.muster(0, "history --since @60 --until @120")
            .env("TZ", "CET-1"),
    )
    .stderr;
    let range = "from 1970-01-01T00:01:00.000Z to 1970-01-01T00:02:00.000Z, in UTC";
    assert!(String::from_utf8_lossy(&said).contains(range));
}

#[test]
fn a_failing_app_stays_a_problem_when_its_agent_restarts() {
    let dir = TestDir::new();
    let mut agent = Agent::start_with(&dir, "n1", &["--data-dir", &dir.join("n1")]);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--port={}", listener.local_addr().unwrap().port());
    let mut attach = agent.ask(&["attach", "--name=web", &port, "--check=tcp"]);
    let _server = Running::start(attach.args(["--", "cat"]));
    agent.wait_for_endpoints("web passing");
    drop(listener);
    let failing = r#"muster_problems{type="app-failing"} 1"#;
    wait_for_metrics(&agent.socket, &[failing]);
    agent.restart();
    wait_for_metrics(&agent.socket, &[failing]);
}

#[test]
fn a_service_that_fails_while_the_catalog_settles_is_down_since_its_failure() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &["--restart-grace=10s"]);
    let mut attach = agent.ask(&["attach", "--name=web", "--port=80", "--check=none"]);
    output(attach.args(["--", "sh", "-c", "exit 3"]));
    headline_is(&agent, "1 service down");
    let history = stdout(&mut agent.ask(&["history"]));
    let start = |what: &str| {
        let line = history.lines().find(|line| line.contains(what)).unwrap();
        humantime::parse_rfc3339(line.split(' ').next().unwrap()).unwrap()
    };
    let delay = start("service-down").duration_since(start("app-down"));
    assert!(delay.unwrap_or_default().as_secs() < 5, "{history}");
}

/// Registers a service whose only process then exits with status 1.
fn crash_service(agent: &Agent, name: &str) {
    let _attached = agent.register(name, name, &[]);
    crash(agent, name);
}

fn crash(agent: &Agent, app: &str) {
    let ended = muster_client::shapes::Ended {
        status: Some(1),
        ..Default::default()
    };
    agent.client().end_app(app, &ended).expect("it is attached");
}

#[test]
fn old_problems_hide_no_new_one_and_a_full_list_is_incomplete() {
    let dir = TestDir::new();
    let voter = Agent::start_with(&dir, "n1", &["--restart-grace=0s"]);
    (0..1024).for_each(|number| crash_service(&voter, &format!("job-{number}")));
    let other = Agent::start_with(
        &dir,
        "n2",
        &["--non-voting", "--join", &voter.status_field("addr")],
    );
    let lists = |expected: &str| {
        let open = || other.client().problems().ok();
        wait_for(
            expected,
            || format!("{:?}", open().map(|of| of.headline)),
            || open().filter(|of| !of.complete && of.headline == expected),
        );
    };
    lists("At least 1,024 services down");
    crash_service(&voter, "shop");
    lists("At least 1,025 services down");
    for agent in [&voter, &other] {
        wait_for_metrics(&agent.socket, &[r#"muster_service_down{service="shop"} 1"#]);
    }
    for id in ["service-down/shop", "service-down/job-0"] {
        stdout(&mut voter.ask(&["problems", "--dismiss", id]));
    }
    headline_is(&other, "1,023 services down");
}

#[test]
fn leaders_under_different_locks_in_one_service_are_a_problem_unless_their_tags_differ() {
    let pair = Pair::new();
    let _leaders = [
        (0, "a --service=mixed"),
        (1, "b --service=mixed"),
        (0, "c --service=parts --tag=c"),
        (1, "d --service=parts --tag=d"),
    ]
    .into_iter()
    .rev()
    .map(|(at, flags)| pair.wrap(at, &format!("lock {flags} --port=80 --check=none"), "cat"))
    .collect::<Vec<_>>();
    pair.shows(
        "problems",
        "Service mixed belongs to lock a, but also lists",
    );
    let shown = stdout(&mut pair.muster(0, "problems"));
    assert!(!shown.contains("parts"), "{shown}");
}

#[test]
fn what_would_spoil_a_failover_is_a_problem_until_it_is_fixed() {
    let pair = Pair::new();
    let seed = pair.agents[0].status_field("addr");
    let mut laptop = Agent::start_with(
        &pair.dir,
        "laptop",
        &["--non-voting", "--termination-grace=40s", "--join", &seed],
    );
    pair.shows("status", "as on laptop");
    laptop.running.signal(Signal::TERM);
    laptop.running.wait();
    let _leader = pair.leader(0, " --port=80 --check=none");
    let _standby = pair.wrap(1, "lock db --eligible=exec:test_-e_fit", "cat");
    let mut replica = pair.wrap(1, "attach --name=db --port=81 --check=none", "read line");
    for text in [
        "also lists endpoints without that lock, on n2",
        "no standby is eligible. Its standbys are on n2",
        "laptop still slow every failover: termination_grace is 40s",
    ] {
        pair.shows("problems", text);
    }
    headline_is(&pair.agents[1], "A lock cannot fail over");
    wait_for_metrics(
        &pair.agents[0].socket,
        &[
            r#"muster_lock_ineligible_standbys{lock="db"} 1"#,
            r#"muster_service_mixed_endpoints{service="db"} 1"#,
        ],
    );
    pair.touch("fit");
    replica.type_line("");
    stdout(&mut pair.muster(0, "remove laptop"));
    headline_is(&pair.agents[1], "");
}

#[test]
fn the_crash_of_an_app_that_does_not_fit_into_its_members_record_counts() {
    let Pair {
        agents: [voter, other],
        dir: _dir,
    } = Pair::new();
    let names: Vec<String> = (0..12).map(|number| format!("web-{number}")).collect();
    let _apps: Vec<_> = names.iter().map(|of| other.register(of, of, &[])).collect();
    let last = || voter.client().service("web-11", &[]).ok();
    wait_for(
        "the last endpoint",
        || format!("{:?}", last()),
        || last().filter(|of| !of.endpoints.is_empty()),
    );
    for name in &names {
        crash(&other, name);
    }
    headline_is(&voter, "12 services down");
}

#[test]
fn a_host_near_the_limit_of_the_dns_listener_is_a_problem() {
    let dir = TestDir::new();
    let agent = Agent::start_with(&dir, "n1", &["--dns=127.0.0.1:0"]);
    let addr = agent.status_field("dns");
    let connect = || std::net::TcpStream::connect(&addr).unwrap();
    let printed =
        || String::from_utf8_lossy(&output(&mut agent.ask(&["problems"])).stdout).into_owned();
    let is_reported = || printed().contains("the host 127.0.0.1 has");
    muster_tests::wait_for("the problem", printed, || {
        let _open = Vec::from_iter((0..110).map(|_| connect()));
        is_reported().then_some(())
    });
    muster_tests::wait_for("its end", printed, || (!is_reported()).then_some(()));
}

/// A voter, and workers with these flags.
fn with_workers(dir: &TestDir, names: &[&str], flags: &[&str]) -> (Agent, Vec<Agent>) {
    let voter = Agent::start(dir, "n1");
    let join = format!("--join={}", voter.status_field("addr"));
    let flags = [&["--non-voting", "--restart-grace=0s", &join], flags].concat();
    let workers = Vec::from_iter(
        names
            .iter()
            .map(|name| Agent::start_with(dir, name, &flags)),
    );
    workers.iter().for_each(Agent::wait_until_ready);
    (voter, workers)
}

#[test]
fn a_dead_ephemeral_member_is_an_incident_and_only_its_service_is_a_problem() {
    let dir = TestDir::new();
    let (voter, mut workers) = with_workers(&dir, &["spot"], &["--ephemeral"]);
    let mut attach = workers[0].ask(&["attach", "--name=web", "--port=80", "--check=none"]);
    let _server = Running::start(attach.args(["--", "sh", "-c", "read line"]));
    voter.wait_for_endpoints("web passing");
    workers[0].running.kill();
    wait_for_metrics(&voter.socket, &["muster_members_removed 1"]);
    headline_is(&voter, "1 service down");
    let history = || stdout(&mut voter.ask(&["history"]));
    wait_for("the incident", history, || {
        let history = history();
        (history.contains("spot declared dead") && history.contains("retired")).then_some(())
    });
}

#[test]
fn several_members_are_removed_by_their_names_or_by_the_time_since_their_death() {
    let dir = TestDir::new();
    let (voter, mut workers) = with_workers(&dir, &["a", "b", "c", "alive"], &[]);
    workers[..3]
        .iter_mut()
        .for_each(|agent| agent.running.kill());
    headline_is(&voter, "3 members dead");
    assert_eq!(stdout(&mut voter.ask(&["remove", "--dead-for=1h"])), "");

    let partly = output(&mut voter.ask(&["remove", "a", "typo", "alive", "b"]));
    assert_eq!(partly.status.code(), Some(1));
    assert_eq!(String::from_utf8_lossy(&partly.stderr).lines().count(), 2);
    headline_is(&voter, "1 member dead");

    let rest = stdout(&mut voter.ask(&["remove", "--dead-for=0s"]));
    assert!(
        rest.starts_with("Removed c ") && rest.lines().count() == 1,
        "{rest}"
    );
    headline_is(&voter, "");
}
