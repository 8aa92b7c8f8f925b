//! The command lines of etcd and ZooKeeper servers with default settings. `tests/bench/peers`
//! uses them too. Servers are numbered from 1, and `folder` is the data directory.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

pub(crate) fn etcd(number: usize, addresses: &[IpAddr], folder: &Path) -> Vec<String> {
    let all = (1..).zip(addresses);
    let all: Vec<String> = all
        .map(|(of, address)| format!("s{of}=http://{address}:2380"))
        .collect();
    let (all, data) = (all.join(","), folder.display());
    let url = format!("http://{}", addresses[number - 1]);
    let words = format!(
        "etcd --name s{number} --data-dir {data} --initial-cluster {all} \
         --listen-peer-urls {url}:2380 --initial-advertise-peer-urls {url}:2380 \
         --listen-client-urls {url}:2379 --advertise-client-urls {url}:2379"
    );
    words.split(' ').map(str::to_owned).collect()
}

pub(crate) fn zookeeper(number: usize, addresses: &[IpAddr], folder: &Path) -> Vec<String> {
    let all = (1..).zip(addresses);
    let all: Vec<String> = all
        .map(|(of, address)| format!("server.{of}={address}:2888:3888\n"))
        .collect();
    // Debian's default settings, plus permission to use the `srvr` command.
    let settings = format!(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\nclientPort=2181\nclientPortAddress={}\n\
         dataDir={}\nadmin.enableServer=false\n4lw.commands.whitelist=srvr\n{}",
        addresses[number - 1],
        folder.display(),
        all.concat()
    );
    let file = folder.join("zoo.cfg");
    let written = fs::write(&file, settings)
        .and_then(|()| fs::write(folder.join("myid"), number.to_string()));
    written.expect("the run's folder can be written");
    let main = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
    let words = ["java", "-cp", "/etc/zookeeper/conf:/usr/share/java/*", main];
    let file = file.display().to_string();
    words.map(str::to_owned).into_iter().chain([file]).collect()
}
