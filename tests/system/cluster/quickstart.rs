//! Runs the quickstart verbatim on three simulated hosts.

mod hosts;
mod page;

use muster_tests::wait;

use self::hosts::{Hosts, NAMES};
use self::page::{Page, shape};
use crate::TIMEOUT;

#[test]
fn the_quickstart_works_as_typed_and_all_hosts_may_restart() {
    let mut page = Page::open();
    let hosts = Hosts::start();

    // 1. Copy the binary and a key
    hosts.in_clone(&page.next("sh"));

    // 2. Start the agents
    let start = page.next("sh");
    let mut agents = vec![hosts.open("db1", &start)];
    let alone = page.next("");
    until_same(&alone, || Ok(agents[0].shown()));
    until_doctor_reports_db3(&hosts, "is a muster agent running there?");
    agents.extend(NAMES[1..].iter().map(|name| hosts.open(name, &start)));
    let (command, members) = page.next_sample();
    let until_all_are_members = || until_same(&members, || hosts.run("db1", &command));
    until_all_are_members();

    // 3. Disconnect a host
    let (command, events) = page.next_sample();
    until_all_vote(&hosts);
    let watch = hosts.open("db1", &command);
    until_watched(&hosts);
    hosts.network.set_cable(3, false);
    // An agent that raised the suspicion itself also prints the reason.
    let seen = || watch.shown().replace(" silence=cut-off", "");
    until_same(&events, || Ok(seen()));
    hosts.network.set_cable(3, true);
    until_all_are_members();

    // 4. Run it as a service
    for terminal in agents.into_iter().chain([watch]) {
        terminal.interrupt();
    }
    hosts.write("muster.toml", &page.next("toml"));
    hosts.in_clone(&page.next("sh"));
    until_all_are_members();
    for name in NAMES {
        let marked = hosts.run(name, "touch /run/before");
        marked.expect("root may write there");
    }
    hosts.in_clone(&page.next("sh"));
    for name in NAMES {
        let restarted = || hosts.run(name, "test ! -e /run/before && muster status --quiet");
        wait::until(TIMEOUT, || restarted().map(drop)).expect("it restarts, and is a member again");
    }
    until_all_are_members();
    assert!(page.is_read(), "the page has a block that was not run");

    hosts.network.set_cable(3, false);
    until_doctor_reports_db3(&hosts, "has been dead for");
}

/// Waits until the output matches the sample on the page.
fn until_same(page: &str, output: impl Fn() -> Result<String, String>) {
    let same = wait::until(TIMEOUT, || {
        let output = output()?;
        let is_same = shape(&output) == shape(page);
        is_same.then_some(()).ok_or(output)
    });
    same.unwrap_or_else(|output| panic!("the page shows\n{page}\nbut the output was:\n{output}"));
}

/// Waits until `muster doctor` on `db1` reports a problem with `db3` that contains `words`.
fn until_doctor_reports_db3(hosts: &Hosts, words: &str) {
    let reported = wait::until(TIMEOUT, || {
        let report = hosts.run("db1", "muster doctor");
        // The exit status is nonzero if a check fails.
        let report = report.unwrap_or_else(|report| report);
        let mut lines = report.lines().filter(|line| !line.starts_with("ok"));
        let is_reported = lines.any(|line| line.contains("db3") && line.contains(words));
        is_reported.then_some(()).ok_or(report)
    });
    reported.unwrap_or_else(|report| panic!("the doctor does not say that db3 {words}:\n{report}"));
}

/// Waits until the cluster has three voters and a coordinator, so that no event of its formation
/// is still to come.
fn until_all_vote(hosts: &Hosts) {
    let check = "curl --silent --unix-socket /run/muster/muster.sock http://muster/metrics \
                 | grep 'muster_fault_tolerance 1' && muster members --consistent";
    let formed = wait::until(TIMEOUT, || hosts.run("db1", check).map(drop));
    formed.expect("all three hosts vote");
}

/// Waits until `db1` has an event subscriber.
fn until_watched(hosts: &Hosts) {
    let ask = "curl --silent --unix-socket /run/muster/muster.sock http://muster/metrics \
               | grep 'muster_subscribers 1'";
    let watched = wait::until(TIMEOUT, || hosts.run("db1", ask).map(drop));
    watched.expect("`muster watch` finds the agent");
}
