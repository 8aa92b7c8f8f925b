use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use super::file::replace;
use super::*;

fn ring() -> Keyring {
    let key = |number| Key::new([number; 32]);
    let later = Time::from_nanos(3_600_000_000_000);
    let keys = vec![(key(1), None), (key(2), Some(later)), (key(3), None)];
    let ring = Keyring::new(7, keys).expect("a ring");
    ring.with_new(&[key(3).id()])
}

#[test]
fn a_keyring_survives_a_round_trip() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, clock) = (folder.path().join("keys"), Clock::start());
    replace(&path, &render(&ring(), &clock)).expect("it is written");
    let mode = fs::metadata(&path).expect("it is there").mode() & 0o777;
    assert_eq!(mode, 0o600);
    let read = read(&path, &clock).expect("it is read");
    assert_eq!((read.generation(), read.primary()), (7, ring().primary()));
    let new: Vec<_> = read.infos().map(|info| info.is_new).collect();
    assert_eq!(new, [false, false, true]);
    let until: Vec<_> = read.infos().map(|info| info.until).collect();
    let seconds = until[1].expect("it ends").as_nanos() / 1_000_000_000;
    assert!(
        until[0].is_none() && (3590..=3600).contains(&seconds),
        "{until:?}"
    );
    let left: Vec<_> = fs::read_dir(folder.path()).expect("a folder").collect();
    assert_eq!(left.len(), 1, "no part of a file stays behind");
}

#[test]
fn a_byte_order_mark_and_crlf_are_accepted() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, clock) = (folder.path().join("keys"), Clock::start());
    let key = Key::new([1; 32]);
    let text = format!("\u{feff}{}\r\n", *key.reveal());
    replace(&path, &text).expect("it is written");
    let read = read(&path, &clock).expect("a byte order mark and line ends say nothing");
    assert_eq!(read.primary(), key.id());
}

#[test]
fn an_invalid_key_file_is_rejected_without_quoting_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, clock) = (folder.path().join("keys"), Clock::start());
    let message = |text: &str, mode| {
        fs::write(&path, text).expect("it is written");
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("it is ours");
        let error = read(&path, &clock).expect_err("it is refused");
        error
            .to_string()
            .replace(&path.display().to_string(), "FILE")
    };
    let good = Key::new([1; 32]).reveal().to_string();
    assert!(message(&good, 0o644).starts_with("the key file FILE is world-readable"));
    assert!(message("", 0o600).starts_with("FILE:0: a keyring must have at least one key"));
    let wrong = message("# ours\nsecret-but-wrong\n", 0o600);
    assert!(
        wrong.starts_with("FILE:2: a key must be 32 bytes in base64"),
        "{wrong}"
    );
    assert!(!wrong.contains("secret-but"));
    for more in [
        "until=x",
        "old",
        "new until=1",
        "until=99999999999999999999",
        "until=1 new",
    ] {
        let message = message(&format!("{good} {more}"), 0o600);
        assert!(
            message.contains("FILE:1: a key may be followed"),
            "{more}: {message}"
        );
    }
    for number in ["x", "-1", "99999999999999999999", "", "7 8"] {
        let message = message(&format!("# generation {number}\n{good}"), 0o600);
        let expected = "FILE:1: `# generation` must appear only once, followed by a whole number";
        assert!(message.starts_with(expected), "{number}: {message}");
    }
    // Variations of the line are recognized, and it may appear only once.
    for line in ["#generation x", "# Generation: y", "# GENERATION = -1"] {
        let message = message(&format!("{line}\n{good}"), 0o600);
        assert!(
            message.starts_with("FILE:1: `# generation` must"),
            "{line}: {message}"
        );
    }
    let twice = message(&format!("# generation 1\n# generation: 2\n{good}"), 0o600);
    assert!(twice.starts_with("FILE:2: `# generation` must"), "{twice}");
    assert!(message(&format!("{good}\n{good}"), 0o600).contains("is already in the keyring"));
    fs::remove_file(&path).expect("it was there");
    let missing = read(&path, &clock).expect_err("nothing is there");
    assert!(
        missing.to_string().contains("muster keys generate"),
        "{missing}"
    );
}

#[test]
fn a_private_key_stays_private_when_the_file_is_rewritten() {
    let (clock, path) = (Clock::start(), Path::new("keys"));
    let [old, new] = [1, 2].map(|byte| Key::new([byte; 32]));
    let text = format!("{}\tPrivate\r\n{}\r\n", *new.reveal(), *old.reveal());
    let ring = parse(path, &text, &clock).unwrap().ring;
    assert_eq!(ring.private(), [new.id()]);
    assert_eq!(
        parse(path, &render(&ring, &clock), &clock).unwrap().ring,
        ring
    );
}
