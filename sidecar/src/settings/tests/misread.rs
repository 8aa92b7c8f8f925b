//! Valid values that were probably meant differently, and the mark that allows them.

use super::{load, load_file};
use crate::settings::literal::pair;

const SERVICE: &str = "[[service]]\nname = 'web'\nport = 80\n";

#[test]
fn a_mistake_in_a_file_is_refused_at_its_value_unless_that_is_marked() {
    let headers = "[service.check]\nhttp = '/'\n[service.check.headers]\n";
    for (start, value, cause) in [
        ("name = ", "${HOSTNAME}", "expand variables"),
        ("cluster = ", "$CLUSTER_NAME-1", "expand variables"),
        ("data_dir = ", "~/muster", "write the full path"),
        ("tags.host = ", "$(hostname)", "expand variables"),
        ("tags.dir = ", "~", "write the full path"),
        ("tags.zone = ", "a,role=db", "its own key"),
        ("[tags]\nzone = 'a'\njoin = ", "db1", "join is below [tags]"),
        (
            "[ \"tags\" ]\r\nkey-file = ",
            "k",
            "key-file is below [tags]",
        ),
        (&format!("{SERVICE}tags = "), "$ZONE", "expand variables"),
        (&format!("{SERVICE}pid_file = "), "~/pid", "the full path"),
        (
            &format!("{SERVICE}[service.meta]\ncheck = "),
            "tcp",
            "check is below [meta]",
        ),
        (
            &format!("{SERVICE}[service.meta]\njoin = "),
            "db1",
            "join is below [meta]",
        ),
        (
            &format!("{SERVICE}{headers}interval = "),
            "5s",
            "interval is below [headers]",
        ),
        (
            &format!("{SERVICE}{headers}Token = "),
            "${TOKEN}",
            "expand variables",
        ),
    ] {
        let error = load_file(&format!("{start}'{value}'")).expect_err(start);
        let place = format!("muster.toml:{}:", start.lines().count());
        assert_eq!(error.lines().count(), 2, "{error}");
        for expected in [&place, cause, "literal:"] {
            assert!(error.contains(expected), "{expected}: {error}");
        }
        let marked = load_file(&format!("{start}'literal:{value}'")).expect(start);
        let used = format!("{marked:?}");
        let (used, _) = used
            .split_once("given: Layers")
            .expect("the sources follow");
        assert!(used.contains(value) && !used.contains("literal:"), "{used}");
    }
}

#[test]
fn a_misplaced_key_is_named_whatever_its_type() {
    for (text, expected) in [
        ("[tags]\njoin = ['db1']", "join is below [tags]"),
        ("[tags]\nexpect = 3", "expect is below [tags]"),
        (
            "bind = '0.0.0.0'\n[tags]\nkey_file = 'hush'",
            "key_file is below [tags]",
        ),
        (
            &format!("{SERVICE}[service.meta]\ncheck.http = '/'"),
            "check is below [meta]",
        ),
    ] {
        let error = load_file(text).expect_err(text);
        assert_eq!(error.matches(expected).count(), 1, "{error}");
        assert!(!error.contains("hush"), "{error}");
    }
}

#[test]
fn what_cannot_be_a_mistake_needs_no_mark() {
    for text in [
        "tags = { cluster = 'a', name = 'b' }",
        "tags.cluster = 'a'",
        "[tags]\nprice = '5$'\nroles = 'db,web'\nquery = 'a=b'",
        &format!("{SERVICE}meta = {{ port = '1', protocol = 'grpc' }}"),
        &format!("{SERVICE}tags = ['to=/${{1}}', 'users=a:$apr1$H6uskkkW$IgXL']"),
        &format!("{SERVICE}check.exec = 'test -d $HOME'"),
    ] {
        assert_eq!(
            load_file(text).map(|settings| settings.doubts()),
            Ok(vec![])
        );
    }
    let settings = load(&["--tag", "cluster=a"], &[("MUSTER_TAGS", "preset=b")]);
    assert_eq!(settings.expect("valid settings").doubts(), [""; 0]);
}

#[test]
fn flags_and_variables_follow_the_same_rules() {
    let refusal = |flags: &[&str], variables: &[(&str, &str)]| {
        load(flags, variables).expect_err("a mistake").to_string()
    };
    assert!(refusal(&["--tag", "zone=a,role=db"], &[]).contains("repeat the flag"));
    assert!(refusal(&[], &[("MUSTER_TAGS", "zone=a role=db")]).contains("with commas"));
    assert!(refusal(&[], &[("MUSTER_CLUSTER", "prod # ours")]).contains("a comment"));
    assert!(refusal(&["--data-dir=~/data"], &[]).contains("the full path"));
    assert!(refusal(&[], &[("MUSTER_NAME", "$(POD_NAME)")]).contains("expand variables"));

    let flags = [
        "--tag",
        "dn=literal:cn=a,ou=b",
        "--tag",
        "x=literal:literal:",
    ];
    let settings = load(&flags, &[("MUSTER_TAGS", "a=literal:b c=d,e=f")]).expect("marked");
    let expected = [
        ("a", "b c=d"),
        ("dn", "cn=a,ou=b"),
        ("e", "f"),
        ("x", "literal:"),
    ];
    assert_eq!(Vec::from_iter(settings.tags.iter()), expected);
}

#[test]
fn the_argument_of_a_command_has_one_pair() {
    assert!(pair("zone=a,role=db").unwrap_err().contains("literal:"));
    for (text, value) in [("k=a=b", "a=b"), ("k=", ""), ("k=literal:a,b=c", "a,b=c")] {
        assert_eq!(pair(text), Ok(("k".to_owned(), value.to_owned())));
    }
}
