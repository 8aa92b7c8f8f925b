use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use clap::{Args as _, Command, FromArgMatches as _};
use muster_swim::{ConfigError, Plaintext};
use tempfile::NamedTempFile;

use super::*;

mod encryption;
mod misread;
mod protocol;
mod variations;

/// Parses command-line arguments.
fn flags(arguments: &[&str]) -> Flags {
    let command = Flags::augment_args(Command::new("agent").no_binary_name(true));
    let matches = command
        .try_get_matches_from(arguments)
        .expect("valid flags");
    Flags::from_arg_matches(&matches).expect("valid flags")
}

fn load(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
    let variable = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| OsString::from(value))
    };
    Settings::load_with(flags(arguments), variable)
}

/// Loads a settings file. Errors show its path as `muster.toml`.
fn load_file(text: &str) -> Result<Settings, String> {
    let file = file_of(text);
    let path = file.path().display().to_string();
    let loaded = load(&["--config", &path], &[]);
    loaded.map_err(|error| error.to_string().replace(&path, "muster.toml"))
}

fn file_of(text: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("a temporary file");
    file.write_all(text.as_bytes())
        .expect("the file is writable");
    file
}

fn refused(problems: &[&str]) -> String {
    problems
        .iter()
        .fold("invalid settings:".to_owned(), |all, one| {
            all + "\n  " + one
        })
}

#[test]
fn unset_settings_have_their_defaults() {
    let settings = load(&[], &[]).expect("valid settings");
    assert_eq!(settings.cluster.as_str(), "muster");
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    assert_eq!(settings.name.as_str(), host);
    assert_eq!(settings.bind.to_string(), "127.0.0.1:7946");
    assert_eq!(settings.advertise, None);
    assert_eq!(settings.access.mode, 0o660);
    assert_eq!(settings.event_buffer, 65_536);
    assert_eq!(settings.log_level, LevelFilter::INFO);
    assert_eq!(settings.swim, Config::lan());
    assert!(settings.seeds.is_empty() && settings.tags.is_empty());
}

#[test]
fn file_accepts_every_kind_of_value() {
    let text = r#"
cluster = "prod"
name = "db-1"
bind = "[::]:7000"
key_file = "/etc/muster/keys"
plaintext = "accept"
advertise = "10.0.0.5"
join = ["db2.example:7946", "[2001:db8::5]:7946"]
socket = "/run/x.sock"
socket_mode = 0o600
data_dir = "/var/lib/muster"
non_voting = false
require = "web"
voters = "auto"
expect = 3
lease = "3s"
allow_users = ["1000", "root"]
event_buffer = 1_000
log_level = "debug"
log_format = "json"
preset = "wan"
period = "1m"
rings = 4

[tags]
zone = "eu-1"
note = "a=b, c"
"#;
    let settings = load_file(text).expect("valid settings");
    assert_eq!(settings.key_file, Some("/etc/muster/keys".into()));
    assert_eq!(settings.plaintext, Some(Plaintext::Accept));
    assert_eq!(settings.cluster.as_str(), "prod");
    assert_eq!(settings.bind.to_string(), "[::]:7000");
    let ip = "10.0.0.5".parse().expect("an IP");
    assert_eq!(settings.advertise, Some(Advertise { ip, port: None }));
    assert_eq!(settings.seeds, ["db2.example:7946", "[2001:db8::5]:7946"]);
    assert_eq!(settings.socket.as_deref(), Some(Path::new("/run/x.sock")));
    assert_eq!(settings.access.mode, 0o600);
    assert_eq!(settings.access.allow_users, ["1000", "root"]);
    assert_eq!(settings.event_buffer, 1000);
    assert_eq!(settings.log_level, LevelFilter::DEBUG);
    assert_eq!(settings.log_format, LogFormat::Json);
    assert_eq!(settings.data_dir, DataDir::At("/var/lib/muster".into()));
    assert!(!settings.non_voting);
    assert_eq!(settings.require.as_deref(), Some("web"));
    let expected = Config {
        period: Duration::from_secs(60),
        rings: 4,
        expect: 3,
        lease: Duration::from_secs(3),
        ..Config::wan()
    };
    assert_eq!(settings.swim, expected);
    let tags: Vec<_> = settings.tags.iter().collect();
    assert_eq!(tags, [("note", "a=b, c"), ("zone", "eu-1")]);
}

#[test]
fn flags_override_variables_file_and_preset() {
    let file = file_of("preset = \"local\"\nperiod = \"2s\"\nrings = 2\nconfirmations = 2\n");
    let path = file.path().display().to_string();
    let variables = [
        ("MUSTER_RINGS", "5"),
        ("MUSTER_CONFIRMATIONS", "5"),
        ("MUSTER_CONFIG", &path),
    ];
    let settings = load(&["--confirmations", "7"], &variables).expect("valid settings");
    let expected = Config {
        period: Duration::from_secs(2),
        rings: 5,
        confirmations: 7,
        ..Config::local()
    };
    assert_eq!(settings.swim, expected);
    let settings = load(&["--preset", "wan"], &variables).expect("valid settings");
    assert_eq!(settings.swim.suspicion, Config::wan().suspicion);
}

#[test]
fn a_switch_needs_no_value_and_can_be_turned_off_again() {
    let variables = [("MUSTER_NON_VOTING", "true"), ("MUSTER_VOTERS", "5")];
    let settings = load(&["--non-voting"], &[]).expect("valid settings");
    assert!(settings.non_voting);
    let settings = load(&[], &variables).expect("valid settings");
    assert_eq!((settings.non_voting, settings.swim.voters), (true, 5));
    let settings = load(&["--non-voting=false", "--voters", "auto"], &variables);
    let settings = settings.expect("valid settings");
    assert_eq!((settings.non_voting, settings.swim.voters), (false, 0));
}

#[test]
fn non_voting_without_join_or_with_expect_warns() {
    let doubts = |flags: &[&str]| load(flags, &[]).expect("valid settings").doubts();
    let joins = ["--join", "127.0.0.1:1"];
    assert!(doubts(&[]).is_empty() && doubts(&["--expect", "3"]).is_empty());
    assert!(doubts(&["--non-voting", joins[0], joins[1]]).is_empty());
    let alone = doubts(&["--non-voting"]);
    assert!(alone.len() == 1 && alone[0].starts_with("non_voting without join"));
    let expects = doubts(&["--non-voting", joins[0], joins[1], "--expect", "3"]);
    assert!(expects.len() == 1 && expects[0].starts_with("non_voting with expect"));
}

#[test]
fn lists_replace_each_other_and_tags_merge_by_key() {
    let file = file_of("join = [\"a:1\", \"b:1\"]\n[tags]\nzone = \"x\"\nrole = \"db\"\n");
    let path = file.path().display().to_string();
    let variables = [
        ("MUSTER_JOIN", "c:1 d:1,"),
        ("MUSTER_TAGS", "zone=y, rack=1"),
    ];
    let settings = load(&["--config", &path], &variables).expect("valid settings");
    assert_eq!(settings.seeds, ["c:1", "d:1"]);
    let tags: Vec<_> = settings.tags.iter().collect();
    assert_eq!(tags, [("rack", "1"), ("role", "db"), ("zone", "y")]);
    let more = [
        "--config", &path, "--join", "e:1", "--join", "f:1,g:1", "--tag", "zone=a,b",
    ];
    let settings = load(&more, &variables).expect("valid settings");
    assert_eq!(settings.seeds, ["e:1", "f:1", "g:1"]);
    assert_eq!(
        settings.tags.value("zone"),
        Some("a,b"),
        "a flag's value may have commas"
    );
}

#[test]
fn an_empty_variable_is_not_set() {
    let settings = load(&[], &[("MUSTER_CLUSTER", ""), ("MUSTER_CONFIG", "")]);
    assert_eq!(settings.expect("valid settings").cluster.as_str(), "muster");
}

#[test]
fn bad_files_are_refused_with_line_column_field_and_range() {
    for (text, problem) in [
        ("rings = 99", "1:9: rings is 99, but must be 1 to 8"),
        ("\n  rings = -1", "2:11: rings is -1, but must be 1 to 8"),
        (
            "rings = 5000000000",
            "1:9: rings is 5000000000, but must be 1 to 8",
        ),
        ("rings = \"9\"", "1:9: rings is \"9\", but must be 1 to 8"),
        (
            "indirect_probes = 17",
            "1:19: indirect_probes is 17, but must be 0 to 16",
        ),
        (
            "period = \"20ms\"",
            "1:10: period is \"20ms\", but must be 100ms to 1m",
        ),
        (
            "period = 4",
            "1:10: period is 4, but must be 100ms to 1m, with a unit as in \"500ms\" or \"1m 30s\"",
        ),
        (
            "period = \"4 parsecs\"",
            "1:10: period is \"4 parsecs\", but must be 100ms to 1m, with a unit as in \"500ms\" \
             or \"1m 30s\"",
        ),
        (
            "forget_after = \"2years\"",
            "1:16: forget_after is \"2years\", but must be 1m to 366days",
        ),
        (
            "probe_timeout_max = \"10ms\"",
            "1:21: probe_timeout_max is \"10ms\", but must be 50ms to 30s",
        ),
        (
            "event_buffer = 1",
            "1:16: event_buffer is 1, but must be 16 to 1048576",
        ),
        (
            "log_level = \"loud\"",
            "1:13: log_level is \"loud\", but must be error, warn, info, debug, trace or off",
        ),
        (
            "log_level = \"3\"",
            "1:13: log_level is \"3\", but must be error, warn, info, debug, trace or off",
        ),
        (
            "log_format = \"xml\"",
            "1:14: log_format is \"xml\", but must be text or json",
        ),
        (
            "preset = \"moon\"",
            "1:10: preset is \"moon\", but must be lan, wan, local or fast; `muster simulate` \
             also accepts the protocols of the papers: swim, lha-probe, lha-suspicion, \
             buddy-system, lifeguard or lifeguard-tuned",
        ),
        (
            "voters = 2",
            "1:10: voters is 2, but must be auto, 1, 3, 5 or 7",
        ),
        (
            "voters = \"0\"",
            "1:10: voters is \"0\", but must be auto, 1, 3, 5 or 7",
        ),
        (
            "expect = 1001",
            "1:10: expect is 1001, but must be 1 to 1000",
        ),
        (
            "non_voting = \"yes\"",
            "1:14: non_voting is \"yes\", but must be true or false",
        ),
        (
            "data_dir = \"\"",
            "1:12: data_dir is \"\", but must be a path, which is created if it does not exist, or none",
        ),
        (
            "socket_mode = 660",
            "1:15: socket_mode is 660, but must be an octal mode from 0 to 0777, written as \
             \"0660\" or 0o660 in the file",
        ),
        (
            "http = \"localhost\"",
            "1:8: http is \"localhost\", but must be an IP address with an optional port, such as \
             127.0.0.1:7980 or 127.0.0.1",
        ),
        (
            "http_hosts = [\"muster.example:80\"]",
            "1:15: http_hosts is \"muster.example:80\", but must be a list of up to 64 host names \
             without a port",
        ),
        (
            "read_groups = [\"no such\"]",
            "1:16: read_groups is \"no such\", but must be a list of ids or names of existing groups",
        ),
        (
            "advertise = \"0.0.0.0\"",
            "1:13: advertise is \"0.0.0.0\", but must be an IP address other than 0.0.0.0, [::] \
             or link-local (fe80::), with an optional non-zero port; \
             or an interface or a subnet, as for bind",
        ),
        (
            "join = [\"a:1\",\n  \"b:0\"]",
            "2:3: join is \"b:0\", but must be a list of hosts with an optional port (default \
             7946), such as db1.example:7946, 10.0.0.5 or [2001:db8::5]; only the first 64 are \
             tried",
        ),
        (
            "join = \"a:1, b:0\"",
            "1:8: join is \"a:1, b:0\", but must be a list of hosts with an optional port \
             (default 7946), such as db1.example:7946, 10.0.0.5 or [2001:db8::5]; only the first \
             64 are tried",
        ),
        (
            "[tags]\nzone = 3",
            "2:8: tags.zone must be a string; put its value in quotes",
        ),
        (
            "ring = 3",
            "1:1: unknown setting \"ring\", did you mean \"rings\"?",
        ),
        (
            "Probe-Timeout-Min = \"1s\"",
            "1:1: unknown setting \"Probe-Timeout-Min\", did you mean \
          \"probe_timeout_min\"?",
        ),
        ("[swim]\nrings = 3", "1:2: unknown setting \"swim\""),
        (
            "name = \" x\"",
            "1:8: name is \" x\", but must be 1 to 128 bytes of printable characters, without \
             leading or trailing space",
        ),
    ] {
        let error = load_file(text).expect_err(text);
        let expected = refused(&[&format!("muster.toml:{problem}")]);
        assert_eq!(error, expected, "{text:?}");
    }
}

#[test]
fn syntax_errors_are_reported_with_other_errors() {
    let text = "name = \"\nä = 1\nrings = 9\n";
    let error = load_file(text).expect_err("three mistakes");
    let places: Vec<&str> = error
        .lines()
        .skip(1)
        .filter_map(|line| line.split(' ').nth(2))
        .collect();
    assert_eq!(
        places,
        ["muster.toml:1:9:", "muster.toml:2:1:", "muster.toml:3:9:"],
        "{error}"
    );
}

#[test]
fn syntax_error_is_not_also_reported_as_an_invalid_value() {
    for text in [
        "[tags]\njunk\n",
        "[tags]\njunk =\n",
        "[tags]\njunk = = 1\n",
        "[tags]\njunk = ]\n",
        "[tags]\njunk = , \"x\"\n",
        "name = \"x\"\nrings = }\n",
        "name = \"x\"\nperiod = ]\n",
        "name = \"x\"\njoin = = 1\n",
    ] {
        let error = load_file(text).expect_err(text);
        assert!(!error.contains("but must be"), "{text:?}: {error}");
        for problem in error.lines().skip(1) {
            assert!(problem.starts_with("  muster.toml:2:"), "{text:?}: {error}");
        }
    }
}

#[test]
fn all_errors_are_reported_in_line_order() {
    let text = "rings = \"x\"\nnope = 1\nlog_format = \"xml\"\nperiod = \"1us\"\nperiods = 1\n";
    assert_eq!(
        load_file(text).expect_err("five mistakes"),
        refused(&[
            "muster.toml:1:9: rings is \"x\", but must be 1 to 8",
            "muster.toml:2:1: unknown setting \"nope\"",
            "muster.toml:3:14: log_format is \"xml\", but must be text or json",
            "muster.toml:4:10: period is \"1us\", but must be 100ms to 1m",
            "muster.toml:5:1: unknown setting \"periods\", did you mean \"period\"?",
        ])
    );
}

#[test]
fn unknown_users_and_groups_are_reported_with_other_errors() {
    let text =
        "rings = 9\nallow_users = [\"root\", \"no such\", \"\"]\nsocket_group = \"nor this\"\n";
    let users = "but must be a list of ids or names of existing users";
    assert_eq!(
        load_file(text).expect_err("four mistakes"),
        refused(&[
            "muster.toml:1:9: rings is 9, but must be 1 to 8",
            &format!("muster.toml:2:24: allow_users is \"no such\", {users}"),
            &format!("muster.toml:2:35: allow_users is \"\", {users}"),
            "muster.toml:3:16: socket_group is \"nor this\", but must be the id or the name of an existing group",
        ])
    );
    let arguments = ["--allow-groups", "root,4242,no such"];
    let error = load(&arguments, &[("MUSTER_ALLOW_USERS", "gone away")]).expect_err("two");
    let mut problems: Vec<String> = error.0.iter().map(ToString::to_string).collect();
    problems.sort();
    assert_eq!(
        problems,
        [
            "--allow-groups: allow_groups is \"no such\", but must be a list of ids or names of existing groups",
            &format!("MUSTER_ALLOW_USERS: allow_users is \"gone away\", {users}"),
        ]
    );
}

#[test]
fn flags_and_variables_are_named_in_their_problems() {
    let variables = [("MUSTER_PERIOD", "soon"), ("MUSTER_TAGS", "zone=a,oops")];
    let error = load(&["--rings", "9", "--join", "x:"], &variables).expect_err("four mistakes");
    let mut problems: Vec<String> = error.0.iter().map(ToString::to_string).collect();
    problems.sort();
    assert_eq!(
        problems,
        [
            "--join: join is \"x:\", but must be a list of hosts with an optional port (default \
             7946), such as db1.example:7946, 10.0.0.5 or [2001:db8::5]; only the first 64 are \
             tried",
            "--rings: rings is \"9\", but must be 1 to 8",
            "MUSTER_PERIOD: period is \"soon\", but must be 100ms to 1m, with a unit as in \
             \"500ms\" or \"1m 30s\"",
            "MUSTER_TAGS: tags is \"oops\", but must be key=value without control characters, at \
             most 64 tags and 1024 bytes in total",
        ]
    );
}

#[test]
fn missing_file_is_named() {
    let error = load(&["--config", "/nowhere/muster.toml"], &[]).expect_err("no such file");
    let text = error.to_string();
    assert!(
        text.contains("cannot read the settings in /nowhere/muster.toml: No such file"),
        "{text}"
    );
}

#[test]
fn a_range_that_the_preset_breaks_names_the_preset() {
    let error = load(&["--probe-timeout-min", "5s"], &[]).expect_err("above probe_timeout_max");
    assert_eq!(
        error.to_string(),
        refused(&["preset lan: probe_timeout_max is 500ms, but must be 5s to 30s"])
    );
}

#[test]
fn every_setting_of_the_core_is_in_the_table_once() {
    let mut broken = Config::lan();
    let names: Vec<_> = TABLE.iter().map(|setting| setting.name).collect();
    assert_eq!(
        names.iter().collect::<BTreeSet<_>>().len(),
        names.len(),
        "no name twice"
    );
    // This pattern is exhaustive, so a new field of `Config` does not compile until it is listed.
    let Config {
        period,
        rings,
        probe_timeout_min,
        probe_timeout_max,
        indirect_probes,
        suspicion,
        suspicion_max_factor,
        confirmations,
        gossip_interval,
        gossip_fanout,
        gossip_multiplier,
        reconnect_interval,
        leave_timeout,
        forget_after,
        expect,
        voters,
        lease,
        stall_timeout,
        readmission,
        protocol,
        // Not a setting: only the simulator disables parts of the protocol.
        parts: _,
    } = &mut broken;
    for duration in [
        period,
        probe_timeout_min,
        probe_timeout_max,
        suspicion,
        gossip_interval,
        reconnect_interval,
        leave_timeout,
        forget_after,
        lease,
        stall_timeout,
        readmission,
    ] {
        *duration = Duration::MAX;
    }
    for count in [suspicion_max_factor, confirmations, gossip_multiplier] {
        *count = u32::MAX;
    }
    for count in [
        rings,
        indirect_probes,
        gossip_fanout,
        expect,
        voters,
        protocol,
    ] {
        *count = usize::MAX;
    }
    let errors = broken.check();
    assert_eq!(errors.len(), 20);
    for ConfigError { setting, .. } in errors {
        let row = table::find(setting).unwrap_or_else(|| panic!("{setting} is not in the table"));
        assert!(
            row.allowed().contains(" to ") || setting == "voters",
            "{setting} has no range"
        );
        assert_eq!(row.flag(), setting.replace('_', "-"));
        assert_eq!(row.variable(), format!("MUSTER_{}", setting.to_uppercase()));
    }
}

#[test]
fn reload_applies_level_and_tags_and_lists_what_needs_a_restart() {
    let file = file_of("log_level = \"info\"\nrings = 3\n[tags]\nzone = \"a\"\nold = \"1\"\n");
    let path = file.path().display().to_string();
    let before = load(&["--config", &path, "--tag", "fixed=1"], &[]).expect("valid settings");
    let text = "log_level = \"debug\"\nrings = 4\n[tags]\nzone = \"b\"\nfixed = \"2\"\n";
    std::fs::write(file.path(), text).expect("written");
    let after = before.reload().expect("valid settings");
    assert_eq!(after.log_level, LevelFilter::DEBUG);
    assert_eq!(before.waiting_for_restart(&after), ["rings"]);
    let tags: Vec<_> = after.tags.iter().collect();
    assert_eq!(tags, [("fixed", "1"), ("zone", "b")]);

    std::fs::write(file.path(), "log_level = \"trace\"\nrings = 0\n").expect("written");
    let error = after
        .reload()
        .expect_err("a mistake")
        .to_string()
        .replace(&path, "muster.toml");
    assert_eq!(
        error,
        refused(&["muster.toml:2:9: rings is 0, but must be 1 to 8"])
    );
}

#[test]
fn socket_candidates_end_with_the_users_private_directory() {
    let candidates = muster_client::socket_candidates();
    let own = format!(
        "/tmp/muster-{}/muster.sock",
        rustix::process::geteuid().as_raw()
    );
    assert_eq!(
        candidates.last().map(|path| path.display().to_string()),
        Some(own)
    );
    assert!(
        candidates.contains(&default_socket()),
        "clients look where the agent listens"
    );
}

#[test]
fn cloud_discovery_is_refused_without_repeating_its_secret() {
    let error = load(&["--join", "provider=aws secret_access_key=hush"], &[]).unwrap_err();
    let text = error.to_string();
    assert!(
        text.contains("use a DNS name") && !text.contains("hush"),
        "{text}"
    );
    assert_eq!(text.matches("use a DNS name").count(), 1, "{text}");
}
