use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, symlink};

use muster_swim::Key;
use tempfile::TempDir;

use super::*;
use crate::cli::commands::doctor::finding::Grade;

struct Fixture {
    folder: TempDir,
    agent: Agent,
}

impl Fixture {
    fn new() -> Fixture {
        let folder = TempDir::new().expect("a temporary directory");
        let file = folder.path().join("keys");
        fs::write(&file, &*Key::new([1; 32]).reveal()).expect("the test owns the file");
        fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("the test owns the file");
        let agent = Agent {
            user: fs::metadata(&file).expect("it exists").uid(),
            ..Agent::of(None)
        };
        Fixture { folder, agent }
    }

    fn check(&self, name: &str) -> Finding {
        let path = self.folder.path().join(name);
        check(Some(&path), &self.agent).expect("it exists")
    }
}

#[test]
fn replaceable_key_file_is_ok() {
    let fixture = Fixture::new();
    let found = fixture.check("keys");
    assert_eq!(found.grade, Grade::Ok, "{found:?}");
    assert!(found.found.ends_with("it can be replaced"), "{found:?}");
    assert_eq!(check(None, &fixture.agent), None);
    // If the process cannot be inspected, this process is used instead.
    assert_eq!(Agent::of(Some(u32::MAX)).root, Path::new("/"));
    let own = Agent::of(Some(std::process::id()));
    let path = fixture.folder.path().join("keys");
    let found = check(Some(&path), &own).expect("it exists");
    assert_eq!(found.grade, Grade::Ok, "{found:?}");
}

#[test]
fn unwritable_directory_warns_with_advice() {
    let mut fixture = Fixture::new();
    fs::set_permissions(fixture.folder.path(), Permissions::from_mode(0o755))
        .expect("the test owns the file");
    (fixture.agent.user, fixture.agent.groups) = (4711, vec![4711]);
    let found = fixture.check("keys");
    assert_eq!(found.grade, Grade::Warn);
    assert!(
        found.found.contains("user 4711, cannot write") && found.found.contains("rotate"),
        "{found:?}"
    );
    // As with a Kubernetes Secret, the directory that matters is that of the link's target.
    symlink(
        "/proc/keys-are-not-here",
        fixture.folder.path().join("link"),
    )
    .expect("the test owns the file");
    let followed = fixture.agent.followed(&fixture.folder.path().join("link"));
    assert_eq!(followed, Path::new("/proc/keys-are-not-here"));
    let group = fixture.folder.path().metadata().expect("it exists").gid();
    fixture.agent.groups = vec![group];
    fs::set_permissions(fixture.folder.path(), Permissions::from_mode(0o775))
        .expect("the test owns the file");
    assert_eq!(fixture.check("keys").grade, Grade::Ok);
}

#[test]
fn invalid_key_file_fails() {
    let fixture = Fixture::new();
    fs::create_dir(fixture.folder.path().join("folder")).expect("the test owns the file");
    let found = fixture.check("folder");
    assert_eq!(found.grade, Grade::Fail);
    assert!(found.found.contains("is a directory"), "{found:?}");
    assert_eq!(fixture.check("missing").grade, Grade::Fail);
}

#[test]
fn mount_points_and_read_only_mounts_are_detected() {
    assert!(is_mounted(Path::new("/proc")) && !is_mounted(Path::new("/proc/self/status")));
    let fixture = Fixture::new();
    assert!(!is_read_only(fixture.folder.path()));
    let read_only = fs::read_to_string("/proc/self/mounts").expect("it is reported");
    let mut read_only = read_only.lines().filter_map(|line| {
        let words: Vec<&str> = line.split(' ').collect();
        let is_ro = words[3].split(',').any(|word| word == "ro");
        is_ro.then(|| words[1].to_owned())
    });
    if let Some(path) = read_only.find(|path| statvfs(path.as_str()).is_ok()) {
        assert!(is_read_only(Path::new(&path)), "{path}");
    }
}
