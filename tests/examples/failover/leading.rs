//! Measures how long there is no leader after a lock holder is killed or its host is powered off.

use std::time::Duration;

use muster_tests::{Candidate, Cluster, Cut, Leaders, Options};

use crate::TIMEOUT;
use crate::gaps::{Failure, Plan, line, unix_time};

const HOSTS: usize = 5;

/// Repeatedly fails the lock holder, which then competes again. Power failures that also hit the
/// coordinator are reported in a separate row.
pub(crate) fn of_muster(end: Failure, plan: Plan) -> String {
    let cluster = Cluster::formed(Options::of(HOSTS));
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let leaders = Leaders::new(folder.path());
    let candidate = |number| leaders.candidate(cluster.host(number));
    let mut candidates: Vec<Candidate> = (1..=HOSTS).map(candidate).collect();
    let led = |count: usize| {
        cluster.wait(TIMEOUT, "one leads", |_| match leaders.led().len() {
            led if led >= count => leaders.check(),
            led => Err(format!("{led} led so far")),
        });
    };
    let (mut gaps, mut of_both) = (Vec::new(), Vec::new());
    led(1);
    for time in 0..plan.times {
        plan.idle(time);
        let before = leaders.led();
        let leader = before.last().expect("one leads").number();
        let is_both = end == Failure::Off && cluster.coordinator() == leader;
        let ended = unix_time();
        match end {
            Failure::Killed => candidates[leader - 1].signal(rustix::process::Signal::KILL),
            Failure::Off => {
                let others = (1..=HOSTS).filter(|number| *number != leader);
                let cut = Cut::Between(vec![leader], others.collect());
                cluster.network().impose(&[cut]);
            }
        }
        led(before.len() + 1);
        let next = leaders.led()[before.len()].since;
        let gap = next.checked_sub(ended).unwrap_or(Duration::ZERO);
        if is_both { &mut of_both } else { &mut gaps }.push(gap);
        cluster.network().heal();
        candidates[leader - 1] = candidate(leader);
        cluster.wait_all_see_all();
    }
    let mut lines = vec![line("Muster", end, gaps)];
    if !of_both.is_empty() {
        lines.push(line("Muster, coordinator on the same host", end, of_both));
    }
    lines.join("\n")
}
