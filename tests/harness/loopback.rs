//! A single namespace for all members, each with its own loopback address.
//!
//! All traffic crosses one interface, whose counters see each packet once. Each member also has its
//! own user id, which selects the source address of its unbound connections. A firewall rule for a
//! member's address therefore also matches its outgoing TCP connections.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tempfile::TempDir;

use crate::cleanup;
use crate::network::{Cut, feed};

/// User ids of members count up from here.
const FIRST_USER: usize = 20_000;

/// Routing tables of members count up from here.
const FIRST_TABLE: usize = 1_000;

/// Numbers the namespaces, so that one process can have several.
static CREATED: AtomicUsize = AtomicUsize::new(0);

/// A namespace with only a loopback interface. Dropping it kills the processes in it.
#[derive(Debug)]
pub struct Loopback {
    namespace: String,
}

impl Loopback {
    /// A namespace for that many members, 1 to 250, numbered from 1.
    ///
    /// Panics unless run as root.
    pub fn new(members: usize) -> Loopback {
        assert!((1..=250).contains(&members), "1 to 250 members");
        assert!(
            rustix::process::geteuid().is_root(),
            "network namespaces need root: run this as root"
        );
        cleanup::remove_orphans();
        let namespace = cleanup::owned(&format!("loopback{}", CREATED.fetch_add(1, Relaxed)));
        let add = format!("netns add {namespace}\n");
        feed(Command::new("ip").args(["-batch", "-"]), &add);
        let network = Loopback { namespace };
        // Consult the `local` table last, or it would make 127.0.0.1 every member's source address.
        let mut script = String::from(
            "link set lo up\nrule add pref 30000 lookup local\nrule del pref 0 lookup local\n",
        );
        for member in 1..=members {
            let (user, table) = (FIRST_USER + member, FIRST_TABLE + member);
            let own = Self::address(member);
            let _ = writeln!(
                script,
                "rule add pref 100 uidrange {user}-{user} lookup {table}\n\
                 route add local 127.0.0.0/8 dev lo src {own} table {table}"
            );
        }
        feed(
            Command::new("ip").args(["-n", &network.namespace, "-batch", "-"]),
            &script,
        );
        network
    }

    /// A temporary directory. If this run is killed, a later run removes it.
    pub fn folder(&self) -> TempDir {
        let prefix = cleanup::owned("run-");
        let folder = tempfile::Builder::new().prefix(&prefix).tempdir();
        folder.expect("the temporary folder can be written")
    }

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

    /// A command that runs as this member, can access all files, and is killed when this thread
    /// exits.
    pub fn command(&self, member: usize) -> Command {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.namespace, "setpriv", "--reuid"])
            .arg(Self::user(member).to_string())
            .args(["--clear-groups", "--pdeathsig", "KILL"])
            .args([
                "--inh-caps=+dac_override",
                "--ambient-caps=+dac_override",
                "--",
            ]);
        command
    }

    /// Replaces the current faults. Packets are dropped on arrival, so senders see no error.
    pub fn impose(&self, cuts: &[Cut]) {
        let rules: String = cuts.iter().map(|cut| cut.rules(from, to)).collect();
        let chain = "type filter hook prerouting priority 0; policy accept;";
        let script = format!(
            "flush ruleset\ntable ip faults {{\n chain arriving {{\n {chain}\n{rules} }}\n}}\n"
        );
        self.load(&script);
    }

    /// Drops this percentage of the packets that these members send.
    pub fn lose_outgoing(&self, percent: u8, members: &[usize]) {
        let from = addresses(members);
        self.load(&format!(
            "flush ruleset\ntable ip faults {{\n chain arriving {{\n \
             type filter hook prerouting priority 0; policy accept;\n \
             ip saddr {from} numgen random mod 100 < {percent} counter drop\n }}\n}}\n"
        ));
    }

    fn load(&self, script: &str) {
        feed(
            Command::new("ip").args(["netns", "exec", &self.namespace, "nft", "-f", "-"]),
            script,
        );
    }
}

impl Drop for Loopback {
    fn drop(&mut self) {
        cleanup::remove(&self.namespace);
    }
}

fn addresses(members: &[usize]) -> String {
    let all: Vec<String> = members
        .iter()
        .map(|&member| Loopback::address(member).to_string())
        .collect();
    format!("{{ {} }}", all.join(", "))
}

fn from(members: &[usize]) -> String {
    format!("ip saddr {}", addresses(members))
}

fn to(members: &[usize]) -> String {
    format!("ip daddr {}", addresses(members))
}
