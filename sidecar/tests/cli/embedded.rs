//! A member that is embedded with the builder.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use muster_sidecar::{Member, MemberBuilder, Preset};
use muster_tests::{Agent, TestDir, stdout, wait_for};

fn builder() -> MemberBuilder {
    Member::builder()
        .name("inner")
        .bind(([127, 0, 0, 1], 0))
        .preset(Preset::Local)
}

#[test]
fn a_member_joins_with_a_private_socket_and_leaves() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    let joining = builder()
        .cluster(&agent.status_field("cluster"))
        .join(agent.status_field("addr"));
    let member = joining
        .tag("a", "1,2")
        .set("tags", "b=3")
        .start()
        .expect("it starts");
    let list = member.client().live_members().expect("a list").current();
    assert_eq!(
        [&list[0].tags["a"], &list[0].tags["b"], &list[1].name],
        ["1,2", "3", "n1"]
    );
    let directory = member.socket().parent().expect("a directory").to_owned();
    assert_eq!(
        directory.metadata().expect("it exists").mode() & 0o777,
        0o700
    );
    member.leave().expect("it leaves");
    assert!(!directory.exists());
    wait_for("the departure", String::new, || {
        (agent.status()["members"]["left"] == 1).then_some(())
    });
}

#[test]
fn a_socket_is_in_use_until_its_member_is_dropped() {
    let dir = TestDir::new();
    let start = || builder().socket(dir.path().join("s")).start();
    let first = start().expect("it starts");
    let error = start().expect_err("the socket is taken").to_string();
    assert!(error.contains("is in use"), "{error}");
    drop(first);
    drop(start().expect("the socket is free"));
}

#[test]
fn all_invalid_settings_are_reported() {
    let started = builder().set("seeds", "a").set("lease", "long").start();
    let error = started.expect_err("they are invalid").to_string();
    assert!(error.contains(r#"did you mean "join""#), "{error}");
    assert!(error.contains(r#"lease is "long""#), "{error}");
}

#[test]
fn embedding_needs_neither_the_command_line_nor_the_simulator() {
    for package in ["muster-cluster", "muster-ffi"] {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["tree", "--frozen", "--no-default-features", "-p", package]);
        let tree = stdout(cargo.args(["--edges=normal", "--prefix=none", "--format={p} {f}"]));
        let words: Vec<&str> = tree.split([' ', ',', '\n']).collect();
        assert!(words.contains(&"muster-swim"), "{tree}");
        for unwanted in ["clap", "crossterm", "indicatif", "plotters", "sim"] {
            assert!(!words.contains(&unwanted), "{package} needs {unwanted}");
        }
    }
}
