//! Locks and shards that are in use while the agents change their release.

use std::process::Command;

use muster_tests::{Cluster, Options, Release, Running, TestDir};

use crate::mixed::{TIMEOUT, replace};

/// Each host runs jobs under a lock and a shard, with the commands of the old release. After every
/// restart, another lock is also moved to the restarted member.
pub(crate) fn there_and_back(old: &Release, new: &Release, flags: &[&str]) {
    let (mut cluster, dir) = (Cluster::new(Options::of(3).with(flags)), TestDir::new());
    for number in 1..=3 {
        cluster.host_mut(number).run_release(old);
        cluster.start(number);
    }
    cluster.wait_voters(3);
    let run = |cluster: &Cluster, number: usize, wrapper: &str, file: &str| {
        let mut command = Command::new(&old.program);
        command
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .env("MUSTER_SOCKET", cluster.host(number).socket());
        let script = "echo $MUSTER_TOKEN >>$0; exec sleep 600";
        Running::start(command.args(wrapper.split(' ')).args([
            "--",
            "sh",
            "-c",
            script,
            &dir.join(file),
        ]))
    };
    let starts = |file: &str, count: usize| {
        let tokens = std::fs::read_to_string(dir.join(file)).unwrap_or_default();
        (tokens.lines().count() == count)
            .then_some(())
            .ok_or(tokens)
    };
    let mut jobs = Vec::new();
    for number in 1..=3 {
        jobs.push(run(&cluster, number, &format!("lock job{number}"), "jobs"));
        jobs.push(run(
            &cluster,
            number,
            &format!("shard group{number} --count 1"),
            "jobs",
        ));
    }
    let mut leaders = vec![run(&cluster, 3, "lock leader", "leaders")];
    cluster.wait(TIMEOUT, "all jobs run", |_| {
        starts("jobs", 6).and(starts("leaders", 1))
    });
    for (number, release) in [(1, new), (2, new), (3, new), (2, old), (1, old), (3, old)] {
        replace(&mut cluster, number, release);
        cluster.wait_voters(3);
        leaders.push(run(&cluster, number, "lock leader --priority 1", "leaders"));
        let (host, name) = (cluster.host(number), format!("n{number}"));
        cluster.wait(TIMEOUT, "the successor waits", |_| {
            let waiters = host.request("GET", "/v1/locks/leader/waiters")?;
            waiters.contains(&name).then_some(()).ok_or(waiters)
        });
        host.muster(&["locks", "--move", "leader", "--to", &name])
            .expect("the lock moves");
        cluster.wait(TIMEOUT, "the successor leads", |_| {
            starts("leaders", leaders.len())
        });
    }
    cluster.hold(
        std::time::Duration::from_secs(7),
        "no job ends within a lease",
        |_| {
            let ended = jobs.iter().find(|job| job.has_exited());
            ended.map_or_else(|| starts("jobs", 6), |job| Err(job.log()))
        },
    );
}
