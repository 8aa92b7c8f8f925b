//! Packet loss.

use std::time::Duration;

use muster_tests::{Cluster, Cut, Options};

use crate::TIMEOUT;

#[test]
fn losing_a_quarter_of_all_datagrams_makes_no_member_unreachable() {
    let cluster = Cluster::formed(Options::default());
    let marks = cluster.marks();
    cluster.network().impose(&[Cut::UdpLoss(25)]);
    cluster.hold(Duration::from_secs(60), "under loss", |cluster| {
        cluster.logged_only_for(&marks, "member-unreachable", &[])?;
        cluster.logged_only_for(&marks, "member-dead", &[])
    });
    let dropped_packets = cluster.network().dropped_packets();
    println!("{dropped_packets} datagrams were lost");
    assert!(
        dropped_packets > 30,
        "each member sends a datagram a second: {dropped_packets} were lost"
    );
    cluster.network().heal();
    cluster.wait(TIMEOUT, "all see all afterwards", Cluster::all_see_all);
    cluster.wait_all_agree();
}
