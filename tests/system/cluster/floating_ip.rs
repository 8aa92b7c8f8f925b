//! The manual's recipe for a floating IP address.

use std::path::Path;
use std::process::Stdio;

use muster_tests::{Cluster, Cut, Options, Running, muster_binary, signal, signal_group, stdout};
use rustix::process::Signal;

use crate::TIMEOUT;

const ADDRESS: &str = "10.77.0.100";

/// The candidates are the other hosts.
const CLIENT: usize = 5;

fn ip(cluster: &Cluster, host: usize, words: &str) -> String {
    let mut command = cluster.network().command(host);
    stdout(command.arg("ip").args(words.split(' ')))
}

/// Runs the command line of the manual, in a process group of its own.
fn candidate(cluster: &Cluster, host: usize) -> Running {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manual = std::fs::read_to_string(root.join("docs/locks.md")).expect("the manual");
    let line = manual
        .lines()
        .find(|line| line.starts_with("muster lock vip"));
    let line = line.expect("the recipe").replace("10.0.0.100", ADDRESS);
    let line = line.replacen("muster", "exec \"$0\"", 1);
    let mut command = cluster.network().command(host);
    command.args(["sh", "-c", &line]);
    command
        .arg(muster_binary())
        .env("MUSTER_SOCKET", cluster.host(host).socket());
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let command = command
        .current_dir(root.join("bindings/shell"))
        .stdin(Stdio::null());
    Running::spawn(command)
}

/// Waits until another host has the address and the client knows that. No two hosts ever have it.
fn next_owner(cluster: &Cluster, earlier: usize) -> usize {
    let has_it =
        |host: &usize| !ip(cluster, *host, &format!("address show to {ADDRESS}/32")).is_empty();
    let owner = std::cell::Cell::new(0);
    cluster.wait(TIMEOUT, "the client follows the address", |_| {
        // The hosts are read one after the other, but the address is on none for longer than that.
        let owners: Vec<usize> = (1..CLIENT).filter(has_it).collect();
        assert!(owners.len() <= 1, "{owners:?} have the address");
        owner.set(
            owners
                .into_iter()
                .find(|host| *host != earlier)
                .ok_or("it has not moved")?,
        );
        let link = ip(cluster, owner.get(), "-brief link show eth0");
        let known = ip(cluster, CLIENT, &format!("neighbour show {ADDRESS}"));
        let hardware = link.split_whitespace().nth(2).expect("a hardware address");
        known.contains(hardware).then_some(()).ok_or(known)
    });
    owner.get()
}

#[test]
fn the_address_is_on_one_host_after_a_kill_a_hang_and_a_partition() {
    let cluster = Cluster::formed(Options::of(CLIENT));
    // The client sends nothing, so only an announcement can update this entry.
    ip(
        &cluster,
        CLIENT,
        &format!("neighbour add {ADDRESS} lladdr 02:00:00:00:00:99 dev eth0 nud stale"),
    );
    let candidates: Vec<Running> = (1..CLIENT).map(|host| candidate(&cluster, host)).collect();
    let wrapper = |host: usize| candidates[host - 1].pid();

    let first = next_owner(&cluster, 0);
    signal_group(wrapper(first), Signal::KILL);

    let second = next_owner(&cluster, first);
    signal_group(wrapper(second), Signal::STOP);
    signal(wrapper(second), Signal::CONT);

    let third = next_owner(&cluster, second);
    cluster
        .network()
        .impose(&[Cut::Incoming(vec![third]), Cut::Outgoing(vec![third])]);
    next_owner(&cluster, third);
}
