//! An agent that is too old is named in the error, and gives no wrong result.

use muster_client::{AsyncClient, Client, Error, WantedLock};

use crate::peer::{Peer, Step, block_on, json, problem};
use crate::resume::lines;

/// An agent that sends this response, and then its version.
fn agent(response: String, version: &str) -> Peer {
    let status = json("200 OK", &format!(r#"{{"version":"{version}"}}"#));
    Peer::new([response, status].map(Step::Sends))
}

#[test]
fn an_unknown_route_or_parameter_or_a_missing_field_names_an_old_agent() {
    for response in [
        problem("404 Not Found", "no-such-route"),
        problem("400 Bad Request", "invalid-request"),
        json("200 OK", "{}"),
    ] {
        let [one, other] = [(); 2].map(|()| agent(response.clone(), "0.6.0"));
        let blocking = Client::at(one.socket()).members(&[]);
        let task = block_on(AsyncClient::at(other.socket()).members(&[]));
        for (result, peer) in [(blocking, one), (task, other)] {
            let error = result.expect_err("the request fails");
            let expected = format!(
                "the agent at {} runs version 0.6.0, but this library needs 0.7 or later: upgrade \
                 the agent",
                peer.socket().display()
            );
            assert_eq!(error.to_string(), expected);
            assert!(!error.is_transient());
            assert!(peer.requests()[1].starts_with("GET /v1/status "));
        }
    }
}

#[test]
fn a_rejection_by_a_supported_agent_stays_a_rejection() {
    for version in ["0.7.0", "0.10.1", "1.0.0", "unknown"] {
        let peer = agent(problem("400 Bad Request", "invalid-request"), version);
        let error = Client::at(peer.socket()).members(&[]).unwrap_err();
        assert!(error.is_problem("invalid-request"), "{version}: {error}");
    }
}

#[test]
fn an_app_without_an_id_is_not_attached() {
    let up = serde_json::json!({"member": "n1", "name": "web", "state": "up", "attachment": 7});
    let peer = agent(lines(&[up]), "0.5.0");
    let error = Client::at(peer.socket()).attach("web", None).unwrap_err();
    assert_eq!(error.unsupported_agent(), Some("0.5.0"), "{error}");
}

#[test]
fn a_lease_without_a_grace_period_is_not_held() {
    let held = serde_json::json!({"state": "held", "token": 7, "until": 1e9, "lease_ms": 3000});
    let peer = Peer::new([Step::Sends(lines(&[held]))]);
    let lock = Client::at(peer.socket()).lock_lines(&WantedLock::new("job"));
    let first = lock.expect("the request is accepted").next();
    assert!(
        matches!(first, Some(Err(Error::OtherVersion { .. }))),
        "{first:?}"
    );
}
