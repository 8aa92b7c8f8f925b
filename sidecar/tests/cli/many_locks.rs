//! The documented numbers of locks and waiters, on one agent.

use muster_client::{Client, LockLines, WantedLock};
use muster_tests::{Agent, DEADLINE, TestDir, raise_file_limit};

const MANY: usize = 1000;

fn client(dir: &TestDir) -> (Agent, Client) {
    raise_file_limit();
    let agent = Agent::start(dir, "n1");
    let client = Client::at(&agent.socket);
    (agent, client)
}

fn next_token(lines: &mut LockLines) -> u64 {
    let mut lines = lines.map(|line| line.expect("the agent answers"));
    let line = lines.find(|line| line.state != "waiting").expect("a line");
    line.token.unwrap_or_else(|| panic!("{line:?}"))
}

#[test]
fn a_thousand_clients_wait_for_one_lock_and_get_it_in_order() {
    let dir = TestDir::new();
    let (_agent, client) = client(&dir);
    let wanted = WantedLock::new("deploy");
    let mut holder = client.lock_lines(&wanted).expect("it may hold it");
    let (release, released) = std::sync::mpsc::channel();
    std::thread::spawn(move || holder.any(|_| released.try_recv().is_ok()));
    // A waiter that does not read would be passed over.
    let request = |_| {
        let mut lines = client.lock_lines(&wanted).expect("it may wait");
        std::thread::spawn(move || next_token(&mut lines))
    };
    let waiters: Vec<_> = (0..MANY).map(request).collect();
    assert!(client.members(&[]).is_ok(), "short requests are served");
    release.send(()).expect("it holds the lock");
    let tokens = waiters.into_iter().map(|waiter| waiter.join().unwrap());
    assert!(tokens.collect::<Vec<u64>>().is_sorted_by(|a, b| a < b));
}

#[test]
fn one_host_holds_a_thousand_locks() {
    let dir = TestDir::new();
    let (_agent, client) = client(&dir);
    let wanted = |number| WantedLock::new(format!("tenant-{number}"));
    let (renewed, renewals) = std::sync::mpsc::channel();
    for number in 0..MANY {
        let mut lines = client.lock_lines(&wanted(number)).expect("it may hold it");
        next_token(&mut lines);
        let renewed = renewed.clone();
        std::thread::spawn(move || {
            let mut expiries = lines.map_while(|line| line.ok()?.until);
            let first = expiries.next();
            let _ = renewed.send(expiries.any(|until| Some(until) > first));
            // The lock is held for as long as its lines are read.
            expiries.for_each(drop);
        });
    }
    for _ in 0..MANY {
        assert_eq!(renewals.recv_timeout(DEADLINE), Ok(true), "all are renewed");
    }
    let held = client.locks().expect("short requests are served").locks;
    assert_eq!(
        held.iter().filter(|lock| lock.state == "held").count(),
        MANY
    );
}
