use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use super::{Agent, check, ends_within, pid_of};
use crate::cli::commands::doctor::finding::{Finding, Grade};

const VOTER: Agent = Agent {
    votes: true,
    failed: false,
};

fn directory() -> TempDir {
    let folder = TempDir::new().expect("a temporary directory");
    set_mode(folder.path(), 0o700);
    folder
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns the file");
}

fn grades(findings: &[Finding]) -> Vec<(&str, Grade)> {
    let each = findings.iter();
    each.map(|finding| (finding.check, finding.grade)).collect()
}

#[test]
fn voter_without_data_directory_warns_and_failed_storage_fails() {
    assert_eq!(grades(&check(None, Some(VOTER))), [("data", Grade::Warn)]);
    let non_voter = Agent {
        votes: false,
        ..VOTER
    };
    assert_eq!(grades(&check(None, Some(non_voter))), [("data", Grade::Ok)]);
    assert_eq!(grades(&check(None, None)), [("data", Grade::Ok)]);
    let failed = Agent {
        failed: true,
        ..VOTER
    };
    let folder = directory();
    assert_eq!(
        grades(&check(Some(folder.path()), Some(failed))),
        [("data", Grade::Fail)]
    );
}

#[test]
fn directory_must_be_locked_by_the_agent_and_private() {
    let folder = directory();
    let dir = Some(folder.path());
    let first = |agent| check(dir, agent).swap_remove(0).grade;
    assert_eq!(first(None), Grade::Ok, "not in use, so an agent can start");
    assert_eq!(
        first(Some(VOTER)),
        Grade::Warn,
        "the agent does not hold it"
    );
    let lock = File::create(folder.path().join("lock")).expect("the test owns the file");
    flock(&lock, FlockOperation::LockExclusive).expect("the file is not locked yet");
    assert_eq!(first(Some(VOTER)), Grade::Ok);
    assert_eq!(
        first(None),
        Grade::Fail,
        "in use by a process that does not answer"
    );
    for mode in [0o720, 0o702, 0o777] {
        set_mode(folder.path(), mode);
        assert_eq!(first(Some(VOTER)), Grade::Fail, "{mode:o}");
    }
}

#[test]
fn disk_check_leaves_no_files_behind() {
    let folder = directory();
    let found = check(Some(folder.path()), None);
    let checks: Vec<&str> = found.iter().map(|finding| finding.check).collect();
    assert_eq!(checks, ["data", "disk", "fsync"], "{found:?}");
    assert!(
        found[2].found.contains("a write with fsync takes"),
        "{found:?}"
    );
    assert_eq!(fs::read_dir(folder.path()).expect("it exists").count(), 0);
}

#[test]
fn file_fails_and_missing_directory_is_ok_before_the_first_start() {
    let folder = directory();
    let file = folder.path().join("file");
    let absent = Some(file.as_path());
    assert_eq!(grades(&check(absent, None)), [("data", Grade::Ok)]);
    assert_eq!(grades(&check(absent, Some(VOTER))), [("data", Grade::Warn)]);
    fs::write(&file, "").expect("the test owns the file");
    assert_eq!(grades(&check(absent, None)), [("data", Grade::Fail)]);
}

#[test]
fn lock_holder_is_parsed_from_proc_locks() {
    let line = "1: FLOCK  ADVISORY  WRITE 4711 fd:01:5243 0 EOF";
    assert_eq!(pid_of(line, "5243"), Some("4711"));
    assert_eq!(pid_of(line, "43"), None);
    assert_eq!(
        pid_of("1: -> FLOCK  ADVISORY  WRITE 7 fd:01:5243 0 EOF", "5243"),
        Some("7")
    );
    assert_eq!(
        pid_of("2: POSIX  ADVISORY  WRITE 7 fd:01:5243 0 EOF", "5243"),
        None
    );
    assert_eq!(pid_of("", "5243"), None);
}

#[test]
fn hung_child_is_abandoned_after_the_timeout() {
    let timeout = Duration::from_millis(50);
    assert!(!ends_within(timeout, Command::new("sleep").arg("60")));
    let timeout = Duration::from_secs(60);
    assert!(ends_within(timeout, Command::new("sleep").arg("0.01")));
}
