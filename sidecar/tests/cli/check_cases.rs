//! Runs an agent with a table of checks.

use muster_tests::{Agent, TestDir};

/// The settings for services named `s0`, `s1` and so on, each with a port and a check.
pub(crate) fn services(dir: &TestDir, checks: &[(u16, String)]) -> String {
    let table = |(n, (port, check))| {
        format!("[[service]]\nname = 's{n}'\nport = {port}\ncheck = {{ {check} }}\n")
    };
    dir.script(
        "muster.toml",
        &checks
            .iter()
            .cloned()
            .enumerate()
            .map(table)
            .collect::<String>(),
    )
}

/// Starts an agent with these checks, and expects each to fail with its note, or to pass.
pub(crate) fn assert_judged(dir: &TestDir, cases: &[(u16, String, Option<&str>)]) {
    let checks: Vec<_> = cases
        .iter()
        .map(|(port, check, _)| (*port, check.clone()))
        .collect();
    let agent = Agent::start_with(dir, "n1", &["--config", &services(dir, &checks)]);
    let state = |(n, (.., note)): (usize, &(u16, String, Option<&str>))| {
        format!("s{n} {}", note.map_or("passing", |_| "check-failed"))
    };
    let states: Vec<String> = cases.iter().enumerate().map(state).collect();
    for (endpoint, (_, check, note)) in agent
        .wait_for_endpoints(&states.join(", "))
        .iter()
        .zip(cases)
    {
        assert!(
            endpoint.note.starts_with(note.unwrap_or_default()),
            "{check}: {endpoint:?}"
        );
    }
}
