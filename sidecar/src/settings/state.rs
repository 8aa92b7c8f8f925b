//! The setting `data_dir`, and the default locations of that directory.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use muster_swim::Name;

/// The value of the setting `data_dir`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DataDir {
    Default,
    /// The operator wants the member to keep nothing over a restart.
    None,
    At(PathBuf),
}

impl DataDir {
    const NONE: &str = "none";

    pub(super) fn parse(text: &str) -> Option<DataDir> {
        match text {
            DataDir::NONE => Some(DataDir::None),
            path => super::values::directory(path).map(DataDir::At),
        }
    }

    /// The value as it is written, unless it is the default.
    pub(super) fn text(&self) -> Option<String> {
        match self {
            DataDir::Default => None,
            DataDir::None => Some(DataDir::NONE.to_owned()),
            DataDir::At(path) => Some(path.display().to_string()),
        }
    }
}

/// The default data directory, and the fallback for when another member on this machine uses the
/// first. Returns `None` if there is no state directory.
pub(crate) fn usual_data_directories(member: &Name) -> Option<[PathBuf; 2]> {
    let given = |variable: &str| env::var_os(variable);
    let is_root = rustix::process::geteuid().is_root();
    let folder = folder(given, is_root)?;
    Some(places(&folder, member))
}

/// The state directory: systemd's, or `/var/lib/muster` for root, or else the user's (XDG Base
/// Directory Specification).
fn folder(given: impl Fn(&str) -> Option<OsString>, is_root: bool) -> Option<PathBuf> {
    let absolute = |path: PathBuf| path.is_absolute().then_some(path);
    let folder = |variable| given(variable).map(PathBuf::from).and_then(absolute);
    // systemd may list several, separated by colons.
    let of_service = given("STATE_DIRECTORY").and_then(|all| env::split_paths(&all).next());
    if let Some(of_service) = of_service.and_then(absolute) {
        return Some(of_service);
    }
    if is_root {
        return Some(PathBuf::from("/var/lib/muster"));
    }
    let of_user = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")));
    Some(of_user?.join("muster"))
}

impl super::Settings {
    /// The stored name, if this member is named after its host and the two differ only in that one
    /// has a domain.
    pub(crate) fn earlier_host_name(&self, stored: &str) -> Option<Name> {
        let (system, name) = (rustix::system::uname(), self.name.as_str());
        let is_host = system.nodename().to_bytes() == name.as_bytes();
        Name::new(stored)
            .ok()
            .filter(|_| is_host && differ_by_domain(name, stored))
    }
}

fn differ_by_domain(one: &str, other: &str) -> bool {
    let extends = |long: &str, short| long.split_once('.').is_some_and(|(host, _)| host == short);
    extends(one, other) || extends(other, one)
}

fn places(folder: &Path, member: &Name) -> [PathBuf; 2] {
    let own = format!("data-{}", member.as_str().replace('/', "_"));
    [folder.join("data"), folder.join(own)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_may_only_gain_or_lose_its_domain() {
        assert!(differ_by_domain("db3", "db3.example.org") && differ_by_domain("db3.lan", "db3"));
        assert!(!differ_by_domain("db3.east", "db3.west") && !differ_by_domain("db3", "db30.lan"));
    }

    #[test]
    fn state_directory_follows_systemd_root_and_xdg() {
        for (variables, is_root, expected) in [
            (&[][..], true, Some("/var/lib/muster")),
            (&[], false, None),
            (&[("HOME", "/home/me")], true, Some("/var/lib/muster")),
            (
                &[("HOME", "/home/me")],
                false,
                Some("/home/me/.local/state/muster"),
            ),
            (
                &[("HOME", "/home/me"), ("XDG_STATE_HOME", "/s")],
                false,
                Some("/s/muster"),
            ),
            (
                &[("HOME", "/home/me"), ("XDG_STATE_HOME", "relative")],
                false,
                Some("/home/me/.local/state/muster"),
            ),
            (&[("STATE_DIRECTORY", "/a:/b")], true, Some("/a")),
            (&[("STATE_DIRECTORY", "")], true, Some("/var/lib/muster")),
        ] {
            let given = |name: &str| {
                let mut known = variables.iter();
                let found = known.find(|(variable, _)| *variable == name);
                found.map(|(_, value)| OsString::from(value))
            };
            let found = folder(given, is_root);
            assert_eq!(found.as_deref(), expected.map(Path::new), "{variables:?}");
        }
    }

    #[test]
    fn member_name_becomes_a_single_path_component() {
        let name = Name::new("a/../b").expect("a name");
        let [usual, own] = places(Path::new("/s"), &name);
        assert_eq!(usual, Path::new("/s/data"));
        assert_eq!(own, Path::new("/s/data-a_.._b"));
    }
}
