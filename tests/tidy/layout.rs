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
    let problems: Vec<String> = files::root_names()
        .into_iter()
        .filter(|name| !allowed(name))
        .collect();
    files::none("these do not belong in the root", &problems);
}

#[test]
fn the_root_has_the_standard_files() {
    let names = files::root_names();
    let wanted = [
        "README.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "LICENSE-APACHE",
        "LICENSE-MIT",
    ];
    let missing = |name: &&str| !names.iter().any(|present| present == name);
    let problems: Vec<String> = wanted
        .into_iter()
        .filter(missing)
        .map(str::to_owned)
        .collect();
    files::none("missing from the root", &problems);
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
    let mut problems = Vec::new();
    for file in files::all() {
        let named = hosts.iter().find(|host| file.text.contains(host.as_str()));
        problems.extend(named.map(|host| format!("{}: {host}", file.path)));
    }
    files::none("hosts of registries", &problems);
}

/// The core must be deterministic, so it cannot depend on I/O, clocks or OS randomness.
#[test]
fn the_core_has_no_io_dependencies() {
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
    let problems: Vec<String> = section
        .lines()
        .filter(|line| {
            banned
                .iter()
                .any(|name| line.split([' ', '.', '=']).next() == Some(name))
        })
        .map(str::to_owned)
        .collect();
    files::none("dependencies that the core must not have", &problems);
}

/// The top-level modules of a crate, from the lowest layer up.
type Layers = &'static [&'static [&'static str]];

const CORE: Layers = &[
    &["base"],
    &["members"],
    &["agreed_state"],
    &["wire"],
    &["agreement"],
    &["runtime"],
    &["protocol"],
    &["features"],
    &["node"],
    &["sim", "fuzz"],
];

const SIDECAR: Layers = &[
    &[
        "access",
        "atomic_file",
        "clock",
        "connection",
        "descendants",
        "service",
        "shapes",
    ],
    &["catalog", "history", "listener_thread", "probe"],
    &["settings"],
    &["log"],
    &["agent"],
    &["api", "dns"],
    &["daemon"],
    &["cli"],
    &["internal"],
];

const CLIENT: Layers = &[
    &["http", "shapes"],
    &["error"],
    &["transport"],
    &["operations"],
    &["lines"],
    &["client"],
    &["calls", "events", "locks", "renewing"],
    &["attached", "live", "shards", "started"],
    &["serving"],
    &["asynchronous", "runner"],
    &["methods"],
];

#[test]
fn imports_go_one_way_in_the_core() {
    check_layers("swim/src/", CORE);
}

#[test]
fn imports_go_one_way_in_the_sidecar() {
    check_layers("sidecar/src/", SIDECAR);
}

#[test]
fn imports_go_one_way_in_the_rust_client() {
    check_layers("bindings/rust/src/", CLIENT);
}

/// Fails if a module in `folder` imports a higher layer. Comments and test files are exempt.
fn check_layers(folder: &str, layers: Layers) {
    let height = |module: &str| layers.iter().position(|row| row.contains(&module));
    let is_in_name = |letter: &char| letter.is_ascii_lowercase() || *letter == '_';
    let mut problems = Vec::new();
    let mut seen = 0;
    for file in files::all().iter().filter(|file| file.is(".rs")) {
        let Some(path) = file.path.strip_prefix(folder) else {
            continue;
        };
        let module = path.split(['/', '.']).next().unwrap_or_default();
        let Some(own) = height(module).filter(|_| !path.contains("test")) else {
            continue;
        };
        let code = file.text.lines().filter_map(|line| line.split("//").next());
        for used in code.flat_map(|line| line.split("crate::").skip(1)) {
            let name: String = used.chars().take_while(is_in_name).collect();
            seen += 1;
            if height(&name).is_some_and(|other| other > own) {
                problems.push(format!("{}: crate::{name}", file.path));
            }
        }
    }
    files::none("imports from a higher layer", &problems);
    assert!(seen > 100, "only {seen} imports were found");
}
