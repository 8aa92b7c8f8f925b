//! Checks the repository's layout and dependencies.

use crate::files;

/// The entries allowed in the root, apart from dotfiles.
const ROOT: [&str; 16] = [
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "SECURITY.md",
    "bindings",
    "clippy.toml",
    "deny.toml",
    "docs",
    "ffi",
    "sidecar",
    "swim",
    "tests",
];

/// Generated entries, which are not committed.
const BUILT: [&str; 1] = ["target"];

#[test]
fn the_root_holds_only_what_belongs_there() {
    let allowed = |name: &str| {
        let lints = name == "rustfmt.toml";
        lints || name.starts_with('.') || ROOT.contains(&name) || BUILT.contains(&name)
    };
    let complaints: Vec<String> = files::root_names()
        .into_iter()
        .filter(|name| !allowed(name))
        .collect();
    files::none("these do not belong in the root", &complaints);
}

#[test]
fn the_root_tells_what_a_reader_looks_for() {
    let names = files::root_names();
    let wanted = [
        "README.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "LICENSE-APACHE",
        "LICENSE-MIT",
    ];
    let missing = |name: &&str| !names.iter().any(|present| present == name);
    let complaints: Vec<String> = wanted
        .into_iter()
        .filter(missing)
        .map(str::to_owned)
        .collect();
    files::none("missing from the root", &complaints);
}

/// The registry host depends on each machine's configuration, so files name only packages.
#[test]
fn no_file_names_the_host_of_a_registry() {
    let hosts = [
        ["index.crates", "io"],
        ["static.crates", "io"],
        ["pypi", "org"],
        ["pythonhosted", "org"],
        ["registry.npmjs", "org"],
        ["deb.debian", "org"],
        ["proxy.golang", "org"],
    ]
    .map(|parts| parts.join("."));
    let mut complaints = Vec::new();
    for file in files::all() {
        let named = hosts.iter().find(|host| file.text.contains(host.as_str()));
        complaints.extend(named.map(|host| format!("{}: {host}", file.path)));
    }
    files::none("hosts of registries", &complaints);
}

/// The core must be deterministic, so it cannot depend on I/O, clocks or OS randomness.
#[test]
fn the_core_depends_on_nothing_that_touches_the_world() {
    let files = files::all();
    let manifest = files.iter().find(|file| file.path == "swim/Cargo.toml");
    let manifest = &manifest.expect("the core has a manifest").text;
    let start = manifest
        .find("\n[dependencies]")
        .expect("the core has dependencies");
    let section = manifest[start + 1..]
        .split("\n[")
        .next()
        .unwrap_or_default();
    let banned = [
        "smol",
        "socket2",
        "rustix",
        "libc",
        "tokio",
        "mio",
        "getrandom",
        "chrono",
    ];
    let complaints: Vec<String> = section
        .lines()
        .filter(|line| {
            banned
                .iter()
                .any(|name| line.split([' ', '.', '=']).next() == Some(name))
        })
        .map(str::to_owned)
        .collect();
    files::none("dependencies that the core must not have", &complaints);
}

/// The sidecar's top-level modules, from the lowest layer up. None may import a higher layer.
const ROOMS: [&[&str]; 7] = [
    &["access", "clock", "shapes"],
    &["settings"],
    &["log"],
    &["agent"],
    &["api"],
    &["daemon"],
    &["cli"],
];

#[test]
fn imports_go_one_way_in_the_sidecar() {
    let height = |room: &str| ROOMS.iter().position(|row| row.contains(&room));
    let mut complaints = Vec::new();
    let mut seen = 0;
    for file in files::all().iter().filter(|file| file.is(".rs")) {
        let Some(path) = file.path.strip_prefix("sidecar/src/") else {
            continue;
        };
        let room = path.split(['/', '.']).next().unwrap_or_default();
        let Some(own) = height(room).filter(|_| !path.contains("test")) else {
            continue;
        };
        for used in file.text.split("crate::").skip(1) {
            let name: String = used.chars().take_while(char::is_ascii_lowercase).collect();
            seen += 1;
            if height(&name).is_some_and(|other| other > own) {
                complaints.push(format!("{}: crate::{name}", file.path));
            }
        }
    }
    files::none("imports from a higher layer", &complaints);
    assert!(seen > 100, "only {seen} imports were found");
}
