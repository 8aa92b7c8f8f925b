//! Checks that the version, the changelog and the packages agree.

use std::process::Command;

use muster_tests::muster_binary;

use crate::files;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn read(path: &str) -> String {
    std::fs::read_to_string(files::root().join(path)).unwrap_or_else(|why| panic!("{path}: {why}"))
}

/// The version and the commit, or `unreleased`, of each section of the changelog.
fn releases() -> Vec<(String, String)> {
    let release = |line: &str| {
        let (version, commit) = line.strip_prefix("## ")?.split_once(' ')?;
        let commit = commit.trim_matches(['(', ')', '`']);
        Some((version.to_owned(), commit.to_owned()))
    };
    read("CHANGELOG.md").lines().filter_map(release).collect()
}

#[test]
fn the_changelog_starts_with_this_version() {
    let releases = releases();
    assert_eq!(releases[0].0, VERSION);
    let number = |(version, _): &(String, String)| -> Vec<u32> {
        let parts = version.split('.').map(str::parse);
        parts.collect::<Result<_, _>>().expect("a version")
    };
    let numbers: Vec<Vec<u32>> = releases.iter().map(number).collect();
    assert!(numbers.is_sorted_by(|a, b| a > b), "{numbers:?}");
}

#[test]
fn the_messages_of_the_previous_release_are_recorded() {
    let recorded = files::all().into_iter().filter_map(|file| {
        let path = file.path.strip_prefix("tests/compat/releases/")?;
        Some(path.strip_suffix("/wire.txt")?.to_owned())
    });
    assert_eq!(Vec::from_iter(recorded), [releases().swap_remove(1).1]);
}

#[test]
fn the_binary_reports_this_version() {
    let output = Command::new(muster_binary()).arg("--version").output();
    let output = output.expect("the binary runs").stdout;
    let output = String::from_utf8_lossy(&output);
    assert_eq!(output.trim(), format!("muster {VERSION}"));
}

/// The Debian package, the wheel and libmuster take their version from these crates.
#[test]
fn all_packages_have_this_version() {
    let lock = read("Cargo.lock");
    let crates: Vec<&str> = lock.split("name = \"muster-").skip(1).collect();
    assert!(crates.len() > 5, "Cargo.lock was read wrongly");
    let wanted = format!("version = \"{VERSION}\"");
    for entry in crates {
        assert_eq!(entry.lines().nth(1), Some(wanted.as_str()), "{entry}");
    }
    let manifest = read("Cargo.toml");
    for line in manifest.lines().filter(|line| line.contains("path = ")) {
        assert!(line.contains(&wanted), "Cargo.toml: {line}");
    }
    let wheel = read("bindings/python/pyproject.toml");
    assert!(wheel.contains("\ndynamic = [\"version\"]"));
    let package = read("bindings/node/package.json");
    assert!(package.contains(&format!("\"version\": \"{VERSION}\"")));
    let chart = read("sidecar/deploy/helm/muster/Chart.yaml");
    for field in ["version", "appVersion"] {
        let wanted = format!("\n{field}: {VERSION}\n");
        assert!(chart.contains(&wanted), "Chart.yaml has no {wanted:?}");
    }
}
