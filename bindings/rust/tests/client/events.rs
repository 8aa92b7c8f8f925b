//! Event streams across reconnects.

use std::os::fd::AsFd;
use std::thread;
use std::time::Duration;

use muster_client::{AsyncClient, Client, Error, Events, News, StreamData, Waited};
use rustix::event::{PollFd, PollFlags, poll};

use crate::peer::{Peer, Step, block_on, problem};

const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";

/// A `reset` event, which is the type with the fewest fields.
fn reset(cursor: &str) -> String {
    format!(
        "id: {cursor}\nevent: reset\ndata: {{\"cursor\":\"{cursor}\",\"time\":\"t\",\"type\":\
         \"reset\",\"view\":1,\"epoch\":1,\"reason\":\"too-old\",\"members\":[]}}\n\n"
    )
}

fn cursor(received: Result<StreamData, Error>) -> String {
    match received.expect("the event is valid") {
        StreamData::Reset(reset) => reset.cursor,
        StreamData::Event(event) => event.cursor,
    }
}

/// An agent that closes the connection within an event, closes the next one, responds that it is
/// stopping, and then continues.
fn restarting() -> Peer {
    let (first, second) = (reset("7.1"), reset("7.2"));
    Peer::new([
        Step::Sends(format!("{HEAD}{first}{}", &second[..40])),
        Step::Sends(String::new()),
        Step::Sends(problem("503 No", "stopping")),
        Step::SendsBytewise(format!("{HEAD}{second}")),
        Step::SendsAndWaits(format!("{HEAD}{}", reset("7.3"))),
    ])
}

fn assert_resumed(peer: Peer) {
    let sinces = peer.requests().into_iter().map(|requests| {
        let line = requests.lines().next().unwrap_or_default().to_owned();
        line.replace("GET /v1/events?since=", "")
            .replace(" HTTP/1.1", "")
    });
    let sinces: Vec<String> = sinces.collect();
    assert_eq!(sinces, ["7.0", "7.1", "7.1", "7.1", "7.2"]);
}

#[test]
fn no_event_is_lost_across_reconnects() {
    let peer = restarting();
    let events = Client::at(peer.socket())
        .watch(Some("7.0"), &[])
        .expect("connect to the agent");
    let received: Vec<String> = events.take(3).map(cursor).collect();
    assert_eq!(received, ["7.1", "7.2", "7.3"]);
    assert_resumed(peer);

    let peer = restarting();
    let mut events = block_on(AsyncClient::at(peer.socket()).events(Some("7.0"), &[]))
        .expect("connect to the agent");
    for number in 1..=3 {
        assert_eq!(cursor(block_on(events.next())), format!("7.{number}"));
    }
    assert!(events.is_connected());
    assert_eq!(events.cursor(), Some("7.3"));
    drop(events);
    assert_resumed(peer);
}

#[test]
fn news_reports_lost_and_restored_connections() {
    let peer = restarting();
    let mut events = block_on(AsyncClient::at(peer.socket()).events(Some("7.0"), &[]))
        .expect("connect to the agent");
    let mut received = Vec::new();
    while received.len() < 7 {
        received.push(
            match block_on(events.news()).expect("all failures are transient") {
                News::Event(message) => message.id.unwrap_or_default(),
                News::Lost(error) => error.map_or("ended".to_owned(), |error| error.to_string()),
                News::Back => "back".to_owned(),
            },
        );
    }
    assert_eq!(
        received,
        ["7.1", "ended", "back", "7.2", "ended", "back", "7.3"]
    );
}

fn is_readable(events: &Events, timeout: Duration) -> bool {
    let mut watched = [PollFd::new(events, PollFlags::IN)];
    let timeout = timeout.try_into().expect("the timeout fits");
    poll(&mut watched, Some(&timeout)).expect("poll the descriptor") == 1
}

/// An external event loop needs a descriptor that never changes and signals all pending work.
#[test]
fn the_descriptor_is_readable_while_work_is_pending() {
    let peer = restarting();
    let mut events = Client::at(peer.socket())
        .watch(Some("7.0"), &[])
        .expect("connect to the agent");
    let number = std::os::fd::AsRawFd::as_raw_fd(&events.as_fd());
    let mut received = 0;
    while received < 3 {
        assert!(is_readable(&events, Duration::from_secs(60)));
        if let Some(News::Event(_)) = events.try_next().expect("all failures are transient") {
            received += 1;
        }
        assert_eq!(std::os::fd::AsRawFd::as_raw_fd(&events.as_fd()), number);
    }
    assert!(
        events
            .try_next()
            .expect("the stream stays connected")
            .is_none()
    );
    assert!(!is_readable(&events, Duration::ZERO));
}

#[test]
fn a_waker_interrupts_a_wait_and_keeps_the_connection() {
    let peer = Peer::new([Step::SendsAndWaits(HEAD.to_owned())]);
    let mut events = Client::at(peer.socket())
        .watch(None, &[])
        .expect("connect to the agent");
    let late = events
        .wait(Duration::from_millis(20))
        .expect("a timeout is not an error");
    assert!(matches!(late, Waited::Late));
    let waker = events.waker();
    let waiting = thread::spawn(move || (events.next().is_none(), events));
    waker.wake();
    let (is_over, mut events) = waiting.join().expect("join the thread");
    assert!(is_over && events.is_connected());
    // If no thread is waiting, the next wait is interrupted.
    waker.wake();
    assert!(matches!(events.wait(Duration::MAX), Ok(Waited::Woken)));
}

#[test]
fn dropping_a_future_loses_no_event() {
    let peer = Peer::new([Step::SendsBytewise(format!(
        "{HEAD}{}",
        reset("7.1").repeat(20)
    ))]);
    let mut events =
        block_on(AsyncClient::at(peer.socket()).events(None, &[])).expect("connect to the agent");
    let mut received = 0;
    while received < 20 {
        // Poll the future once, then drop it.
        let once = block_on(async {
            let mut next = std::pin::pin!(events.next());
            std::future::poll_fn(|context| {
                let polled = next.as_mut().poll(context);
                std::task::Poll::Ready(polled)
            })
            .await
        });
        if let std::task::Poll::Ready(event) = once {
            cursor(event);
            received += 1;
        }
    }
}

#[test]
fn a_stream_that_never_connected_returns_its_first_error() {
    let nobody = Client::at("/nowhere")
        .watch(None, &[])
        .expect_err("no agent is listening");
    assert!(matches!(nobody, Error::NoAgent(_)), "{nobody}");
    let answers = [
        Step::Sends(problem("400 No", "invalid")),
        Step::SendsAndWaits(HEAD.to_owned() + &reset("1.1")),
    ];
    let peer = Peer::new(answers);
    let mut events = Client::at(peer.socket())
        .watch(Some("x"), &["reset"])
        .expect("connect to the agent");
    let refused = events
        .next()
        .expect("the stream continues")
        .expect_err("the request is rejected");
    assert_eq!(
        refused.to_string(),
        "the agent rejected the request: this is why"
    );
    // The next call retries.
    assert_eq!(cursor(events.next().expect("the stream continues")), "1.1");
}

#[test]
fn a_malformed_event_is_an_error_and_the_stream_continues() {
    let odd = format!("{HEAD}event: x\ndata: {{1}}\n\n{}", reset("1.2"));
    let peer = Peer::new([Step::SendsAndWaits(odd)]);
    let mut events = Client::at(peer.socket())
        .watch(None, &[])
        .expect("connect to the agent");
    let odd = events
        .next()
        .expect("the stream continues")
        .expect_err("the event is malformed");
    assert!(matches!(&odd, Error::OtherVersion { .. }), "{odd}");
    assert!(odd.to_string().contains("cannot parse an event"), "{odd}");
    assert_eq!(cursor(events.next().expect("the stream continues")), "1.2");
}
