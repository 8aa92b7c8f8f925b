//! Stored files that belong to another user than the agent's. These tests need root, to change
//! the owners.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, lchown, symlink};
use std::path::Path;

use muster_tests::{Agent, TestDir, stdout};
use rustix::process::Signal;

/// The owner that a share gives to all files.
const MAPPED: u32 = 65534;
const OTHER: u32 = 4000;

const REGISTRATIONS: &str = r#"{"services":[{"definition":{"name":"shop","port":0},"checks":[]}]}"#;

/// A stopped agent that has stored a tag and a registration in files whose paths start with
/// `prefix`.
fn stopped_agent(dir: &TestDir, flags: &[&str], prefix: &str) -> Agent {
    let mut agent = Agent::start_with(dir, "n1", flags);
    stdout(&mut agent.ask(&["tag", "set", "role=db"]));
    agent.running.signal(Signal::TERM);
    agent.running.wait();
    fs::write(format!("{prefix}registrations"), REGISTRATIONS).expect("the folder is writable");
    agent
}

fn give_to(owner: u32, path: impl AsRef<Path>) {
    chown(path, Some(owner), None).expect("root may change owners");
}

fn has_tag(agent: &Agent) -> bool {
    stdout(&mut agent.ask(&["tag", "list"])).contains("role")
}

#[test]
fn a_share_that_maps_owners_loses_nothing() {
    // SMB volumes are often mounted with mode 0777.
    for mode in [0o700, 0o777, 0o1777] {
        let dir = TestDir::new();
        let data = dir.join("data");
        let mut agent = stopped_agent(&dir, &["--data-dir", &data], &format!("{data}/"));
        fs::set_permissions(&data, Permissions::from_mode(mode)).expect("it is ours");
        for entry in fs::read_dir(&data).expect("it exists") {
            give_to(MAPPED, entry.expect("it is readable").path());
        }
        agent.start_again();
        assert!(has_tag(&agent), "{mode:o}");
        agent.wait_for_endpoints("shop passing");
    }
}

#[test]
fn a_private_data_directory_may_have_files_of_several_owners() {
    let dir = TestDir::new();
    let data = dir.join("data");
    let mut agent = stopped_agent(&dir, &["--data-dir", &data], &format!("{data}/"));
    give_to(OTHER, format!("{data}/tags"));
    agent.start_again();
    assert!(has_tag(&agent));
}

#[test]
fn files_that_another_user_may_have_planted_are_not_used_and_not_called_damaged() {
    for has_data_dir in [true, false] {
        let dir = TestDir::new();
        let data = dir.join("data");
        let (flags, prefix) = if has_data_dir {
            (vec!["--data-dir", &data], format!("{data}/"))
        } else {
            (Vec::new(), dir.join("n1.sock."))
        };
        let mut agent = stopped_agent(&dir, &flags, &prefix);
        let (tags, registrations) = (format!("{prefix}tags"), format!("{prefix}registrations"));
        let folder = Path::new(&tags).parent().expect("it is absolute");
        fs::set_permissions(folder, Permissions::from_mode(0o1777)).expect("it is ours");
        give_to(OTHER, &tags);
        give_to(OTHER, &registrations);
        // A link does not open, which must not prevent the start.
        let link = format!("{prefix}draining");
        symlink("nowhere", &link).expect("the folder is writable");
        lchown(&link, Some(OTHER), None).expect("root may change owners");

        agent.start_again();
        assert!(!has_tag(&agent));
        let is_report = |line: &str| line.contains("services-not-restored");
        let line = agent.running.stdout.line("the report", is_report);
        assert!(line.contains("belongs to user 4000"), "{line}");
        let kept = fs::read_to_string(format!("{registrations}.foreign"));
        assert_eq!(kept.expect("it was moved aside"), REGISTRATIONS);
    }
}

#[test]
fn a_stale_copy_of_the_keys_is_removed_if_it_has_the_owner_of_the_key_file() {
    let dir = TestDir::new();
    let keys = dir.join("keys");
    let (stale, foreign) = (dir.join(".muster-keys-a"), dir.join(".muster-keys-b"));
    let key = stdout(&mut muster_tests::muster(&["keys", "generate"]));
    for (path, owner) in [(&keys, MAPPED), (&stale, MAPPED), (&foreign, OTHER)] {
        fs::write(path, &key).expect("the folder is writable");
        fs::set_permissions(path, Permissions::from_mode(0o600)).expect("it is ours");
        give_to(owner, path);
    }
    let _agent = Agent::start_with(&dir, "n1", &["--key-file", &keys]);
    assert!(!Path::new(&stale).exists() && Path::new(&foreign).exists());
}
