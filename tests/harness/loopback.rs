//! The layout of [`Network::loopback`](crate::Network::loopback): one namespace, and a loopback
//! address per member.
//!
//! All traffic crosses one interface, whose counters see each packet once. Each member also has its
//! own user id, which selects the source address of its unbound connections. A firewall rule for a
//! member's address therefore also matches its outgoing TCP connections.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::process::Command;

use crate::Namespace;
use crate::fault::Firewall;

/// User ids of members count up from here.
const FIRST_USER: usize = 20_000;

/// Routing tables of members count up from here.
const FIRST_TABLE: usize = 1_000;

/// Packets are dropped on arrival, so senders see no error.
pub(crate) const FIREWALL: Firewall = Firewall {
    family: "ip",
    hook: "prerouting",
    from: "ip saddr",
    to: "ip daddr",
    host: |member| address(member).to_string(),
};

/// The address of a member.
pub fn address(member: usize) -> Ipv4Addr {
    Ipv4Addr::new(
        127,
        1,
        0,
        u8::try_from(member).expect("at most 250 members"),
    )
}

/// The user that a member runs as.
pub fn user(member: usize) -> u32 {
    u32::try_from(FIRST_USER + member).expect("at most 250 members")
}

/// Adds the routes of that many members.
pub(crate) fn build(hub: &Namespace, members: usize) {
    // Consult the `local` table last, or it would make 127.0.0.1 every member's source address.
    let mut script =
        String::from("rule add pref 30000 lookup local\nrule del pref 0 lookup local\n");
    for member in 1..=members {
        let (user, table) = (FIRST_USER + member, FIRST_TABLE + member);
        let own = address(member);
        let _ = writeln!(
            script,
            "rule add pref 100 uidrange {user}-{user} lookup {table}\n\
             route add local 127.0.0.0/8 dev lo src {own} table {table}"
        );
    }
    hub.ip(&script);
}

/// Makes `setpriv` run its command as this member, with access to all files.
pub(crate) fn impersonate(setpriv: &mut Command, member: usize) {
    setpriv.args(["--clear-groups", "--reuid", &user(member).to_string()]);
    setpriv.args(["--inh-caps=+dac_override", "--ambient-caps=+dac_override"]);
}
