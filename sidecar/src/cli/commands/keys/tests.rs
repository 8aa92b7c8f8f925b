//! Tests of resuming a rotation, finding members that are behind, and formatting keys.

use super::rotate::{Laggard, Start, Step, is_overtaken, is_split, laggards, must_yield, start};
use super::*;
use crate::shapes;

/// Builds a keyring. Keys are written as `STATE ID`, and members as `NAME [PLAINTEXT]`.
fn keys(generation: u64, keys: &[&str], members: &[&str], unanswered: &[&str]) -> Keys {
    let names: Vec<String> = members
        .iter()
        .map(|member| member.split(' ').next().expect("a name").to_owned())
        .collect();
    let key = |text: &&str| {
        let (state, id) = text.split_once(' ').expect("state and id");
        let until = (state == "retired").then(|| "2020-01-02T03:04:05.000Z".to_owned());
        let used_by = match state {
            "primary" => names.clone(),
            _ => Vec::new(),
        };
        shapes::Key {
            id: id.to_owned(),
            state: state.to_owned().into(),
            until,
            held_by: names.clone(),
            used_by,
        }
    };
    let member = |text: &&str| {
        let (name, plaintext) = text.split_once(' ').unwrap_or((text, "refuse"));
        shapes::KeyMember {
            name: name.to_owned(),
            generation,
            plaintext: plaintext.to_owned().into(),
        }
    };
    Keys {
        name: "n1".to_owned(),
        encrypted: true,
        plaintext: "refuse".into(),
        generation,
        keys: keys.iter().map(key).collect(),
        members: members.iter().map(member).collect(),
        unanswered: unanswered.iter().map(ToString::to_string).collect(),
    }
}

#[test]
fn rotation_resumes_from_the_keyring() {
    let with = |id: &str| Ok(Start::With(id.to_owned()));
    for (generation, ring, given, expected) in [
        (0, &["primary a"][..], None, Ok(Start::Fresh)),
        (4, &["primary a", "retired b"], None, Ok(Start::Fresh)),
        // Added, then interrupted.
        (1, &["primary a", "new b"], None, with("b")),
        (5, &["primary a", "retired c", "new b"], None, with("b")),
        // Used, then interrupted.
        (2, &["primary b", "old a"], None, with("b")),
        // A handwritten file with two keys: both are replaced.
        (0, &["primary b", "old a"], None, Ok(Start::Fresh)),
        // With a key that the operator supplies.
        (1, &["primary a"], Some("b"), Ok(Start::Fresh)),
        (1, &["primary a", "new b"], Some("b"), with("b")),
        (2, &["primary b", "old a"], Some("b"), with("b")),
        (2, &["primary a", "retired b"], Some("b"), Ok(Start::Fresh)),
    ] {
        let ring = keys(generation, ring, &["n1"], &[]);
        assert_eq!(start(&ring, given), expected, "{ring:?} {given:?}");
    }
    let other = start(&keys(1, &["primary a", "new c"], &["n1"], &[]), Some("b"));
    let text = other.expect_err("another rotation is in progress");
    assert!(
        text.contains("rotation to key c") && text.contains("keys remove c"),
        "{text}"
    );
    // Started on two members concurrently: both continue with the first new key.
    let several = keys(1, &["primary a", "new c", "new b"], &["n1"], &[]);
    assert_eq!(start(&several, None), with("c"));
    assert!(start(&several, Some("b")).is_err());
}

#[test]
fn superseded_rotation_is_detected() {
    for (ring, while_added, while_used) in [
        (&["primary a", "new b"][..], false, true),
        (&["primary b", "old a"], false, false),
        (&["primary c", "old b"], false, true),
        (&["primary c", "retired b"], true, true),
        (&["primary a", "new c", "elsewhere b"], true, true),
        (&["primary a", "new c"], true, true),
    ] {
        let ring = keys(2, ring, &["n1"], &[]);
        assert_eq!(is_overtaken(&ring, "b", Step::Add), while_added, "{ring:?}");
        assert_eq!(is_overtaken(&ring, "b", Step::Use), while_used, "{ring:?}");
    }
}

#[test]
fn concurrent_rotation_yields_to_the_smaller_key_id() {
    let ring = |other: &str| keys(2, &["primary a", "new m", other], &["n1", "n2"], &[]);
    assert!(must_yield(&ring("elsewhere b"), "m"));
    assert!(!must_yield(&ring("elsewhere z"), "m"));
    let is_done = |member: &shapes::KeyMember| member.name == "n1";
    let mut split = ring("elsewhere b");
    assert!(is_split(&split, is_done));
    // Repeating the step does not help a member that is behind because it cannot write its file.
    split.members[1].generation = 1;
    assert!(!is_split(&split, is_done));
}

#[test]
fn silent_members_are_distinguished_from_members_that_are_behind() {
    let ring = keys(1, &["primary a"], &["n1", "n2"], &["n3"]);
    let behind = laggards(&ring, |member| member.name == "n1");
    assert_eq!(
        behind,
        [
            Laggard::Silent("n3".to_owned()),
            Laggard::NotApplied("n2".to_owned())
        ]
    );
}

#[test]
fn table_lists_keys_and_the_next_step() {
    let mut ring = keys(
        7,
        &["primary aa", "retired bb", "new cc"],
        &["n1", "n2"],
        &["n3"],
    );
    ring.keys[2].held_by.pop();
    assert_eq!(
        show::lines(&ring, Style::PLAIN),
        [
            "KEY  STATE    HELD BY  USED BY  EXPIRES",
            "aa   primary  2 of 3   2 of 3   -",
            "bb   retired  2 of 3   -        in 0s",
            "cc   new      1 of 3   -        -",
            "",
            "Not responding, or without any of these keys: n3.",
            "Missing key cc: n2.",
            "All traffic between the responding members is encrypted.",
        ]
    );
}

#[test]
fn each_stage_of_enabling_encryption_shows_the_next_step() {
    let next = |members: &[&str], unanswered: &[&str]| {
        let ring = keys(0, &["primary a"], members, unanswered);
        show::lines(&ring, Style::PLAIN).pop().expect("a line")
    };
    let line = next(&["n1 send", "n2 send"], &["n3"]);
    assert!(
        line.contains("n1, n2. Next, give the key to the other members"),
        "{line}"
    );
    let line = next(&["n1 send", "n2 accept"], &[]);
    assert!(
        line.contains("n1. All members have the key. Next") && line.contains("\"accept\""),
        "{line}"
    );
    let line = next(&["n1 refuse", "n2 accept"], &[]);
    assert!(
        line.contains("n2. All members encrypt. Next, remove the plaintext setting"),
        "{line}"
    );
    assert!(next(&["n1 accept"], &["n2"]).contains("Wait until all members respond"));
    assert!(next(&["n1", "n2"], &[]).starts_with("All traffic"));
    let none = show::lines(&keys(0, &[], &[], &[]), Style::PLAIN);
    assert!(
        none.len() == 1 && none[0].contains("--key-file"),
        "{none:?}"
    );
    let many: Vec<String> = (1..=10).map(|number| format!("n{number}")).collect();
    let many = crate::cli::output::names(many.iter().map(String::as_str));
    assert!(many.ends_with("n8 and 2 more"), "{many}");
}

#[test]
fn secret_key_as_argument_is_rejected_and_not_echoed() {
    let secret = "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=";
    let with_slash = "./q83vASNFZ4mrze8BI0VniavN7w/jRWeJq83vASNFZ4k=";
    let mut errors: Vec<String> = [
        secret,
        "./q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k",
        with_slash,
    ]
    .into_iter()
    .chain([
        "/etc/q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=",
        "././q83vASNFZ4mrze8BI0VniavN7w/jRWeJq83vASNFZ4k=",
    ])
    .map(|text| check_file(Path::new(text)).expect_err(text).to_string())
    .collect();
    errors.push(id(secret).expect_err("a key").to_string());
    for error in errors {
        assert!(
            !error.contains("q83v") && error.contains("other users may have seen"),
            "{error}"
        );
    }
    for name in ["keys", "./keys", "/etc/muster/keys", "-"] {
        assert!(check_file(Path::new(name)).is_ok());
    }
    assert!(id("0123456789abcdef").is_ok() && id("keys").is_err());
}
