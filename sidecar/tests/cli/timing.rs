//! The agreed timing, as the commands show and change it.

use std::fs;

use muster_tests::{Agent, TestDir, output, stdout, wait_for};

fn printed(agent: &Agent, words: &[&str]) -> String {
    let ended = output(&mut agent.ask(words));
    String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned()
}

#[test]
fn a_reload_changes_the_value_of_all_members() {
    let dir = TestDir::new();
    let config = dir.join("muster.toml");
    fs::write(&config, "").expect("it is written");
    let first = Agent::start(&dir, "n1");
    let second = Agent::start_with(
        &dir,
        "n2",
        &["--config", &config, "--join", &first.status_field("addr")],
    );
    let difference = "termination_grace is 1s here, but 40s is in effect, as on n2";
    let status = || printed(&first, &["status"]);
    for (text, differs) in [("termination_grace = '40s'", true), ("", false)] {
        fs::write(&config, text).expect("it is written");
        assert_eq!(stdout(&mut second.ask(&["reload"])).trim(), "Reloaded.");
        wait_for("the new value", status, || {
            (status().contains(difference) == differs).then_some(())
        });
        let is_warning = |line: &str| line.starts_with("warn") && line.contains(difference);
        assert_eq!(
            printed(&first, &["doctor"]).lines().any(is_warning),
            differs
        );
        assert_eq!(
            printed(&first, &["settings"]).contains("the running cluster uses 40s"),
            differs
        );
    }
}

#[test]
fn settings_show_the_timeouts_that_another_member_has_raised() {
    let dir = TestDir::new();
    let first = Agent::start_custom(&dir, "n1", |command| command.arg("--bind=127.0.0.1:0"));
    let _second = Agent::start_with(&dir, "n2", &["--join", &first.status_field("addr")]);
    let settings = || printed(&first, &["settings"]);
    for name in ["outage_tolerance = ", "stall_timeout = ", "suspicion = "] {
        let is_shown = |line: &str| line.starts_with(name) && line.ends_with("uses 30s");
        wait_for(name, settings, || {
            settings().lines().any(is_shown).then_some(())
        });
    }
}

#[test]
fn recover_accepts_only_a_longer_wait() {
    let dir = TestDir::new();
    let agent = Agent::start(&dir, "n1");
    for (wait, text) in [
        ("1s", "give at least that with --wait"),
        ("5m", "wait 5m for earlier leases"),
        ("1h", "up to 12m"),
    ] {
        let said = printed(
            &agent,
            &["recover", "--survivors=n1", "--yes", "--wait", wait],
        );
        assert!(said.contains(text), "{said}");
    }
}
