//! Apps stay attached for as long as their handle exists.

use muster_client::{AsyncClient, AttachmentState, Client, Error};

use crate::peer::{Peer, Step, block_on, problem};

const HEAD: &str =
    "HTTP/1.1 200 OK\r\nmuster-app-id: 1.7\r\ncontent-type: application/x-ndjson\r\n\r\n";
const UP: &str = "{\"member\":\"n1\",\"name\":\"web\",\"state\":\"up\",\"attachment\":7,\
                  \"resume\":\"first\"}\n";
const DOWN: &str = "{\"member\":\"n1\",\"name\":\"web\",\"state\":\"down\",\"attachment\":7,\
                    \"ended\":\"exited\",\"status\":3}\n";

#[test]
fn an_app_is_up_while_its_handle_exists() {
    // The empty line is a keepalive.
    let peer = Peer::new([
        Step::SendsAndWaits(format!("{HEAD}{UP}\n")),
        Step::SendsAndWaits(format!("{HEAD}{UP}")),
    ]);
    let socket = peer.socket();
    let mut web = Client::at(&socket)
        .attach("web", None)
        .expect("it is attached");
    assert_eq!(web.attachment(), 7);
    assert!(web.check().expect("the app is up").is_none());
    drop(web);
    let web = block_on(AsyncClient::at(&socket).attach("my app", Some(17)));
    assert_eq!(web.expect("it is attached").attachment(), 7);
    let requests = peer.requests();
    assert!(
        requests[0].starts_with("POST /v1/apps/web HTTP/1.1\r\n"),
        "{requests:?}"
    );
    assert!(
        requests[1].starts_with("POST /v1/apps/my%20app HTTP/1.1\r\n"),
        "{requests:?}"
    );
    assert!(
        requests[1].ends_with("\r\n\r\n{\"pid\":17}"),
        "{requests:?}"
    );
}

#[test]
fn an_exit_is_reported_and_a_lost_agent_is_an_error() {
    let ends = Step::SendsBytewise(format!("{HEAD}{UP}\n{DOWN}"));
    let peer = Peer::new([ends.clone(), ends, Step::Sends(format!("{HEAD}{UP}"))]);
    let client = Client::at(peer.socket());
    let ended = client.attach("web", None).and_then(|mut web| web.ended());
    assert_eq!(ended.expect("the end is reported").status, Some(3));
    let ended = block_on(async {
        let mut web = AsyncClient::at(client.socket()).attach("web", None).await?;
        web.ended().await
    });
    assert_eq!(
        ended.expect("the end is reported").ended.as_deref(),
        Some("exited")
    );
    let lost = client.attach("web", None).and_then(|mut web| web.ended());
    assert!(matches!(lost, Err(Error::Broken { .. })));
}

#[test]
fn it_is_attached_again_with_the_last_resume_value_until_its_name_is_taken() {
    let second = UP.replace("first", "second");
    let third = UP.replace("first", "third").replace('7', "2");
    let peer = Peer::new([
        Step::Sends(format!("{HEAD}{UP}{second}")),
        Step::Sends(problem("503 Service Unavailable", "stopping")),
        Step::Sends(format!("{HEAD}{third}")),
        Step::Sends(problem("409 Conflict", "app-attached")),
    ]);
    let web = Client::at(peer.socket()).attach("web", Some(17));
    let mut web = web.expect("it is attached");
    let error = web.ended().expect_err("its name is taken").to_string();
    assert!(error.contains("cannot attach the app again"), "{error}");
    assert_eq!(
        (web.state(), web.attachment()),
        (AttachmentState::Detached, 2)
    );
    for (requests, resume) in peer
        .requests()
        .iter()
        .zip(["new", "second", "second", "third"])
    {
        assert!(
            requests.contains(&format!("\r\nmuster-resume: {resume}\r\n")),
            "{requests}"
        );
        assert!(requests.ends_with("{\"pid\":17}"), "{requests}");
    }
}

#[test]
fn a_failed_attach_reports_its_cause() {
    for (answer, wanted) in [
        (
            problem("409 No", "app-attached"),
            "the agent rejected the request: this is why",
        ),
        (
            "HTTP/1.1 200 OK\r\n\r\n{}\n".to_owned(),
            "it does not support apps",
        ),
        (HEAD.to_owned(), "the app's request was closed"),
        (format!("{HEAD}{}", "x".repeat(600_000)), "is too long"),
    ] {
        let peer = Peer::new([Step::Sends(answer)]);
        let refused = Client::at(peer.socket()).attach("web", None);
        let refused = refused.expect_err("it is not attached").to_string();
        assert!(refused.contains(wanted), "{wanted}: {refused}");
    }
}

#[test]
fn a_write_has_the_latest_app_id_even_after_the_handle_is_closed() {
    let head = |id| HEAD.replace("1.7", id);
    let peer = Peer::new([
        Step::Sends(head("1.7") + UP),
        Step::Sends(head("2.1") + UP + DOWN),
        Step::Sends(problem("409 Conflict", "closed")),
    ]);
    let client = Client::at(peer.socket());
    client.attach("web", None).unwrap().ended().unwrap();
    let written = client.write_ledger("web", b"job", 2, None);
    assert!(written.unwrap_err().is_problem("closed"));
    let write = &peer.requests()[2];
    assert!(write.contains("\r\nmuster-app-id: 2.1\r\n"), "{write}");
}

#[test]
fn a_quorum_check_outlasts_a_restart() {
    let peer = Peer::new([Step::SendsAndWaits(format!("{HEAD}{UP}"))]);
    let web = Client::at(peer.socket()).attach("web", None).unwrap();
    // A mock serves one connection at a time, so another one takes over the path.
    let restarted = Peer::new([
        Step::Sends(problem("503 Service Unavailable", "stopping")),
        Step::Sends(problem("503 Service Unavailable", "no-coordinator")),
    ]);
    std::fs::rename(restarted.socket(), peer.socket()).unwrap();
    let checked = web.check_quorum(std::time::Duration::from_secs(60));
    assert!(checked.unwrap_err().is_problem("no-coordinator"));
    assert!(restarted.requests()[1].starts_with("GET /v1/apps/web/quorum "));
}
