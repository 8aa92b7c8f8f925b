//! `dig`, and glibc's resolver behind dnsmasq, resolve services.

use std::collections::BTreeSet;
use std::process::Command;

use muster_tests::{Running, attempt, wait};

use crate::TIMEOUT;
use crate::site::{Site, documented, wait_for};

const WEB: &str = "web.service.muster";

/// More A records than fit into 512 bytes, and more SRV records than fit into 1,232.
const MANY: u8 = 60;

fn dig(arguments: &[&str]) -> Result<String, String> {
    let mut dig = Command::new("dig");
    attempt(dig.args(["-r", "@127.0.0.1", "-p", "8600"]).args(arguments))
}

/// Waits for a response whose text contains all these parts.
#[track_caller]
fn assert_response(arguments: &[&str], parts: &[&str]) {
    let result = wait::until(TIMEOUT, || {
        let response = dig(arguments)?;
        let is_expected = parts.iter().all(|part| response.contains(part));
        is_expected.then_some(()).ok_or(response)
    });
    assert!(result.is_ok(), "expected {parts:?}: {result:?}");
}

/// The address and port of each SRV record of `web`, over UDP only.
fn srv_endpoints() -> Result<BTreeSet<String>, String> {
    let endpoint = |record: &str| match record.split_whitespace().collect::<Vec<_>>()[..] {
        [_priority, _weight, port, target] => {
            let address = dig(&["+short", "+ignore", target, "A"])?;
            Ok(format!("{}:{port}", address.trim()))
        }
        _ => Err(format!("not an SRV record: {record}")),
    };
    let records = dig(&["+short", "+ignore", WEB, "SRV"])?;
    records.lines().map(endpoint).collect()
}

/// The addresses from `getaddrinfo`, in a mount namespace whose only name server is dnsmasq.
fn getent(site: &Site, name: &str) -> Result<BTreeSet<String>, String> {
    let script = "mount --bind \"$1\" /etc/resolv.conf && mount --bind \"$2\" /etc/nsswitch.conf \
                  && getent ahosts \"$3\"";
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", script, "sh"]);
    unshare.arg(site.write("resolv.conf", "nameserver 127.0.0.1\n"));
    unshare.arg(site.write("nsswitch.conf", "hosts: dns\n"));
    let found = attempt(unshare.arg(name))?;
    let addresses = found.lines().filter_map(|line| line.split(' ').next());
    Ok(addresses.map(str::to_owned).collect())
}

#[test]
fn dig_follows_the_srv_records() {
    Site::start().assert_follows([8081, 8082], |addr| addr.to_string(), srv_endpoints);
}

#[test]
fn dig_retries_a_large_answer_over_tcp() {
    let site = Site::start();
    site.add_endpoints(MANY);
    let all = format!("ANSWER: {MANY},");
    assert_response(&[WEB, "SRV"], &["Truncated, retrying", "(TCP)", &all]);
    assert_response(&["+ignore", WEB, "SRV"], &[" tc", "ANSWER: 24,"]);
    assert_response(&["+ignore", "+bufsize=8192", WEB, "SRV"], &["(UDP)", &all]);
    assert_response(&[WEB, "A"], &["(UDP)", &all]);
    assert_response(&["+noedns", WEB, "A"], &["(TCP)", &all]);
}

#[test]
fn dig_distinguishes_an_empty_service_from_an_unknown_name() {
    let site = Site::start();
    let no_data = ["status: NOERROR", "ANSWER: 0,", "SOA"];
    let backend = site.serve(1, 8080, &[]);
    assert_response(&[WEB, "A"], &["status: NOERROR", "ANSWER: 1,"]);
    assert_response(&[WEB, "AAAA"], &no_data);
    backend.kill();
    assert_response(&[WEB, "A"], &no_data);
    assert_response(&["other.service.muster"], &["status: NXDOMAIN", "SOA"]);
    assert_response(&["example.test"], &["status: REFUSED"]);
}

#[test]
fn glibc_resolves_services_through_dnsmasq() {
    let site = Site::start();
    let settings = site.write("dnsmasq.conf", &documented("dnsmasq"));
    let mut dnsmasq = Command::new("dnsmasq");
    dnsmasq.args(["--no-daemon", "--no-resolv", "--no-hosts"]);
    let _dnsmasq = Running::start(dnsmasq.arg(format!("--conf-file={}", settings.display())));
    wait_for(["127.2.0.2"], || getent(&site, "n2.node.muster"));
    site.assert_follows(
        [8080; 2],
        |addr| addr.ip().to_string(),
        || getent(&site, WEB),
    );
    let many = site.add_endpoints(MANY);
    wait_for(many.iter().map(|addr| addr.ip()), || getent(&site, WEB));
}
