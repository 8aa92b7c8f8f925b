//! The rules behind the typed handles, and the repairs of the older iterators.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use muster_client::{
    AsyncClient, Call, Client, Error, LossReason, Outcome, WantedLock, WantedShards, operations,
};
use serde_json::{Value, json};

use crate::peer::{Peer, Step, block_on, json, problem};
use crate::resume::{lines, now};

const LONG: Duration = Duration::from_secs(60);

/// A grant whose holder must begin to stop after this many seconds.
fn held(token: u64, seconds: f64) -> Value {
    json!({"state": "held", "token": token, "until": now() + seconds + 1.0, "grace_ms": 1000})
}

fn offer(id: u64) -> Value {
    json!({"id": id, "from": "m1", "topic": "stop", "left_ms": 5000, "begin_by": 1e12})
}

fn unavailable(word: &str) -> Step {
    Step::Sends(problem("503 Service Unavailable", word))
}

#[test]
fn the_lines_of_a_lock_end_with_its_lease_although_the_agent_is_silent() {
    let peer = Peer::new([Step::SendsAndWaits(lines(&[held(7, 0.05)]))]);
    let all = Client::at(peer.socket()).lock_lines(&WantedLock::new("job"));
    let states = all.unwrap().map(|line| line.unwrap().state);
    assert_eq!(Vec::from_iter(states), ["held", "lost"]);
}

#[test]
fn acquire_outlasts_a_restart_and_skips_an_expired_grant() {
    let peer = Peer::new([
        Step::Sends(lines(&[json!({"state": "waiting"})])),
        unavailable("not-ready"),
        Step::SendsAndWaits(lines(&[held(7, -0.5)])),
        Step::SendsAndWaits(lines(&[held(8, 600.0)])),
    ]);
    let request = Client::at(peer.socket())
        .request_lock(&WantedLock::new("job"))
        .unwrap();
    let lock = request.wait(LONG).unwrap().unwrap();
    assert_eq!((lock.token(), lock.reason()), (8, None));
    assert!(matches!(request.wait(LONG), Err(Error::Invalid(_))));
    request.cancel();
    assert_eq!(lock.wait_for_loss(LONG), Some(LossReason::Released));
    assert_eq!(peer.requests().len(), 4);
}

#[test]
fn a_timeout_during_the_wait_is_the_same_error_as_before_it() {
    let refused = json!({"state": "refused", "reason": "held", "detail": "m3 holds it"});
    let peer = Peer::new([Step::Sends(lines(&[json!({"state": "waiting"}), refused]))]);
    let wanted = WantedLock::new("job").within(LONG);
    let error = Client::at(peer.socket()).acquire(&wanted).unwrap_err();
    assert!(error.is_problem("lock-held") && error.to_string().contains("m3"));
}

#[test]
fn an_inbox_reports_a_restart_once_and_continues() {
    let restarting = || {
        let [first, second] = [1, 2].map(|id| lines(&[offer(id)]));
        Peer::new([
            Step::Sends(first),
            unavailable("stopping"),
            Step::SendsAndWaits(second),
        ])
    };
    let peers = [restarting(), restarting()];
    let [first, second] = peers.each_ref().map(|peer| Client::at(peer.socket()));
    let (inbox, consumer) = (
        first.inbox("stop").unwrap(),
        second.consume("stop").unwrap(),
    );
    let ids = inbox
        .take(3)
        .chain(consumer.take(3))
        .map(|call| Some(call.ok()?.id));
    assert_eq!(Vec::from_iter(ids), [Some(1), None, Some(2)].repeat(2));
}

#[test]
fn requests_and_calls_wait_for_a_busy_agent_but_a_call_that_was_sent_is_not_repeated() {
    let peer = Peer::new([
        unavailable("too-many-connections"),
        Step::Sends(json("200 OK", r#"{"locks":[]}"#)),
        unavailable("too-many-waiting"),
        Step::Sends(String::new()),
    ]);
    let client = Client::at(peer.socket());
    let locks = client.start(&operations::locks()).unwrap().wait(LONG);
    assert_eq!(locks.unwrap().unwrap().locks, []);
    let outcome = client.invoke(&Call::new("m3", "stop")).unwrap();
    assert_eq!(outcome, Outcome::Unknown("agent-gone".into()));
}

#[test]
fn a_live_list_omits_members_that_are_gone_or_vanished_before_their_admission() {
    let member = |name, state, verdict: Option<&str>| {
        json!({"name": name, "state": state, "verdict": verdict, "addr": "10.0.0.1:1", "since": "",
            "instance": 1, "incarnation": 0, "view": 1, "tags": {}, "voter": false, "self": false})
    };
    let members = [
        member("cut-off", "unreachable", Some("up")),
        member("dead", "dead", Some("dead")),
        member("joining", "alive", None),
        member("vanished", "unreachable", None),
    ];
    let reset = json!({"type": "reset", "cursor": "7.1", "time": "", "view": 1, "epoch": 1,
        "reason": "", "members": members});
    let head = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
    let peer = Peer::new([Step::Sends(format!(
        "{head}event: reset\ndata: {reset}\n\n"
    ))]);
    let list = Client::at(peer.socket()).live_members().unwrap().current();
    assert!(list.iter().map(|of| &of.name).eq(["cut-off", "joining"]));
}

/// Polls without a break, so it usually sees the expiry of the lease before the library's thread.
fn assert_ready_at_expiry(grant: &Value, loss: impl Future) {
    let stop_at = grant["until"].as_f64().expect("it is a grant") - 1.0;
    let (mut loss, mut context) = (pin!(loss), Context::from_waker(Waker::noop()));
    let mut before = now();
    while loss.as_mut().poll(&mut context).is_pending() {
        assert!(before <= stop_at, "it is pending after the lease");
        before = now();
    }
}

#[test]
fn async_work_takes_no_step_after_the_lease_of_its_lock() {
    let grant = held(7, 3.0);
    let peer = Peer::new([Step::SendsAndWaits(lines(std::slice::from_ref(&grant)))]);
    let wanted = WantedLock::new("job").within(LONG);
    let lock = block_on(AsyncClient::at(peer.socket()).acquire(&wanted)).unwrap();
    assert_ready_at_expiry(&grant, lock.lost());
    assert_eq!(block_on(lock.run(async {})), Err(LossReason::NotRenewed));
}

#[test]
fn async_work_takes_no_step_after_the_lease_of_its_shard() {
    let mut grant = held(7, 3.0);
    grant["state"] = json!("acquired");
    grant["shards"] = json!([{"shard": 0, "token": 7}]);
    let joined = json!({"state": "joined", "session": "s", "worker": "w"});
    let peer = Peer::new([Step::SendsAndWaits(lines(&[joined, grant.clone()]))]);
    let mut worker = Client::at(peer.socket())
        .worker(&WantedShards::new("orders", 1))
        .unwrap();
    let shard = worker.next().unwrap().unwrap();
    assert_ready_at_expiry(&grant, shard.stopped());
    assert_eq!(block_on(shard.run(async {})), Err(LossReason::NotRenewed));
}
