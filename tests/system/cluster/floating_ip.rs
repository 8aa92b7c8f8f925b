//! The manual's recipe for a floating IP address.

use std::path::Path;
use std::process::Stdio;

use muster_tests::{Cluster, Cut, Options, Running, muster_binary, signal, signal_group, stdout};
use rustix::process::Signal;

use crate::TIMEOUT;

/// An address, and the interface that it floats on.
type Floating = (&'static str, &'static str);

/// The candidates are the other hosts.
const CLIENT: usize = 5;

fn ip(cluster: &Cluster, host: usize, words: &str) -> String {
    let mut command = cluster.network().command(host);
    stdout(command.arg("ip").args(words.split(' ')))
}

/// Runs the command line of the manual, in a process group of its own.
fn candidate(cluster: &Cluster, host: usize, (address, interface): Floating) -> Running {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manual = std::fs::read_to_string(root.join("docs/locks.md")).expect("the manual");
    let line = manual
        .lines()
        .find(|line| line.starts_with("muster lock vip"));
    let line = line
        .expect("the recipe")
        .replace("10.0.0.100", address)
        .replace("eth0", interface);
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
fn next_owner(cluster: &Cluster, earlier: usize, (address, interface): Floating) -> usize {
    let has_it =
        |host: &usize| !ip(cluster, *host, &format!("address show to {address}")).is_empty();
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
        let link = ip(
            cluster,
            owner.get(),
            &format!("-brief link show {interface}"),
        );
        let known = ip(cluster, CLIENT, &format!("neighbour show {address}"));
        let hardware = link.split_whitespace().nth(2).expect("a hardware address");
        known.contains(hardware).then_some(()).ok_or(known)
    });
    owner.get()
}

/// The client sends nothing, so only an announcement can update its entry for the address.
fn compete(cluster: &Cluster, floating @ (address, interface): Floating) -> Vec<Running> {
    ip(
        cluster,
        CLIENT,
        &format!("neighbour add {address} lladdr 02:00:00:00:00:99 dev {interface} nud stale"),
    );
    (1..CLIENT)
        .map(|host| candidate(cluster, host, floating))
        .collect()
}

/// The agents keep their own interface, so the lease does not end. Only one standby keeps its link.
fn moves_off_a_dead_link(address: &'static str) {
    let (cluster, floating) = (Cluster::formed(Options::of(CLIENT)), (address, "eth1"));
    ip(
        &cluster,
        CLIENT,
        "link add eth1 up type bridge mcast_snooping 0",
    );
    for host in 1..CLIENT {
        let namespace = cluster.network().namespace(host).path();
        let peer = format!("peer name eth1 netns {}", namespace.display());
        ip(
            &cluster,
            CLIENT,
            &format!("link add port{host} up master eth1 type veth {peer}"),
        );
        ip(&cluster, host, "link set eth1 up");
    }
    let _candidates = compete(&cluster, floating);
    let first = next_owner(&cluster, 0, floating);
    let intact = if first == CLIENT - 1 { 1 } else { CLIENT - 1 };
    for host in (1..CLIENT).filter(|host| *host != intact) {
        ip(&cluster, CLIENT, &format!("link set port{host} down"));
    }
    assert_eq!(next_owner(&cluster, first, floating), intact);
}

#[test]
fn an_ipv4_address_moves_off_a_dead_link() {
    moves_off_a_dead_link("10.78.0.100");
}

#[test]
fn an_ipv6_address_moves_off_a_dead_link() {
    moves_off_a_dead_link("fd78::100");
}

#[test]
fn the_address_is_on_one_host_after_a_kill_a_hang_and_a_partition() {
    let (cluster, floating) = (
        Cluster::formed(Options::of(CLIENT)),
        ("10.77.0.100", "eth0"),
    );
    let candidates = compete(&cluster, floating);
    let wrapper = |host: usize| candidates[host - 1].pid();

    let first = next_owner(&cluster, 0, floating);
    signal_group(wrapper(first), Signal::KILL);

    let second = next_owner(&cluster, first, floating);
    signal_group(wrapper(second), Signal::STOP);
    signal(wrapper(second), Signal::CONT);

    let third = next_owner(&cluster, second, floating);
    cluster
        .network()
        .impose(&[Cut::Incoming(vec![third]), Cut::Outgoing(vec![third])]);
    next_owner(&cluster, third, floating);
}
