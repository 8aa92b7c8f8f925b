//! Tests the image, and the Compose file with three agents and their apps, on a private Docker
//! daemon. Containers are killed, moved, paused, cut off and stopped. The apps observe this through
//! the socket volume that they share with their agents.
//!
//! `tests/run container` installs Docker and builds the static binary (`MUSTER_STATIC`).

mod docker;
mod packages;
mod sidecar;

use std::time::Duration;

use docker::Docker;
use muster_tests::wait;
use serde_json::{Value, json};

/// The timeout for anything that takes seconds on an idle machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for readmission.
const LONG_TIMEOUT: Duration = Duration::from_secs(120);

/// The size that docs/containers.md promises for the image of a release.
const IMAGE_BYTES: u64 = 20_000_000;

/// What app `number` sees of a member: its state, verdict and address.
fn seen(docker: &Docker, number: usize, member: &str) -> Result<(String, String, String), String> {
    let shown = docker.exec(number, &["members", "--output", "json"])?;
    let view: Value = serde_json::from_str(&shown).map_err(|error| error.to_string())?;
    let members = view["members"].as_array().cloned().unwrap_or_default();
    let found = members.iter().find(|found| found["name"] == member);
    let found = found.ok_or_else(|| format!("app{number} sees no {member}: {shown}"))?;
    let word = |key: &str| found[key].as_str().unwrap_or_default().to_owned();
    Ok((word("state"), word("verdict"), word("addr")))
}

/// Waits until these apps see a member with this state and verdict.
fn all_see(docker: &Docker, apps: &[usize], member: &str, state: &str, verdict: &str) {
    let what = format!("{apps:?} see {member} {state} and {verdict}");
    docker.wait(LONG_TIMEOUT, &what, || {
        for app in apps {
            let (found, decided, _) = seen(docker, *app, member)?;
            if (found.as_str(), decided.as_str()) != (state, verdict) {
                return Err(format!("app{app} sees {member} {found} and {decided}"));
            }
        }
        Ok(())
    });
}

/// Waits until an app's event stream has shown this event for a member `times` times.
fn wait_event(docker: &Docker, app: usize, event: &str, member: &str, times: usize) {
    docker.wait(
        TIMEOUT,
        &format!("app{app} receives {event} for {member}"),
        || {
            let log = docker.logs(&format!("app{app}"));
            let of = |line: &&str| {
                let words: Vec<&str> = line.split_whitespace().collect();
                words.contains(&event) && words.contains(&member)
            };
            let found = log.lines().filter(of).count();
            (found >= times)
                .then_some(())
                .ok_or_else(|| format!("{found} times so far:\n{log}"))
        },
    );
}

#[test]
fn the_image_is_small_and_holds_no_other_program() {
    let docker = Docker::start();
    let image = docker.inspect("image", docker::IMAGE);
    let bytes = image["Size"].as_u64().expect("an image has a size");
    println!("the image has {bytes} bytes");
    assert!(bytes < IMAGE_BYTES, "{bytes} bytes");
    assert_eq!(image["Config"]["User"], "65532:65532");
    assert!(image["Config"]["Healthcheck"]["Test"].is_array(), "{image}");
    let files = docker.files();
    let programs: Vec<&String> = files
        .iter()
        .filter(|path| path.contains("bin/") && !path.ends_with('/'))
        .collect();
    assert_eq!(programs, ["usr/bin/muster"]);
    assert!(files.contains(&"etc/ssl/certs/ca-certificates.crt".to_owned()));
    assert!(
        !files
            .iter()
            .any(|path| path.contains("lib/ld") || path.contains(".so"))
    );
    let version = docker.docker(&[
        "run",
        "--rm",
        "--network",
        "none",
        docker::IMAGE,
        "--version",
    ]);
    assert!(version.starts_with("muster "), "{version}");
}

#[test]
fn apps_observe_container_failures_through_the_shared_socket() {
    let docker = Docker::start();
    let watcher = json!({
        "image": docker::IMAGE,
        "command": ["watch"],
        "healthcheck": { "disable": true },
    });
    docker.up([&watcher; 3]);
    the_cluster_forms(&docker);
    one_is_killed_and_comes_back_elsewhere(&docker);
    one_is_paused(&docker);
    one_is_cut_off_and_comes_back(&docker);
    one_is_stopped(&docker);
}

fn the_cluster_forms(docker: &Docker) {
    for number in 1..=3 {
        docker.wait(TIMEOUT, "healthy sidecars", || {
            match docker.health(&format!("muster{number}")).as_str() {
                "healthy" => Ok(()),
                other => Err(format!("muster{number} is {other}")),
            }
        });
        all_see(
            docker,
            &[1, 2, 3],
            &format!("muster{number}"),
            "alive",
            "up",
        );
    }
    // Only the volumes are writable, and the agent does not run as root.
    let container = docker.inspect("container", "muster1");
    assert_eq!(container["HostConfig"]["ReadonlyRootfs"], true);
    assert_eq!(container["Config"]["User"], "65532:65532");
    let metrics = docker.http("muster1", "/metrics");
    assert!(metrics.contains("\nmuster_ready 1.0\n"), "{metrics}");
    let members = docker.http("muster1", "/v1/members");
    assert!(members.starts_with("HTTP/1.1 403 "), "{members}");
    // The agents share one key file, and can all replace it.
    let agent = docker.name("muster1");
    docker.docker(&["exec", &agent, "muster", "keys", "rotate"]);
    let refusal = docker.try_docker(&["exec", &agent, "muster", "leave"]);
    let refusal = refusal.expect_err("Docker would restart the agent");
    assert!(refusal.contains("muster remove muster1"), "{refusal}");
}

fn one_is_killed_and_comes_back_elsewhere(docker: &Docker) {
    docker.docker(&["kill", &docker.name("muster3")]);
    wait_event(docker, 1, "member-dead", "muster3", 1);
    wait_event(docker, 2, "member-dead", "muster3", 1);
    all_see(docker, &[1, 2], "muster3", "dead", "dead");

    docker.disconnect("muster3");
    docker.connect("muster3", 33);
    docker.docker(&["start", &docker.name("muster3")]);
    all_see(docker, &[1, 2, 3], "muster3", "alive", "up");
    let (_, _, addr) = seen(docker, 1, "muster3").expect("it was seen just now");
    assert_eq!(addr, format!("{}:7946", docker::address(33)));
    wait_event(docker, 1, "member-up", "muster3", 1);
}

fn one_is_paused(docker: &Docker) {
    docker.docker(&["pause", &docker.name("muster2")]);
    wait_event(docker, 1, "member-dead", "muster2", 1);
    wait_event(docker, 3, "member-dead", "muster2", 1);
    docker.docker(&["unpause", &docker.name("muster2")]);
    // It is readmitted automatically, once it has been reachable for a while.
    all_see(docker, &[1, 2, 3], "muster2", "alive", "up");
    wait_event(docker, 2, "self-readmitted", "muster2", 1);
}

fn one_is_cut_off_and_comes_back(docker: &Docker) {
    let before = docker.address_of("muster2");
    docker.disconnect("muster2");
    wait_event(docker, 1, "member-dead", "muster2", 2);
    // Its app learns that the quorum is lost.
    wait_event(docker, 2, "quorum-lost", "muster2", 1);
    docker.wait(TIMEOUT, "a member that is not ready", || {
        match docker.exec(2, &["status", "--quiet"]) {
            Err(why) if why.contains("the quorum is lost") => Ok(()),
            other => Err(format!("it says {other:?}")),
        }
    });
    // The liveness check still passes, so the container is not restarted.
    let alive = docker.exec(2, &["status", "--alive"]);
    alive.expect("the agent is alive");
    assert_eq!(docker.health("muster2"), "healthy");

    docker.connect("muster2", before);
    wait_event(docker, 2, "quorum-regained", "muster2", 1);
    all_see(docker, &[1, 2, 3], "muster2", "alive", "up");
    docker.wait(LONG_TIMEOUT, "a member that is ready again", || {
        docker.exec(2, &["status", "--quiet"]).map(drop)
    });
}

fn one_is_stopped(docker: &Docker) {
    // An agent that does not leave is killed, and so has another exit status.
    docker.docker(&["stop", "--time", "20", &docker.name("muster3")]);
    let state = docker.inspect("container", "muster3");
    assert_eq!(state["State"]["ExitCode"], 0, "{}", state["State"]);
    wait_event(docker, 1, "member-left", "muster3", 1);
    all_see(docker, &[1, 2], "muster3", "left", "left");
}

/// The image also runs standalone, with a read-only root file system.
#[test]
fn the_image_needs_nothing_but_a_place_for_its_socket() {
    let docker = Docker::start();
    let run = [
        "run",
        "--detach",
        "--name",
        "alone",
        "--read-only",
        "--network",
        "none",
    ];
    let rights = [
        "--cap-drop",
        "ALL",
        "--volume",
        "alone:/run/muster",
        docker::IMAGE,
    ];
    docker.docker(&[&run[..], &rights[..]].concat());
    let ready = wait::until(TIMEOUT, || {
        docker
            .try_docker(&["exec", "alone", "/usr/bin/muster", "status", "--quiet"])
            .map(drop)
    });
    ready.expect("it forms a cluster of one");
    let generate = ["keys", "generate", "/var/lib/muster/example"];
    docker.docker(&[&["exec", "alone", "/usr/bin/muster"], &generate[..]].concat());
    docker.docker(&["stop", "alone"]);
    let left = docker.docker(&["logs", "alone"]);
    assert!(left.contains(" left"), "{left}");
}

/// As in the DaemonSet: root without capabilities, with a host directory that root owns. The
/// socket's group may connect, and the access lists decide which users may read or write.
#[test]
fn access_lists_apply_to_a_socket_in_a_host_directory() {
    let docker = Docker::start();
    let folder = docker.host_folder();
    let volume = format!("{folder}:/run/muster");
    let node = [
        "run",
        "--detach",
        "--name",
        "node",
        "--read-only",
        "--network",
        "none",
        "--cap-drop",
        "ALL",
        "--user",
        "0:0",
        "--group-add",
        "65532",
        "--env",
        "MUSTER_SOCKET_GROUP=65532",
        "--env",
        "MUSTER_ALLOW_USERS=4000",
        "--env",
        "MUSTER_READ_USERS=1000",
        "--volume",
        &volume,
        docker::IMAGE,
    ];
    docker.docker(&node);
    let volume = format!("{folder}:/run/muster:ro");
    let pod = |user: &str, arguments: &[&str]| {
        let run = [
            "run",
            "--rm",
            "--network",
            "none",
            "--read-only",
            "--user",
            user,
        ];
        let image = ["--volume", &volume, docker::IMAGE];
        docker.try_docker(&[&run[..], &image[..], arguments].concat())
    };
    let ready = wait::until(TIMEOUT, || {
        pod("1000:65532", &["status", "--quiet"]).map(drop)
    });
    ready.expect("a user of the list reads");
    let unlisted = pod("2000:65532", &["members"]).expect_err("it is not on the list");
    assert!(unlisted.contains("read access requires"), "{unlisted}");
    let refused = pod("1000:65532", &["tag", "set", "a=1"]).expect_err("it may not change");
    assert!(refused.contains("user 1000, group 65532"), "{refused}");
    pod("4000:65532", &["tag", "set", "a=1"]).expect("this user is on the list");
    let outside_group = pod("1000:1000", &["members"]).expect_err("it may not open the socket");
    assert!(
        outside_group.contains("ermission denied"),
        "{outside_group}"
    );
}
