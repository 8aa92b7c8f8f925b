//! The harness injects faults into both layouts of a network, and removes only what it created.

use std::net::{IpAddr, UdpSocket};
use std::panic;
use std::process::Command;

use muster_tests::{Cut, Network, Running, is_alive, loopback, named, stdout, wait_for};

/// Starts a process that is no descendant of the test.
fn daemon(network: &Network) -> u32 {
    let script = "sleep 600 >/dev/null 2>&1 & echo $!";
    let printed = stdout(network.command(1).args(["sh", "-c", script]));
    printed.trim().parse().expect("a process id")
}

#[test]
fn a_panic_kills_the_processes_of_its_own_network_only() {
    let (failing, other) = (Network::new(1), Network::new(1));
    let daemons = [&failing, &other].map(daemon);
    let outcome = panic::catch_unwind(move || {
        let _network = failing;
        panic!("as a failing test does");
    });
    assert!(outcome.is_err());
    assert_eq!(daemons.map(is_alive), [false, true]);
}

#[test]
fn dropping_a_process_kills_its_descendants() {
    let shell = Running::start(Command::new("sh").args(["-c", "setsid sleep 600 & wait"]));
    let descendant = named(shell.pid(), "sleep");
    drop(shell);
    assert!(!is_alive(descendant));
}

#[test]
fn a_fault_has_the_same_effect_in_both_layouts() {
    let on_switch = [1, 2].map(|host| Network::ipv4(host, false));
    let on_loopback = [1, 2].map(|host| IpAddr::from(loopback::address(host)));
    for (network, ips) in [
        (Network::new(2), on_switch),
        (Network::loopback(2), on_loopback),
    ] {
        let bind = |host: usize| network.inside(host, || UdpSocket::bind((ips[host - 1], 7)));
        let [sender, receiver] = [1, 2].map(|host| bind(host).expect("a free port"));
        receiver.set_read_timeout(Some(crate::TIMEOUT)).unwrap();
        let send = |text: &str| sender.send_to(text.as_bytes(), (ips[1], 7)).unwrap();
        let assert_delivers = || {
            let sent = send("delivered");
            assert_eq!(receiver.recv(&mut [0; 16]).unwrap(), sent);
        };
        network.impose(&[
            Cut::Datagrams(vec![2], vec![1]),
            Cut::OutgoingLoss(vec![1], 0),
        ]);
        assert_delivers();
        network.impose(&[Cut::Datagrams(vec![1], vec![2])]);
        send("lost");
        wait_for("the drop", String::new, || {
            (network.dropped_packets() == 1).then_some(())
        });
        network.heal();
        assert_delivers();
    }
}
