//! Measures how long there is no leader after a lock holder is killed or its host is powered off.

use std::time::Duration;

use muster_tests::{Cluster, Cut, Leaders};
use rustix::process::Signal;

use crate::TIMEOUT;
use crate::gaps::{Failure, Gaps, Plan, unix_time, with_preset};

const HOSTS: usize = 5;

/// Repeatedly fails the lock holder. Every other power failure also hits the coordinator, and those
/// are reported in a separate row.
pub(crate) fn of_muster(preset: &str, end: Failure, plan: Plan) -> Vec<Gaps> {
    let (options, name) = with_preset(HOSTS, preset);
    let mut cluster = Cluster::formed(options.clone());
    let (mut gaps, mut of_both) = (Vec::new(), Vec::new());
    for time in 0..plan.times {
        // A new cluster forms sooner than a host that was cut off is readmitted.
        if end == Failure::Off && time > 0 {
            drop(cluster);
            cluster = Cluster::formed(options.clone());
        }
        let coordinator = cluster.coordinator();
        let (holder, row) = match end == Failure::Off && time % 2 == 1 {
            true => (coordinator, &mut of_both),
            false => (coordinator % HOSTS + 1, &mut gaps),
        };
        row.push(fail_holder(&cluster, holder, end, || plan.idle(time)));
    }
    let both = format!("{name}, coordinator on the same host");
    let rows = [(name, gaps), (both, of_both)].into_iter();
    let rows = rows.filter(|(_, gaps)| !gaps.is_empty());
    rows.map(|(name, gaps)| Gaps::new(&name, end, gaps))
        .collect()
}

/// Lets `holder` acquire the lock while all other hosts wait, and fails it after `idle`. Returns
/// the time until the next host has the lock.
fn fail_holder(cluster: &Cluster, holder: usize, end: Failure, idle: impl FnOnce()) -> Duration {
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let leaders = Leaders::new(folder.path());
    let candidate = |number: &usize| leaders.candidate(cluster.host(*number));
    let led = |count: usize| {
        cluster.wait(TIMEOUT, "one leads", |_| match leaders.led().len() {
            led if led >= count => leaders.check(),
            led => Err(format!("{led} led so far")),
        });
    };
    let first = candidate(&holder);
    led(1);
    let others: Vec<usize> = (1..=HOSTS).filter(|number| *number != holder).collect();
    let _waiting: Vec<_> = others.iter().map(candidate).collect();
    idle();
    let ended = unix_time();
    match end {
        Failure::Killed => first.signal(Signal::KILL),
        Failure::Off => cluster
            .network()
            .impose(&[Cut::Between(vec![holder], others)]),
    }
    led(2);
    let gap = leaders.led()[1].since.checked_sub(ended);
    gap.expect("the holder kept the lock until it failed")
}
