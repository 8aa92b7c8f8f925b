//! Starts the servers of etcd and ZooKeeper. The members are their clients (`store_client.py`).

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};

use muster_tests::{Network, loopback};

use crate::peer::Program;

#[path = "../failover/servers.rs"]
mod command_lines;

pub(crate) const SERVERS: usize = 3;

/// How many servers the program needs in addition to the members.
pub(crate) fn servers(program: Program) -> usize {
    match matches!(program, Program::Etcd | Program::Zookeeper) {
        true => SERVERS,
        false => 0,
    }
}

/// Starts the program's servers, if any. Their addresses follow those of the members.
pub(crate) fn start(
    program: Program,
    network: &Network,
    members: usize,
    folder: &Path,
) -> Vec<Child> {
    let numbers = 1..=servers(program);
    let address = |number| loopback::address(members + number).into();
    let addresses: Vec<_> = numbers.clone().map(address).collect();
    let server = |number: usize| {
        let folder = folder.join(format!("s{number}"));
        fs::create_dir_all(&folder).expect("the run's folder can be written");
        let words = match program == Program::Etcd {
            true => command_lines::etcd(number, &addresses, &folder),
            false => command_lines::zookeeper(number, &addresses, &folder),
        };
        let mut command = network.command(members + number);
        command.args(words).stdin(Stdio::null());
        let silent = command.stdout(Stdio::null()).stderr(Stdio::null());
        silent.spawn().expect("util-linux is installed")
    };
    numbers.map(server).collect()
}
