//! Runs the fuzz targets on corrupted messages and random steps. The assertions are in
//! `muster_swim::fuzz`.

use std::path::Path;

use muster_swim::fuzz;
use proptest::prelude::*;

/// The file name and the bytes of each message in `tests/compat/wire`.
fn golden() -> Vec<(String, Vec<u8>)> {
    let folder = Path::new("../tests/compat/wire");
    let files = folder.read_dir().expect("the golden directory exists");
    let read = files.map(|file| {
        let file = file.expect("a readable directory");
        let text = std::fs::read_to_string(file.path()).expect("a text file");
        let rows = text.lines().filter(|line| !line.starts_with('#'));
        let bytes = rows.flat_map(str::split_whitespace);
        let bytes = bytes.map(|byte| u8::from_str_radix(byte, 16).expect("two hex digits"));
        let name = file.file_name().into_string().expect("a UTF-8 file name");
        (name, bytes.collect())
    });
    read.collect()
}

#[test]
fn no_corrupted_byte_causes_a_panic_or_exceeds_a_limit() {
    let golden = golden();
    assert!(golden.len() > 40, "{} messages", golden.len());
    for (file, mut bytes) in golden {
        let decode = if file.starts_with("frame") {
            fuzz::decode_stream
        } else {
            fuzz::decode_datagram
        };
        for place in 0..bytes.len() {
            let kept = bytes[place];
            for change in 1..=255u8 {
                bytes[place] = kept ^ change;
                decode(&bytes);
            }
            bytes[place] = kept;
        }
    }
}

proptest! {
    #[test]
    fn random_steps_break_no_invariant(
        steps in prop::collection::vec(any::<u8>(), 1..2000),
    ) {
        fuzz::node(&steps);
    }
}
