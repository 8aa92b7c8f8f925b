//! Apps stay attached for as long as their handle exists.

use muster_client::{AsyncClient, AttachmentState, Client, Error};

use crate::peer::{Does, Peer, block_on, problem};

const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n\r\n";
const UP: &str = "{\"member\":\"n1\",\"name\":\"web\",\"state\":\"up\",\"attachment\":7,\
                  \"resume\":\"first\"}\n";
const DOWN: &str = "{\"member\":\"n1\",\"name\":\"web\",\"state\":\"down\",\"attachment\":7,\
                    \"ended\":\"exited\",\"status\":3}\n";

#[test]
fn an_app_is_up_as_long_as_what_attached_it() {
    // The empty line is a keepalive.
    let peer = Peer::new([
        Does::Holds(format!("{HEAD}{UP}\n")),
        Does::Holds(format!("{HEAD}{UP}")),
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
    let asked = peer.asked();
    assert!(
        asked[0].starts_with("POST /v1/apps/web HTTP/1.1\r\n"),
        "{asked:?}"
    );
    assert!(
        asked[1].starts_with("POST /v1/apps/my%20app HTTP/1.1\r\n"),
        "{asked:?}"
    );
    assert!(asked[1].ends_with("\r\n\r\n{\"pid\":17}"), "{asked:?}");
}

#[test]
fn its_end_is_told_and_an_agent_that_goes_away_is_an_error() {
    let ends = Does::Stutters(format!("{HEAD}{UP}\n{DOWN}"));
    let peer = Peer::new([ends.clone(), ends, Does::Says(format!("{HEAD}{UP}"))]);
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
        Does::Says(format!("{HEAD}{UP}{second}")),
        Does::Says(problem("503 Service Unavailable", "stopping")),
        Does::Says(format!("{HEAD}{third}")),
        Does::Says(problem("409 Conflict", "app-attached")),
    ]);
    let web = Client::at(peer.socket()).attach("web", Some(17));
    let mut web = web.expect("it is attached");
    let error = web.ended().expect_err("its name is taken").to_string();
    assert!(error.contains("cannot attach the app again"), "{error}");
    assert_eq!(
        (web.state(), web.attachment()),
        (AttachmentState::Detached, 2)
    );
    for (asked, resume) in peer
        .asked()
        .iter()
        .zip(["new", "second", "second", "third"])
    {
        assert!(
            asked.contains(&format!("\r\nmuster-resume: {resume}\r\n")),
            "{asked}"
        );
        assert!(asked.ends_with("{\"pid\":17}"), "{asked}");
    }
}

#[test]
fn who_attaches_nothing_says_why() {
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
        let peer = Peer::new([Does::Says(answer)]);
        let refused = Client::at(peer.socket()).attach("web", None);
        let refused = refused.expect_err("it is not attached").to_string();
        assert!(refused.contains(wanted), "{wanted}: {refused}");
    }
}
