//! Scenarios for a cluster with members of any two releases.

use std::time::Duration;

use muster_tests::{Cluster, Exit, Listener, Mark, Options, Release};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The cluster version of the current release.
pub(crate) const VERSION: u8 = 10;

/// Five voters of one release.
pub(crate) fn five(release: &Release) -> Cluster {
    let mut cluster = Cluster::new(Options::of(5).with(&["--voters", "5"]));
    for number in 1..=5 {
        cluster.host_mut(number).run_release(release);
        cluster.start(number);
    }
    cluster.wait_voters(5);
    cluster
}

/// Stops a member gracefully, and restarts it with this release and the same data directory.
pub(crate) fn replace(cluster: &mut Cluster, number: usize, release: &Release) {
    cluster.host(number).terminate();
    let ended = cluster.host_mut(number).wait_exit(TIMEOUT);
    assert_eq!(ended, Ok(Exit::Code(0)), "n{number} leaves");
    cluster.host_mut(number).run_release(release);
    cluster.start(number);
    cluster.wait_all_agree();
}

pub(crate) fn wait_version(cluster: &Cluster, version: u8) {
    cluster.wait(TIMEOUT, "all have the cluster version", |cluster| {
        cluster.running().try_for_each(|host| {
            let status = host.status()?;
            let is_reached = status["cluster_version"] == version;
            is_reached.then_some(()).ok_or(status.to_string())
        })
    });
}

/// Waits for the end of the upgrade, and runs `muster downgrade`. Returns its output.
pub(crate) fn prepare_downgrade(cluster: &Cluster) {
    wait_version(cluster, VERSION);
    if let Err(error) = cluster.host(1).muster(&["downgrade"]) {
        cluster.fail(&error);
    }
}

fn status(cluster: &Cluster, at: usize) -> Result<serde_json::Value, String> {
    let status = cluster.host(at).muster(&["status", "--output", "json"])?;
    serde_json::from_str(&status).map_err(|error| error.to_string())
}

/// The members that block newer features, according to a member of the current release.
fn held_back_by(cluster: &Cluster, at: usize) -> Result<Vec<String>, String> {
    let status = status(cluster, at)?;
    let names = status["held_back_by"].as_array().into_iter().flatten();
    Ok(names
        .map(|name| name.as_str().unwrap_or_default().to_owned())
        .collect())
}

/// Waits until the `older` members are reported, unless they run with the same protocol.
pub(crate) fn wait_held_back_by(cluster: &Cluster, at: usize, older: &[usize]) {
    let protocol = |at| status(cluster, at).ok()?["protocol"].as_u64();
    let behind = older.iter().filter(|old| protocol(**old) < protocol(at));
    let wanted: Vec<String> = behind.map(|old| format!("n{old}")).collect();
    cluster.wait(
        TIMEOUT,
        "the members that block newer features are reported",
        |cluster| {
            let found = held_back_by(cluster, at)?;
            if found == wanted {
                Ok(())
            } else {
                Err(format!("{found:?}"))
            }
        },
    );
}

/// Checks that the quorum was never lost, that only killed or replaced instances were declared
/// dead, and that all logs are consistent.
fn nobody_died(cluster: &Cluster, marks: &[Mark], killed: &[usize]) {
    for number in 1..=5 {
        let reported = cluster.host(number).events(marks[number - 1]);
        let lost = reported.iter().find(|line| line.kind == "quorum-lost");
        assert_eq!(lost.map(|line| &*line.text), None, "n{number}");
        let dead = reported.iter().filter(|line| line.kind == "member-dead");
        let wrong = dead.filter(|line| {
            let is_killed = killed.iter().any(|of| line.member == format!("n{of}"));
            !is_killed && !line.text.contains("cause=replaced")
        });
        let wrong: Vec<&str> = wrong.map(|line| &*line.text).collect();
        assert_eq!(wrong, [""; 0], "n{number}");
    }
    cluster.assert_one_history();
}

/// Upgrades the members one by one, while a client watches and another member crashes. Then
/// downgrades one.
pub(crate) fn one_by_one(old: &Release, new: &Release) {
    let mut cluster = five(old);
    let marks = cluster.marks();
    // A client from the old release.
    let listener = Listener::new(&old.program, cluster.host(1).socket());
    // It reconnects after a restart, but exits if it finds no agent at its start.
    cluster.wait(TIMEOUT, "the client has connected", |cluster| {
        let metrics = cluster.host(1).request("GET", "/metrics")?;
        let is_connected = metrics.contains("\nmuster_subscribers 1");
        is_connected.then_some(()).ok_or(metrics)
    });
    for number in 1..=5 {
        replace(&mut cluster, number, new);
        if number == 3 {
            // With three members upgraded, an old one crashes.
            wait_held_back_by(&cluster, 1, &[4, 5]);
            cluster.host_mut(5).kill();
            cluster.wait(TIMEOUT, "the others have removed it", |cluster| {
                cluster.others_agree(&[5], "dead")
            });
            cluster.wait(TIMEOUT, "the client is notified", |_| {
                let reported = listener.members_of_kind("member-dead");
                let times = reported.iter().filter(|name| *name == "n5").count();
                if times == 1 {
                    Ok(())
                } else {
                    Err(format!("{reported:?}"))
                }
            });
            cluster.start(5);
            cluster.wait_all_agree();
        }
    }
    wait_held_back_by(&cluster, 1, &[]);
    prepare_downgrade(&cluster);
    replace(&mut cluster, 2, old);
    wait_held_back_by(&cluster, 1, &[2]);
    nobody_died(&cluster, &marks, &[5]);
}

/// The coordinator of a mixed cluster is killed, and another member takes over.
pub(crate) fn coordinator_dies(first: &Release, second: &Release) {
    let mut cluster = five(first);
    if first.program == Release::current().program {
        prepare_downgrade(&cluster);
    }
    let marks = cluster.marks();
    let coordinator = cluster.coordinator();
    let others = (1..=5).filter(|number| *number != coordinator);
    for number in others.take(3) {
        replace(&mut cluster, number, second);
    }
    cluster.host_mut(coordinator).kill();
    cluster.wait(TIMEOUT, "a new coordinator takes over", |cluster| {
        cluster.others_agree(&[coordinator], "dead")
    });
    cluster.start(coordinator);
    cluster.wait_all_agree();
    nobody_died(&cluster, &marks, &[coordinator]);
}

/// An app that uses the current client library stays attached while its agent runs these releases
/// in turn.
pub(crate) fn app_is_attached_again(releases: &[&Release]) {
    let mut cluster = five(releases[0]);
    let client = muster_client::Client::at(cluster.host(2).socket());
    let _web = client.attach("web", None).expect("the name is free");
    for (turn, release) in releases[1..].iter().enumerate() {
        let note = format!("turn {turn}");
        let reported = client.report_app("web", "failing", &note);
        reported.expect("it is attached");
        let is_known = |cluster: &Cluster| {
            let asker = muster_client::Client::at(cluster.host(1).socket());
            let mut member = asker.member("n2").map_err(|error| error.to_string())?;
            let app = member.apps.remove("web").unwrap_or_default();
            match (app.health.as_deref(), app.note.as_ref()) == (Some("failing"), Some(&note)) {
                true => Ok(()),
                false => Err(format!("{app:?}")),
            }
        };
        cluster.wait(TIMEOUT, "the health is known", is_known);
        replace(&mut cluster, 2, release);
        cluster.wait(TIMEOUT, "the health is restored", is_known);
    }
}
