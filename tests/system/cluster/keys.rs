//! Rotating the key and enabling encryption in a running cluster.

use std::fs;
use std::path::PathBuf;

use muster_tests::{Cluster, Options};
use serde_json::Value;

use crate::TIMEOUT;

/// The JSON output of `muster keys list` on a host.
fn keys(cluster: &Cluster, number: usize) -> Result<Value, String> {
    let text = cluster
        .host(number)
        .muster(&["keys", "list", "--output", "json"])?;
    serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))
}

/// The keys of a host, each as its id and state.
fn ring(cluster: &Cluster, number: usize) -> Result<Vec<(String, String)>, String> {
    let keys = keys(cluster, number)?;
    let text = |key: &Value, field: &str| key[field].as_str().unwrap_or_default().to_owned();
    let keys = keys["keys"].as_array().cloned().unwrap_or_default();
    Ok(keys
        .iter()
        .map(|key| (text(key, "id"), text(key, "state")))
        .collect())
}

fn states(cluster: &Cluster, number: usize) -> Result<Vec<String>, String> {
    let ring = ring(cluster, number)?;
    Ok(ring.into_iter().map(|(_, state)| state).collect())
}

fn primary(cluster: &Cluster, number: usize) -> String {
    let ring = ring(cluster, number).unwrap_or_else(|why| cluster.fail(&why));
    ring.into_iter().next().expect("it has keys").0
}

fn is(found: bool, what: impl Into<String>) -> Result<(), String> {
    found.then_some(()).ok_or_else(|| what.into())
}

fn file(cluster: &Cluster, number: usize) -> String {
    fs::read_to_string(cluster.key_file(number)).expect("a key file")
}

/// The folder of a host's key file.
fn folder(cluster: &Cluster, number: usize) -> PathBuf {
    let file = PathBuf::from(cluster.key_file(number));
    file.parent().expect("it has a parent").to_owned()
}

fn kill_and_wait(cluster: &mut Cluster, number: usize) {
    cluster.host_mut(number).kill();
    cluster.wait(TIMEOUT, "all agree that it is dead", |cluster| {
        cluster.others_agree(&[number], "dead")
    });
}

fn restart_and_wait(cluster: &mut Cluster, number: usize) {
    cluster.start(number);
    cluster.wait_all_see_all();
    cluster.wait_all_agree();
}

#[test]
fn a_member_that_missed_a_rotation_rejoins_only_within_the_grace_period() {
    let mut cluster = Cluster::formed(Options::of(5));
    kill_and_wait(&mut cluster, 5);
    let marks = cluster.marks();
    let first = primary(&cluster, 1);

    // If a member cannot store the new key, the error names it and the key is not used.
    let (there, elsewhere) = (
        folder(&cluster, 4),
        folder(&cluster, 4).with_extension("away"),
    );
    fs::rename(&there, &elsewhere).expect("it can be moved");
    let refused = cluster
        .host(1)
        .muster(&["keys", "rotate", "--timeout", "1s"]);
    fs::rename(&elsewhere, &there).expect("it can be moved");
    let refused = refused.expect_err("not all have it");
    assert!(refused.contains("not applied by n4"), "{refused}");
    assert!(
        refused.contains("run `muster keys rotate` again"),
        "{refused}"
    );
    assert!(cluster.host(4).log_text().contains("keys-not-kept"));
    assert_eq!(primary(&cluster, 1), first);
    // The rotation resumes with the same key, even from another member.
    let done = cluster.host(2).muster(&["keys", "rotate", "--grace", "1h"]);
    let done = done.unwrap_or_else(|why| cluster.fail(&why));
    assert!(
        done.contains("Resuming the rotation") && done.contains("3/3 removed"),
        "{done}"
    );
    for number in 1..=4 {
        assert_eq!(
            states(&cluster, number),
            Ok(vec!["primary".into(), "retired".into()])
        );
        assert_ne!(primary(&cluster, number), first);
    }
    let failures = ["member-dead", "member-unreachable", "member-left"];
    for kind in failures {
        assert_eq!(cluster.logged_only_for(&marks, kind, &[]), Ok(()));
    }

    // The absent member rejoins with the old key and receives the keyring.
    let old = file(&cluster, 5);
    restart_and_wait(&mut cluster, 5);
    assert_eq!(primary(&cluster, 5), primary(&cluster, 1));
    let text = file(&cluster, 5);
    assert!(
        text != old && text.contains("until="),
        "its key file is updated"
    );

    // Rotate again, with a grace period that expires before the member returns.
    kill_and_wait(&mut cluster, 5);
    let second = primary(&cluster, 1);
    // Remove the first key too, because the member could also join with it.
    let done = cluster
        .host(1)
        .muster(&["keys", "remove", &first, "--grace", "0s"]);
    done.unwrap_or_else(|why| cluster.fail(&why));
    let done = cluster.host(3).muster(&["keys", "rotate", "--grace", "2s"]);
    done.unwrap_or_else(|why| cluster.fail(&why));
    cluster.wait(TIMEOUT, "the old key expires", |cluster| {
        (1..=4).try_for_each(|number| {
            let ring = ring(cluster, number)?;
            let has = ring.iter().any(|(id, _)| *id == second);
            is(!has, format!("n{number} has it still: {ring:?}"))
        })
    });
    let marks = cluster.marks();
    cluster.start(5);
    cluster.wait(TIMEOUT, "both sides report why it cannot join", |cluster| {
        let status = cluster.host(5).status()?;
        let error = status["seeds"][0]["last_error"]
            .as_str()
            .unwrap_or_default();
        is(error.contains("missed a key rotation"), status.to_string())?;
        let log = |number| cluster.host(number).log_text();
        is(log(5).contains("seed-failed"), "n5 logs nothing")?;
        let warned = (1..=3).any(|number| log(number).contains("stranger-refused"));
        is(warned, "no seed logs it")
    });
    assert_eq!(cluster.missing_events(&marks, "member-up", &[5]).len(), 4);
    // Follow the advice in the error: copy another member's key file.
    cluster.host_mut(5).kill();
    fs::copy(cluster.key_file(1), cluster.key_file(5)).expect("it can be written");
    restart_and_wait(&mut cluster, 5);
}

#[test]
fn encryption_can_be_enabled_in_a_running_cluster() {
    let options = Options {
        settings: true,
        ..Options::of(4)
    };
    let mut cluster = Cluster::new(options);
    for number in 1..=4 {
        cluster.write_settings(number, "plaintext = \"send\"\n");
        cluster.start(number);
    }
    cluster.wait_all_see_all();
    cluster.wait_all_agree();
    let marks = cluster.marks();
    let listed = |cluster: &Cluster| cluster.host(1).muster(&["keys", "list"]);
    let says = |cluster: &Cluster, words: &str| {
        let text = listed(cluster)?;
        is(text.contains(words), text.clone())
    };
    assert!(says(&cluster, "give every member the same --key-file").is_ok());
    let give = |cluster: &Cluster, number: usize, plaintext: &str| {
        let file = cluster.key_file(number);
        cluster.write_settings(number, &format!("key_file = \"{file}\"\n{plaintext}"));
        cluster.host(number).reload();
    };
    for number in 1..=3 {
        give(&cluster, number, "plaintext = \"send\"\n");
    }
    cluster.wait(TIMEOUT, "the member without the key is named", |cluster| {
        says(cluster, "without any of these keys: n4.")
    });
    give(&cluster, 4, "plaintext = \"send\"\n");
    cluster.wait(TIMEOUT, "the next step is shown", |cluster| {
        says(
            cluster,
            "All members have the key. Next, set plaintext = \"accept\"",
        )
    });
    for number in 1..=4 {
        give(&cluster, number, "plaintext = \"accept\"\n");
    }
    cluster.wait(TIMEOUT, "the last step is shown", |cluster| {
        says(cluster, "All members encrypt. Next, remove the plaintext")
    });
    for number in 1..=4 {
        give(&cluster, number, "");
    }
    cluster.wait(TIMEOUT, "all traffic is encrypted", |cluster| {
        says(
            cluster,
            "All traffic between the responding members is encrypted.",
        )?;
        is(keys(cluster, 1)?["encrypted"] == true, "not yet")
    });
    // Finally, replace the initial key, which the operator has seen.
    let done = cluster.host(1).muster(&["keys", "rotate", "--grace", "0s"]);
    done.unwrap_or_else(|why| cluster.fail(&why));
    assert_eq!(states(&cluster, 4), Ok(vec!["primary".into()]));
    for kind in ["member-dead", "member-unreachable", "member-suspect"] {
        assert_eq!(cluster.logged_only_for(&marks, kind, &[]), Ok(()));
    }
    cluster.wait_all_agree();
}
