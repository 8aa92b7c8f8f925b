//! The agent's socket appears with its final permissions.

use std::mem::MaybeUninit;
use std::os::unix::fs::MetadataExt;

use muster_tests::{Agent, TestDir};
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
