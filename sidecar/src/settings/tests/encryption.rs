//! Tests of the encryption settings: an agent needs a key, or a loopback address.

use super::load;

#[test]
fn binding_beyond_loopback_needs_a_key_or_plaintext() {
    let outcome = |flags: &[&str]| match load(flags, &[]) {
        Ok(_) => "fine".to_owned(),
        Err(error) => error.to_string(),
    };
    for fine in [
        &["--bind", "127.0.0.1:7"][..],
        &["--bind", "[::1]:7"],
        &["--bind", "10.0.0.1:7", "--key-file", "/k"],
        &["--bind", "10.0.0.1:7", "--plaintext", "send"],
        &[
            "--bind",
            "10.0.0.1:7",
            "--key-file",
            "/k",
            "--plaintext",
            "accept",
        ],
    ] {
        assert_eq!(outcome(fine), "fine", "{fine:?}");
    }
    for refused in ["10.0.0.1:7", "0.0.0.0:7", "[::]:7"] {
        let text = outcome(&["--bind", refused]);
        let hints = ["there is no key", "--key-file", "--plaintext send"];
        assert!(hints.iter().all(|hint| text.contains(hint)), "{text}");
    }
    assert!(outcome(&["--plaintext", "accept"]).contains("which needs a key"));
    assert!(outcome(&["--plaintext", "yes"]).contains("send, accept or refuse"));
}

#[test]
fn key_in_place_of_a_path_is_rejected_and_not_echoed() {
    let base64 = "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=";
    let unpadded = &base64[..43];
    let hex = "abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789";
    for secret in [base64, unpadded, hex] {
        let by_flag = load(&["--key-file", secret], &[]);
        let by_variable = load(&[], &[("MUSTER_KEY_FILE", secret)]);
        for (given, place) in [
            (by_flag, "--key-file: "),
            (by_variable, "MUSTER_KEY_FILE: "),
        ] {
            let text = given.expect_err("a key is not a path").to_string();
            assert!(text.contains(place) && text.contains("mode 0600"), "{text}");
            assert!(!text.contains(&secret[..20]), "{text}");
        }
    }
    let path = "/var/lib/muster/secrets/Cluster7/current/kf";
    assert_eq!(path.len(), 43);
    for fine in [path, "keys", "./keys", &hex[..63], &hex[..43]] {
        assert!(load(&["--key-file", fine], &[]).is_ok(), "{fine}");
    }
}

#[test]
fn variable_that_may_contain_a_key_is_refused() {
    assert!(load(&[], &[("MUSTER_KEY", "")]).is_ok());
    for name in ["KEY", "KEYS", "SECRET", "ENCRYPT", "ENCRYPT_KEY"] {
        let name = format!("MUSTER_{name}");
        let error = load(&[], &[(&name, "hush")]).unwrap_err().to_string();
        assert!(error.contains(&format!("{name}: ")), "{error}");
        assert!(
            error.contains("key_file") && !error.contains("hush"),
            "{error}"
        );
    }
}

#[test]
fn key_grace_defaults_to_a_day_and_is_limited() {
    let grace = |flags: &[&str]| load(flags, &[]).map(|settings| settings.key_grace.as_secs());
    assert_eq!(grace(&[]), Ok(24 * 3600));
    assert_eq!(grace(&["--key-grace", "0s"]), Ok(0));
    assert_eq!(grace(&["--key-grace", "30d"]), Ok(30 * 24 * 3600));
    for refused in ["31d", "soon", "5"] {
        let error = grace(&["--key-grace", refused]).expect_err("not allowed");
        assert!(error.to_string().contains("0s to 30d"), "{error}");
    }
}
