//! Cron jobs whose coordinator answers late, or only in part.

use std::time::Duration;

use muster_tests::{Cluster, Cut, Host, Options, Running, muster};

use crate::TIMEOUT;

const HOSTS: usize = 5;

/// Longer than `--min-hold`, and than the usual timeout of a request.
const OUTAGE: Duration = Duration::from_secs(3);

fn start_job(cluster: &Cluster, host: usize) -> Running {
    let mut command = muster(&["lock", "report", "--min-hold=1s", "--", "echo", "runs"]);
    Running::start(command.env("MUSTER_SOCKET", cluster.host(host).socket()))
}

/// Returns a cluster, its coordinator, and two other hosts.
fn form(flags: &[&str]) -> (Cluster, [usize; 3]) {
    let flags = [flags, &["--outage-tolerance=15s"]].concat();
    let cluster = Cluster::formed(Options::of(HOSTS).with(&flags));
    cluster.wait_voters(HOSTS);
    let coordinator = cluster.coordinator();
    let [late, other] = [0, 1].map(|step| (coordinator + step) % HOSTS + 1);
    // This opens the stream to the coordinator.
    let mut first = muster(&["lock", "other", "--", "true"]);
    muster_tests::stdout(first.env("MUSTER_SOCKET", cluster.host(late).socket()));
    (cluster, [coordinator, late, other])
}

fn shows(host: &Host, command: &[&str], words: &str) -> Result<(), String> {
    let text = host.muster(command)?;
    text.contains(words).then_some(()).ok_or(text)
}

fn assert_stays_held(cluster: &Cluster, asked: usize) {
    cluster.hold(OUTAGE, "the lock stays held", |cluster| {
        shows(
            cluster.host(asked),
            &["explain", "--lock=report"],
            "has been held",
        )
    });
}

/// Returns the cluster, its coordinator, the job of a host that receives nothing, and the same job
/// on another host, which waits for the first.
fn grant_unnoticed() -> (Cluster, usize, [Running; 2]) {
    let (cluster, [coordinator, late, other]) = form(&[]);
    cluster.network().impose(&[Cut::Incoming(vec![late])]);
    let job = start_job(&cluster, late);
    cluster.wait(TIMEOUT, "the record of the grant", |cluster| {
        shows(
            cluster.host(other),
            &["history", "--all"],
            "report acquired",
        )
    });
    let second = start_job(&cluster, other);
    assert_stays_held(&cluster, other);
    (cluster, coordinator, [job, second])
}

fn assert_one_runs(mut jobs: [Running; 2]) {
    let statuses = jobs.each_mut().map(|job| job.wait().code());
    assert!(
        statuses.contains(&Some(0)) && statuses.contains(&Some(124)),
        "{statuses:?}"
    );
    jobs[usize::from(statuses[1] == Some(0))]
        .stdout
        .line("the job's output", |line| line == "runs");
}

fn assert_runs(mut job: Running) {
    job.stdout.line("the job's output", |line| line == "runs");
    assert_eq!(job.wait().code(), Some(0));
}

#[test]
fn a_job_runs_although_its_grant_arrives_late() {
    let (cluster, _, jobs) = grant_unnoticed();
    cluster.network().heal();
    assert_one_runs(jobs);
}

#[test]
fn a_job_runs_although_its_grant_is_lost_with_the_coordinator() {
    let (mut cluster, coordinator, jobs) = grant_unnoticed();
    let cuts = [Cut::Outgoing(vec![coordinator])];
    cluster.network().impose(&cuts);
    cluster.host_mut(coordinator).kill();
    assert_one_runs(jobs);
}

#[test]
fn a_run_is_recorded_without_a_stream_to_the_coordinator() {
    let (cluster, [coordinator, holder, other]) = form(&[]);
    let cuts = [Cut::Streams(vec![holder], vec![coordinator], 7946)];
    cluster.network().impose(&cuts);
    assert_runs(start_job(&cluster, holder));
    let explain = ["explain", "--lock=report"];
    assert_eq!(
        shows(cluster.host(other), &explain, ", exited with status 0."),
        Ok(())
    );
}
