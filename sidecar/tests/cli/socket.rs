//! The agent's socket and its directory appear with their final permissions.

use std::mem::MaybeUninit;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;

use muster_sidecar::access::Access;
use muster_sidecar::settings::{PATH_BYTES, prepare_directory};
use muster_tests::{Agent, TestDir, stdout, wait_for};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

#[test]
fn the_permissions_never_change_at_the_path() {
    let dir = TestDir::new();
    let changes = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).expect("inotify");
    inotify::add_watch(&changes, dir.path(), WatchFlags::ATTRIB).expect("a watch");
    let agent = Agent::start_with(&dir, "n1", &["--socket-mode=0666"]);
    assert_eq!(
        agent.socket.metadata().expect("it exists").mode() & 0o777,
        0o666
    );
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut changes = inotify::Reader::new(changes, &mut buffer);
    while let Ok(change) = changes.next() {
        assert_ne!(change.file_name(), Some(c"n1.sock"));
    }
}

#[test]
fn the_longest_path_works_after_a_crash_during_the_start() {
    let dir = TestDir::new();
    let stem = "s".repeat(PATH_BYTES - dir.path().as_os_str().len() - 2);
    let [path, staged] = ['s', '~'].map(|last| dir.path().join(format!("{stem}{last}")));
    drop(UnixListener::bind(&staged).expect("it fits"));
    // A child that another test is spawning may hold the listener for a moment.
    wait_for("a stale socket", String::new, || {
        UnixStream::connect(&staged).err()
    });
    let _listener = muster_sidecar::api::bind(&path, &Access::default()).expect("it fits");
    UnixStream::connect(&path).expect("it listens");
    assert!(!staged.exists());
}

#[test]
fn the_directory_ignores_the_umask() {
    // All threads share the umask, so the test runs itself in another process.
    if let Some(socket) = std::env::var_os("SOCKET_TO_PREPARE") {
        return prepare_directory(socket.as_ref()).expect("it is created");
    }
    let dir = TestDir::new();
    let mut command = Command::new("sh");
    command.args(["-c", r#"umask 077; exec "$0" directory_ignores_the_umask"#]);
    command.arg(std::env::current_exe().expect("this program"));
    stdout(command.env("SOCKET_TO_PREPARE", dir.path().join("run/s")));
    let created = dir.path().join("run").metadata().expect("it exists");
    assert_eq!(created.mode() & 0o777, 0o755);
}
