//! Calls for any member with a tag go to one that is free.

use muster_swim::sim::{Cluster, Pid};
use muster_swim::{CallOutcome, CallUpdate, OfferId, Target};

use super::{of, to, topic};
use crate::support::*;
use crate::verdicts::agreed;

/// A caller and three workers that take one call at a time. The first worker has a job that does
/// not end.
fn pool(seed: u64) -> (Cluster, Vec<Pid>) {
    let (mut cluster, pids) = agreed(seed, 4);
    for worker in &pids[1..] {
        cluster
            .set_tag(*worker, "role", "worker")
            .expect("within the limits");
        cluster.attend(*worker, &topic(), 1);
    }
    let mut long = to(&cluster, pids[1], b"long");
    long.deadline = secs(600);
    cluster.call(pids[0], long).expect("the target is known");
    cluster.run_for(secs(2));
    (cluster, pids)
}

/// Makes `calls` calls at once, which take `job_ms` each, and returns when the last was answered.
fn milliseconds_for(cluster: &mut Cluster, pids: &[Pid], calls: usize, job_ms: u64) -> u64 {
    for _ in 0..calls {
        let target = Target::Any("role".to_owned(), "worker".to_owned());
        cluster
            .call(pids[0], of(target, b"", secs(10)))
            .expect("there are workers");
    }
    let (mut answered, mut running): (usize, Vec<(u64, Pid, OfferId)>) = (0, Vec::new());
    for now in 0.. {
        cluster.run_for(ms(1));
        for (_, worker, offer) in running.extract_if(.., |(ends, ..)| *ends <= now) {
            cluster
                .answer_call(worker, offer, 0, b"")
                .expect("the call has begun");
        }
        for pid in [pids[0], pids[2], pids[3]] {
            for news in cluster.take_calls(pid) {
                if let CallUpdate::Offered { offer, .. } = &news {
                    cluster
                        .begin_call(pid, offer.id)
                        .expect("the call is pending");
                    running.push((now + job_ms, pid, offer.id));
                }
                if let CallUpdate::Told { outcome, .. } = news {
                    assert!(
                        matches!(outcome, CallOutcome::Answered { .. }),
                        "{outcome:?}"
                    );
                    answered += 1;
                }
            }
        }
        if answered == calls {
            assert_eq!(running, [], "each call is done once");
            return now;
        }
    }
    unreachable!("every call has a deadline")
}

#[test]
fn no_call_waits_while_a_worker_is_free() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = pool(seed);
        for _ in 0..20 {
            let took = milliseconds_for(&mut cluster, &pids, 1, 1);
            assert!(took < 50, "seed {seed}: {took} ms");
        }
    }
}

#[test]
fn when_all_workers_are_busy_no_call_stays_behind_a_long_job() {
    for seed in seeds(0..5) {
        let (mut cluster, pids) = pool(seed);
        // Two workers need 1,000 ms for them.
        let took = milliseconds_for(&mut cluster, &pids, 20, 100);
        assert!(took < 2000, "seed {seed}: {took} ms");
    }
}

#[test]
fn a_degraded_worker_is_called_only_if_there_is_no_other() {
    let (mut cluster, pids) = agreed(1, 7);
    for worker in &pids[1..3] {
        cluster
            .set_tag(*worker, "role", "worker")
            .expect("within the limits");
        cluster.attend(*worker, &topic(), 100);
    }
    crate::half_broken::degrade(&mut cluster, pids[1], &pids[4..]);
    let offers = |cluster: &mut Cluster| {
        for _ in 0..10 {
            let target = Target::Any("role".to_owned(), "worker".to_owned());
            cluster
                .call(pids[0], of(target, b"", secs(10)))
                .expect("there are workers");
        }
        cluster.run_for(secs(1));
        let updates = cluster.take_calls(pids[1]).into_iter();
        updates
            .filter(|it| matches!(it, CallUpdate::Offered { .. }))
            .count()
    };
    assert_eq!(offers(&mut cluster), 0);
    cluster.remove_tag(pids[2], "role");
    cluster.run_for(secs(1));
    assert_eq!(offers(&mut cluster), 10);
}
