//! Tests of loading only the protocol settings.

use super::*;

/// Merges flags, an agent's file and a scenario's table, in descending order of priority.
fn protocol(arguments: &[&str], file: Option<&str>, table: &str) -> Result<Config, String> {
    let mut problems = Vec::new();
    let command = ProtocolFlags::augment_args(Command::new("x").no_binary_name(true));
    let matches = command.try_get_matches_from(arguments);
    let flags = ProtocolFlags::from_arg_matches(&matches.expect("valid flags"));
    let flags = protocol_of_flags(&flags.expect("valid flags"));
    let written = file.map(file_of);
    let path = written.as_ref().map(|file| file.path().to_owned());
    let file = path
        .as_deref()
        .map_or_else(Layer::default, |path| protocol_of_file(path, &mut problems));
    let (document, parsed) = Document::parse(Path::new("x.toml"), table, &mut problems);
    let table = from_table(&document, parsed.get_ref(), Scope::Protocol, &mut problems);
    let config = merge_protocol(&[&table, &file, &flags], &mut problems);
    let path = path
        .map(|path| path.display().to_string())
        .unwrap_or_default();
    let message = |error: SettingsError| error.to_string().replace(&path, "muster.toml");
    problem::into_result(problems)
        .map(|()| config.config)
        .map_err(message)
}

#[test]
fn protocol_settings_are_merged_from_flags_file_and_table() {
    assert_eq!(protocol(&[], None, "").expect("defaults"), Config::lan());
    let config = protocol(
        &["--rings", "5", "--preset", "local"],
        Some("name = \"db-1\"\nrings = 4\nconfirmations = 4\n[tags]\nzone = \"a\"\n"),
        "rings = 2\nconfirmations = 2\nindirect_probes = 2\npreset = \"wan\"\n",
    );
    let expected = Config {
        rings: 5,
        confirmations: 4,
        indirect_probes: 2,
        ..Config::local()
    };
    assert_eq!(config.expect("valid settings"), expected);
}

#[test]
fn per_agent_settings_are_ignored_in_an_agents_file_and_rejected_elsewhere() {
    let agents = "cluster = 3\nsocket_mode = 660\nallow_users = [\"no such\"]\njoin = [\"x\"]\n";
    assert_eq!(
        protocol(&[], Some(agents), "").expect("ignored"),
        Config::lan()
    );
    let error = protocol(
        &[],
        Some("ring = 3\nperiod = 4\n"),
        "name = \"x\"\nrings = 99\n",
    );
    let mut problems: Vec<String> = error
        .expect_err("four mistakes")
        .lines()
        .skip(1)
        .map(|line| line.trim().to_owned())
        .collect();
    problems.sort();
    let rings = Config {
        rings: 99,
        ..Config::lan()
    };
    let allowed = &rings.check()[0].allowed;
    assert_eq!(
        problems,
        [
            "muster.toml:1:1: unknown setting \"ring\", did you mean \"rings\"?",
            "muster.toml:2:10: period is 4, but must be 100ms to 1m, with a unit as in \"500ms\" \
             or \"1m 30s\"",
            "x.toml:1:1: name is a per-agent setting; only protocol settings are allowed here",
            &format!("x.toml:2:9: rings is 99, but must be {allowed}"),
        ]
    );
}

#[test]
fn missing_protocol_file_is_named() {
    let mut problems = Vec::new();
    protocol_of_file(Path::new("/nowhere/x.toml"), &mut problems);
    let text: Vec<String> = problems.iter().map(ToString::to_string).collect();
    assert_eq!(
        text,
        ["cannot read /nowhere/x.toml: No such file or directory (os error 2)"]
    );
}

#[test]
fn agent_rejects_the_presets_of_the_papers() {
    for preset in Preset::PAPERS {
        let word = preset.as_str();
        assert_eq!(Preset::named(word, false), None, "{word}");
        assert_eq!(Preset::named(word, true), Some(preset));
        assert!(load(&["--preset", word], &[]).is_err(), "{word}");
    }
}

#[test]
fn the_agent_and_the_simulator_accept_the_fast_preset() {
    let settings = load(&[], &[("MUSTER_PRESET", "fast")]).expect("valid settings");
    assert_eq!(settings.preset.as_str(), "fast");
    assert_eq!(settings.swim, Config::fast());
    assert_eq!(protocol(&[], None, "preset = 'fast'"), Ok(Config::fast()));
}

fn of_text(text: &str) -> Settings {
    Settings::of_text(std::path::Path::new("muster.toml"), text).expect("valid settings")
}

#[test]
fn timeouts_follow_the_outage_tolerance_unless_they_are_set() {
    let seconds = Duration::from_secs;
    let settings = of_text("outage_tolerance = '20s'");
    let protocol = settings.protocol();
    assert_eq!(
        (protocol.stall_timeout, protocol.suspicion),
        (seconds(20), seconds(20))
    );
    assert_eq!(protocol.termination_grace, seconds(1));
    assert!(protocol.lock_lease() > seconds(21));
    assert_eq!(settings.doubts(), [""; 0]);

    let doubts = of_text("outage_tolerance = '20s'\nstall_timeout = '5s'").doubts();
    assert!(
        doubts[0].starts_with("stall_timeout is 5s, which undercuts"),
        "{doubts:?}"
    );
}

#[test]
fn a_short_lease_keeps_its_effect_and_is_reported() {
    let settings = of_text("lease = '450ms'");
    assert_eq!(settings.protocol().lock_lease(), Duration::from_secs(1));
    assert!(settings.doubts()[0].starts_with("lease undercuts"));
    for preset in ["lan", "wan", "local", "fast"] {
        assert_eq!(of_text(&format!("preset = '{preset}'")).doubts(), [""; 0]);
    }
}
