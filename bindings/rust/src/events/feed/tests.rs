use std::time::{Duration, Instant};

use super::{Feed, News, SILENCE_TIMEOUT};
use crate::error::Error;

const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n";
const STOPPING: &str = "HTTP/1.1 503 No\r\ncontent-type: application/problem+json\r\n\r\n\
                        {\"type\":\"urn:muster:problem:stopping\",\"title\":\"\",\"status\":503,\
                        \"detail\":\"it stops\"}";

/// A stream with a simulated clock.
struct World {
    feed: Feed,
    now: Instant,
}

impl World {
    fn new(since: Option<&str>) -> World {
        let now = Instant::now();
        World {
            feed: Feed::new("/a.sock".into(), since, &["x", "y"], now),
            now,
        }
    }

    /// Advances to the next attempt and connects. Returns the delay and the request target.
    fn connect(&mut self) -> (Duration, String) {
        let before = self.now;
        self.now = self.now.max(self.feed.deadline());
        assert!(self.feed.is_due(self.now));
        self.feed.handle_connected(self.now);
        let target = self.feed.request().target().to_owned();
        (self.now - before, target)
    }

    fn receive(&mut self, text: &str) {
        self.feed.handle_bytes(text.as_bytes(), self.now);
    }

    fn close(&mut self) {
        self.feed.handle_end(self.now);
    }

    /// Drains the stream, with a short description of each item.
    fn news(&mut self) -> Vec<String> {
        let mut news = Vec::new();
        loop {
            news.push(match self.feed.poll_news() {
                Ok(Some(News::Event(message))) => message.event,
                Ok(Some(News::Lost(None))) => "ended".to_owned(),
                Ok(Some(News::Lost(Some(error)))) => format!("lost: {error}"),
                Ok(Some(News::Back)) => "back".to_owned(),
                Ok(None) => return news,
                Err(error) => format!("error: {error}"),
            });
        }
    }
}

#[test]
fn resumes_after_the_last_complete_event() {
    let mut world = World::new(Some("7.0"));
    assert_eq!(world.connect().1, "/v1/events?since=7.0&types=x%2Cy");
    world.receive(&format!(
        "{HEAD}id: 7.1\nevent: x\ndata: 1\n\nid: 7.2\nevent: y\nda"
    ));
    world.close();
    assert_eq!(world.news(), ["x", "ended"]);
    assert_eq!(world.feed.cursor(), Some("7.1"));
    assert_eq!(world.connect().1, "/v1/events?since=7.1&types=x%2Cy");
    // Filtered events also advance the cursor, once all buffered items are returned.
    world.receive(&format!("{HEAD}id: 7.2\nevent: y\ndata: 2\n\nid: 7.9\n\n"));
    assert_eq!(world.feed.cursor(), Some("7.1"));
    assert_eq!(world.news(), ["back", "y"]);
    assert_eq!(world.feed.cursor(), Some("7.9"));
}

#[test]
fn transient_failures_are_reported_once_and_retried_with_backoff() {
    let mut world = World::new(None);
    world.connect();
    world.receive(HEAD);
    world.close();
    assert_eq!(world.news(), ["ended"]);
    let mut delays = Vec::new();
    for attempt in 0..8 {
        delays.push(world.connect().0.as_millis());
        match attempt % 3 {
            0 => world.close(),
            1 => {
                world.receive(STOPPING);
                world.close();
            }
            _ => {
                let gone = std::io::ErrorKind::ConnectionRefused.into();
                let gone = Error::no_agent("/a.sock".as_ref(), gone);
                world.feed.handle_failure(gone, world.now);
            }
        }
        assert!(world.news().is_empty(), "{attempt}");
    }
    assert_eq!(delays, [50, 100, 200, 400, 800, 1600, 2000, 2000]);
    world.connect();
    world.receive(HEAD);
    assert_eq!(world.news(), ["back"]);
    world.close();
    assert_eq!(world.connect().0.as_millis(), 50);
}

#[test]
fn every_failure_is_an_error_until_an_agent_has_responded() {
    let mut world = World::new(None);
    for _ in 0..2 {
        world.connect();
        world.close();
        let news = world.news().concat();
        assert!(
            news.starts_with("error: ") && news.contains("check that the agent is running"),
            "{news}"
        );
    }
    world.connect();
    world.receive(HEAD);
    assert_eq!(world.news(), ["back"]);
}

#[test]
fn permanent_failures_are_reported_each_time_and_retried() {
    let mut world = World::new(None);
    world.connect();
    world.receive(HEAD);
    let refused = STOPPING
        .replace("503", "400")
        .replace("it stops", "no cursor");
    let unknown = refused.replace("stopping", "no-such-route");
    let page = HEAD.replace("text/event-stream", "text/html");
    for (answer, expected) in [
        (
            refused.as_str(),
            "the agent rejected the request: no cursor",
        ),
        (&unknown, "upgrade the older of the two"),
        (&page, "not an event stream"),
        ("220 mail.example ESMTP\r\n", "is not HTTP"),
    ] {
        world.close();
        world.news();
        world.connect();
        world.receive(answer);
        world.close();
        let news = world.news().concat();
        assert!(news.contains(expected), "{expected}: {news}");
        world.connect();
        world.receive(HEAD);
        assert_eq!(world.news(), ["back"]);
    }
}

#[test]
fn a_silent_connection_times_out() {
    let mut world = World::new(None);
    world.connect();
    world.receive(HEAD);
    for _ in 0..3 {
        world.now += SILENCE_TIMEOUT / 2;
        world.feed.handle_timeout(world.now);
        world.receive(": here\n");
        assert!(world.news().is_empty());
    }
    assert_eq!(world.feed.deadline(), world.now + SILENCE_TIMEOUT);
    world.now += SILENCE_TIMEOUT;
    world.feed.handle_timeout(world.now);
    let news = world.news().concat();
    assert!(
        news.starts_with("lost: ") && news.contains("within 40000 ms"),
        "{news}"
    );
    assert!(!world.feed.is_up());
}
