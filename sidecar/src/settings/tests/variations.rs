//! Tests of common variations and mistakes in env files and TOML.

use muster_swim::limits;

use super::{Settings, SettingsError, TABLE, file_of, load, load_file, unread};

/// The warnings for these variables, which must be valid.
fn doubts(variables: &[(&str, &str)]) -> String {
    let settings = load(&[], variables).expect("valid settings");
    settings.doubts().join("\n")
}

#[test]
fn stray_characters_from_an_env_file_are_refused() {
    for (variable, value, words) in [
        ("MUSTER_NAME", "\"web-1\"", "quotes"),
        ("MUSTER_NAME", "'web-1'", "quotes"),
        ("MUSTER_DATA_DIR", "/data\r", "a carriage return"),
        ("MUSTER_KEY_FILE", " /keys", "leading or trailing space"),
        ("MUSTER_TAGS", "role = worker", "leading or trailing space"),
        ("MUSTER_TAGS", "role= worker", "leading or trailing space"),
        ("MUSTER_TAGS", "\"role=worker,zone=a\"", "quotes"),
        ("MUSTER_TAGS", "role=\"worker\"", "quotes"),
    ] {
        let error = load(&[], &[(variable, value)]).expect_err(value);
        let error = error.0[0].to_string();
        assert!(
            error.starts_with(variable) && error.contains(&format!(" with {words}; remove")),
            "{variable}={value:?}: {error}"
        );
    }
    let clean = [
        ("MUSTER_NAME", "web 1"),
        ("MUSTER_DATA_DIR", "/data/it's"),
        ("MUSTER_TAGS", "role=worker, zone=a,empty=\r"),
    ];
    assert_eq!(doubts(&clean), "");
    assert!(load(&["--name", "\"web-1\""], &[]).is_err());
    let marked = load(&["--name", "literal:\"web-1\""], &[]).expect("a name may have quotes");
    assert_eq!(marked.name.as_str(), "\"web-1\"");
}

#[test]
fn error_names_the_stray_characters() {
    for (variable, value, words) in [
        (
            "MUSTER_NAME",
            "web-1\r",
            "\"web-1\\r\" with a carriage return",
        ),
        ("MUSTER_EXPECT", "\"3\"", "with quotes, but must be 1 to"),
    ] {
        let error = load(&[], &[(variable, value)]).expect_err("an invalid value");
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[test]
fn quoted_numbers_and_booleans_are_accepted() {
    let text = "expect = \"3\"\nvoters = \"5\"\nevent_buffer = \"100\"\nnon_voting = \"true\"\n";
    let settings = load_file(text).expect("valid settings");
    assert_eq!((settings.swim.expect, settings.swim.voters), (3, 5));
    assert_eq!((settings.event_buffer, settings.non_voting), (100, true));
}

#[test]
fn ids_of_users_and_groups_need_no_quotes() {
    let settings = load_file("allow_users = [1000, \"7\"]\napp_groups = 65532\n");
    let settings = settings.expect("valid settings");
    assert_eq!(settings.access.allow_users, ["1000", "7"]);
    assert_eq!(settings.app_groups, ["65532"]);
    assert!(load_file("join = [7946]\n").is_err());
}

#[test]
fn only_the_first_seeds_are_tried() {
    let seed = |port| format!("localhost:{port}");
    let seeds = |count| (1..=count).map(seed).collect::<Vec<_>>();
    let most = limits::SEEDS;
    let fits = seeds(most).join(",");
    assert_eq!(doubts(&[("MUSTER_JOIN", &fits)]), "");
    let more = seeds(most + 6).join(",");
    let settings = load(&[], &[("MUSTER_JOIN", &more)]).expect("one that answers is enough");
    assert_eq!(settings.seeds, seeds(most));
    let expected = format!(
        "join lists {} seeds, but only the first {most} are tried",
        most + 6
    );
    assert_eq!(settings.doubts(), [expected]);
}

#[test]
fn joining_other_hosts_from_loopback_is_refused_or_warns() {
    let warns = |flags: &[&str]| {
        let doubts = load(flags, &[]).expect("valid settings").doubts();
        doubts.iter().any(|doubt| doubt.contains("--bind 0.0.0.0"))
    };
    let error = load(&["--join", "localhost,10.0.0.2:1"], &[]).expect_err("it cannot be reached");
    assert!(error.to_string().contains("--bind 0.0.0.0"), "{error}");
    assert!(warns(&["--join", "db1"]) && warns(&["--join", "10.0.0.2", "--bind", "127.0.0.1"]));
    assert!(!warns(&["--join", "localhost:1,127.0.0.1:2,[::1]:3"]));
    let open = ["--bind", "0.0.0.0", "--plaintext", "send"];
    assert!(!warns(&[&["--join", "db1"], &open[..]].concat()));
    assert!(!warns(&["--join", "db1", "--advertise", "10.0.0.1"]));
}

#[test]
fn link_local_address_cannot_be_advertised() {
    for address in ["fe80::1", "[fe80::1]:7946"] {
        let error = load(&["--advertise", address], &[]).expect_err("nobody can reach it");
        assert!(error.to_string().contains("link-local"), "{error}");
    }
    assert!(load(&["--advertise", "fd00::1"], &[]).is_ok());
}

#[test]
fn socket_is_found_in_a_file_with_other_errors() {
    let file = file_of("socket = \"/run/own.sock\"\nrings = 99\nnope = 1\n");
    let found = super::socket_of_file(file.path());
    assert_eq!(found, Some("/run/own.sock".into()));
    assert_eq!(super::socket_of_file(file_of("rings = 3").path()), None);
}

/// Loads the settings as an agent does whose environment has only these variables.
fn load_among(flags: &[&str], variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
    let all = variables
        .iter()
        .map(|(name, value)| (name.into(), value.into()));
    unread::noted(load(flags, variables), unread::unread(all))
}

#[test]
fn a_variable_that_resembles_a_setting_is_refused() {
    for (variable, meant) in [
        ("KEYFILE", "KEY_FILE"),
        ("SEEDS", "JOIN"),
        ("SEED_NODES", "JOIN"),
        ("SERVERS", "JOIN"),
        ("JOIN_ADDR", "JOIN"),
        ("BOOTSTRAP_EXPECT", "EXPECT"),
        ("DATACENTER", "CLUSTER"),
        ("CLUSTER_NAME", "CLUSTER"),
        ("BIND_PORT", "BIND"),
        ("TAG", "TAGS"),
        ("DATADIR", "DATA_DIR"),
        ("CONFG", "CONFIG"),
    ] {
        let variable = format!("MUSTER_{variable}");
        let error = load_among(&[], &[(&variable, "1")]).expect_err(&variable);
        let expected = format!(
            "{variable}: unknown variable \"{variable}\", did you mean \"MUSTER_{meant}\"?"
        );
        assert_eq!(error.to_string(), super::refused(&[&expected]));
    }
    for variable in ["MUSTER_VERSION", "MUSTER_IMAGE_TAG", "MUSTER_HOME"] {
        let settings = load_among(&[], &[(variable, "x")]).expect(variable);
        let expected = format!("{variable}: unknown variable \"{variable}\"");
        assert_eq!(settings.doubts(), [expected]);
    }
    let reachable = ["--bind", "10.0.0.1"];
    let variables = [
        ("MUSTER_KEYFILE", "/keys"),
        ("MUSTER_FAVOURITE_COLOUR", "x"),
    ];
    let error = load_among(&reachable, &variables).expect_err("there is no key");
    assert!(
        error
            .to_string()
            .contains("did you mean \"MUSTER_KEY_FILE\"?"),
        "{error}"
    );
    assert!(!error.to_string().contains("COLOUR"), "{error}");
}

#[test]
fn kubernetes_and_command_variables_are_ignored() {
    let service = [
        ("MUSTER_SERVICE_HOST", "10.0.0.1"),
        ("MUSTER_SERVICE_PORT", "7946"),
        ("MUSTER_SERVICE_PORT_MUSTER_TCP", "7946"),
        ("MUSTER_PORT", "tcp://10.0.0.1:7946"),
        ("MUSTER_PORT_7946_TCP", "tcp://10.0.0.1:7946"),
        ("MUSTER_PORT_7946_TCP_PROTO", "tcp"),
        ("MUSTER_PORT_7946_TCP_PORT", "7946"),
        ("MUSTER_PORT_7946_TCP_ADDR", "10.0.0.1"),
        ("MUSTER_NODES_SERVICE_HOST", "10.0.0.1"),
        ("MUSTER_NODES_PORT_7946_UDP", "udp://10.0.0.1:7946"),
        ("MUSTER_EMPTY", ""),
        ("MUSTER_HTTP_PORT", "tcp://10.0.0.1:7980"),
        ("MUSTER_DNS_SERVICE_HOST", "10.0.0.1"),
        ("MUSTER_APP", "web"),
        ("MUSTER_BIN", "/usr/bin/muster"),
        ("MUSTER_CALL_FROM", "n1"),
        ("MUSTER_CALL_TOPIC", "resize"),
        ("MUSTER_CAUSE", "killed"),
        ("MUSTER_LOCK_TOKEN", "1"),
        ("MUSTER_SERVICE", "web"),
    ];
    let settings = load_among(&[], &service).expect("they are ignored");
    assert!(settings.doubts().is_empty(), "{:?}", settings.doubts());
    let taken = TABLE
        .iter()
        .find(|setting| unread::is_of_kubernetes(&setting.variable(), "tcp://"));
    assert_eq!(taken.map(|setting| setting.name), None);
}

#[test]
fn seed_without_a_port_gets_the_default_port() {
    for (given, seed) in [
        ("db1.example", "db1.example:7946"),
        ("10.0.0.2", "10.0.0.2:7946"),
        ("[2001:db8::5]", "[2001:db8::5]:7946"),
        ("[2001:db8::5]:7", "[2001:db8::5]:7"),
        ("db1:7", "db1:7"),
    ] {
        let settings = load(&["--join", given, "--bind", "127.0.0.1"], &[]).expect("a seed");
        assert_eq!(settings.seeds, [seed], "{given}");
    }
    // In an IPv6 address without brackets, the last group could also be a port.
    for none in ["7946", ":7946", "db1:", "db1:0", "2001:db8::5:7946", "db 1"] {
        let error = load(&["--join", none], &[]).expect_err(none).to_string();
        assert!(error.contains("with an optional port"), "{error}");
    }
}

#[test]
fn an_address_with_a_zone_is_named_as_such() {
    for (flag, address) in [
        ("--join", "[fe80::5%eth0]:7946,db1"),
        ("--advertise", "fe80::5%eth0"),
        ("--bind", "[fe80::5%2]:7946"),
    ] {
        let error = load(&[flag, address], &[]).expect_err(address).to_string();
        assert!(
            error.contains("addresses with a zone (%) are not supported"),
            "{error}"
        );
    }
}

#[test]
fn the_examples_of_the_packaged_file_are_settings() {
    let text = include_str!("../../../deploy/muster.toml");
    assert_eq!(load_file(text).map(drop), Ok(()));
    // A comment has a space after its `#`, and an example does not.
    let is_example = |line: &str| line.starts_with('#') && !line.starts_with("# ");
    let lines = text.lines().filter(|line| is_example(line));
    // The group in the example may not exist on this machine.
    let examples: Vec<String> = lines
        .map(|line| {
            line[1..]
                .replace("[\"muster\"]", "[\"root\"]")
                .replace("@muster", "@root")
        })
        .collect();
    assert!(examples.len() > 5, "{text}");
    assert_eq!(load_file(&examples.join("\n")).map(drop), Ok(()));
}

#[test]
fn a_character_from_a_web_page_is_named() {
    let space = "a no-break space (U+00A0; replace it with a space)";
    for (text, words) in [
        ("name\u{a0}= \"a\"", format!(":1:5: this is {space}")),
        ("name =\u{a0}\"a\"", format!(":1:7: this is {space}")),
        ("\n\u{a0} rings = 3", format!(":2:1: this is {space}")),
        ("rings = 3\u{a0}# a", format!(":1:10: this is {space}")),
        ("bind = \"10.0.0.1\u{a0}:1\"", format!("with {space}")),
        ("name = \u{201c}a\u{201d}", "quotation mark".to_owned()),
        ("rings\u{200b} = 3", "invisible character".to_owned()),
    ] {
        let error = load_file(text).expect_err("an invalid file");
        assert_eq!(error.lines().count(), 2, "{error}");
        assert!(error.contains(&words), "{error}");
    }
    // In a string or a comment it is text, and not the cause of another error on its line.
    let error = load_file("\u{feff}name = \"a\u{a0}b\" x # \u{a0}").expect_err("a stray word");
    assert!(!error.contains("U+"), "{error}");
}
