//! Runs every committed input of the fuzz targets (`tests/fuzz`) once, without a fuzzer, as a
//! regression test.

use std::fs;
use std::path::PathBuf;

fn folder() -> PathBuf {
    PathBuf::from("../tests/fuzz")
}

/// Prints the name of the current input if the test panics.
struct NameOnPanic<'a>(&'a str);

impl Drop for NameOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the input is {}", self.0);
        }
    }
}

fn replay(target: &str, run: fn(&[u8])) {
    let corpus = folder().join("corpus").join(target);
    let text = fs::read_to_string(&corpus).expect("each target has a corpus");
    assert!(!text.is_empty(), "{} is empty", corpus.display());
    for line in text.lines() {
        let (name, value) = line.split_once(' ').expect("each line is `NAME HEX`");
        let _guard = NameOnPanic(name);
        run(&bytes(value));
    }
}

fn bytes(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks(2);
    let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    let bytes: Option<Vec<u8>> = digits.map(byte).collect();
    bytes.expect("`tests/fuzz/pack` writes two digits for each byte")
}

/// Defines a test for each target, and the list of all targets.
macro_rules! targets {
    ($($target:ident: $run:path,)*) => {
        const TARGETS: &[&str] = &[$(stringify!($target)),*];
        $(
            #[test]
            fn $target() {
                replay(stringify!($target), $run);
            }
        )*
    };
}

targets! {
    datagram: muster_swim::fuzz::datagram,
    stream: muster_swim::fuzz::stream,
    handshake: muster_swim::fuzz::handshake,
    node: muster_swim::fuzz::node,
    http: muster_sidecar::fuzz::http,
    scenario: muster_sidecar::fuzz::scenario,
    settings: muster_sidecar::fuzz::settings,
    key_file: muster_sidecar::fuzz::key_file,
    discovery: muster_sidecar::fuzz::discovery,
    filter: muster_sidecar::fuzz::filter,
    consul_file: muster_sidecar::fuzz::consul_file,
}

#[test]
fn no_target_is_left_out() {
    let manifest =
        fs::read_to_string(folder().join(".crate/Cargo.toml")).expect("there is a manifest");
    let bins = manifest.split("[[bin]]").skip(1);
    let names: Vec<&str> = bins.filter_map(|bin| bin.split('"').nth(1)).collect();
    assert_eq!(names, TARGETS);
}
