use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::Path;

use tempfile::TempDir;

use super::{Server, config, socket};
use crate::cli::commands::doctor::finding::Grade;

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns the file");
}

#[test]
fn a_socket_is_judged_by_its_folder_and_its_mode() {
    let folder = TempDir::new().expect("a temporary directory");
    let path = folder.path().join("s.sock");
    assert_eq!(
        socket(&path, Server::Gone).grade,
        Grade::Ok,
        "an agent would create it"
    );
    let _listener = UnixListener::bind(&path).expect("a socket");
    for (of_folder, of_socket, grade) in [
        (0o700, 0o660, Grade::Ok),
        (0o755, 0o660, Grade::Ok),
        (0o1777, 0o660, Grade::Ok),
        (0o777, 0o660, Grade::Fail),
        (0o755, 0o666, Grade::Warn),
        (0o755, 0o662, Grade::Warn),
    ] {
        set_mode(folder.path(), of_folder);
        set_mode(&path, of_socket);
        let found = socket(&path, Server::Open);
        assert_eq!(found.grade, grade, "{of_folder:o} {of_socket:o}: {found:?}");
        assert_eq!(found.advice.is_some(), grade != Grade::Ok);
    }
    set_mode(folder.path(), 0o777);
    let advice = socket(&path, Server::Open)
        .advice
        .expect("advice for a world-writable directory");
    assert_eq!(advice, format!("chmod o-w {}", folder.path().display()));
}

#[test]
fn non_socket_fails_and_missing_directory_warns() {
    let folder = TempDir::new().expect("a temporary directory");
    let path = folder.path().join("s.sock");
    fs::write(&path, "").expect("the test owns the file");
    assert_eq!(socket(&path, Server::Gone).grade, Grade::Fail);
    assert_eq!(
        socket(&folder.path().join("none/s.sock"), Server::Gone).grade,
        Grade::Warn
    );
}

#[test]
fn settings_file_must_be_readable_valid_and_protected() {
    let folder = TempDir::new().expect("a temporary directory");
    let path = folder.path().join("muster.toml");
    assert_eq!(config(None).grade, Grade::Ok);
    assert_eq!(
        config(Some(&path)).grade,
        Grade::Fail,
        "the file is missing"
    );
    fs::write(&path, "name = \"n1\"\n").expect("the test owns the file");
    set_mode(&path, 0o644);
    assert_eq!(config(Some(&path)).grade, Grade::Ok);
    set_mode(&path, 0o666);
    assert_eq!(config(Some(&path)).grade, Grade::Warn);
    fs::write(&path, "nmae = \"n1\"\nperiod = \"1ns\"\n").expect("the test owns the file");
    let found = config(Some(&path));
    assert_eq!(found.grade, Grade::Fail);
    assert!(
        found.found.contains("did you mean \"name\"?; "),
        "{found:?}"
    );
    assert!(found.found.contains("period is"), "{found:?}");
}
