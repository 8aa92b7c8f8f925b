//! HTTPS checks against an OpenSSL server.

use std::process::Command;

use muster_tests::{Agent, Running, TestDir, stdout};

use crate::check_cases::assert_judged;

#[test]
fn an_https_check_accepts_only_the_certificates_that_it_is_told_to() {
    let dir = TestDir::new();
    let openssl = |line: &str| {
        let mut command = Command::new("openssl");
        command.args(line.split(' ')).current_dir(dir.path());
        command
    };
    let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    stdout(&mut openssl(&format!(
        "{new} -subj /CN=own -keyout own.key -out own.pem"
    )));
    stdout(&mut openssl(&format!(
        "{new} -subj /CN=db -keyout db.key -out db.pem -CA own.pem -CAkey own.key \
         -addext subjectAltName=DNS:db.example -addext basicConstraints=CA:FALSE"
    )));
    let serve = |name: &str| {
        let line = format!("s_server -www -accept 127.0.0.1:0 -cert {name}.pem -key {name}.key");
        let server = Running::start(&mut openssl(&line));
        let line = server
            .stdout
            .line("its address", |line| line.starts_with("ACCEPT"));
        let port = line
            .rsplit(':')
            .next()
            .and_then(|port| port.parse::<u16>().ok());
        (port.expect("a port"), server)
    };
    let ((own, _own), (db, _db)) = (serve("own"), serve("db"));
    let ca = format!("ca_file = '{}'", dir.join("own.pem"));
    let check = |more: &str| format!("http = 'https:/', timeout = '1m', {more}");
    let untrusted = Some("the certificate is not trusted");
    let cases = [
        (own, check("insecure = true"), None),
        (own, check(&ca), None),
        (
            own,
            check(&format!("ca_file = '{}'", dir.join("db.pem"))),
            untrusted,
        ),
        (
            db,
            check(&format!("{ca}, headers = {{ Host = 'db.example:1' }}")),
            None,
        ),
        (db, check(&ca), untrusted),
        // The note depends on whether this machine has any certificates.
        (db, check("headers = { Host = 'db.example' }"), Some("")),
        (
            db,
            check("ca_file = '/missing'"),
            Some("cannot read the CA file"),
        ),
    ];
    assert_judged(&dir, &cases);

    let agent = Agent::start(&dir, "n2");
    let mut attach = agent.ask(&[
        "attach",
        "--name=db",
        "--port",
        &db.to_string(),
        "--check=https:/",
    ]);
    attach.args([
        "--check-header=Host: db.example",
        "--check-ca",
        &dir.join("own.pem"),
        "--",
        "cat",
    ]);
    let _attached = Running::start(&mut attach);
    agent.wait_for_endpoints("db passing");
}
