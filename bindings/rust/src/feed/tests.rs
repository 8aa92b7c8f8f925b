use std::time::{Duration, Instant};

use super::{Feed, News, SILENCE};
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
        let asked = self.feed.request().target().to_owned();
        (self.now - before, asked)
    }

    fn says(&mut self, text: &str) {
        self.feed.handle_bytes(text.as_bytes(), self.now);
    }

    fn closes(&mut self) {
        self.feed.handle_end(self.now);
    }

    /// Drains the stream, with a short description of each item.
    fn told(&mut self) -> Vec<String> {
        let mut told = Vec::new();
        loop {
            told.push(match self.feed.poll_news() {
                Ok(Some(News::Event(message))) => message.event,
                Ok(Some(News::Lost(None))) => "ended".to_owned(),
                Ok(Some(News::Lost(Some(error)))) => format!("lost: {error}"),
                Ok(Some(News::Back)) => "back".to_owned(),
                Ok(None) => return told,
                Err(error) => format!("error: {error}"),
            });
        }
    }
}

#[test]
fn it_goes_on_after_the_last_whole_event() {
    let mut world = World::new(Some("7.0"));
    assert_eq!(world.connect().1, "/v1/events?since=7.0&types=x%2Cy");
    world.says(&format!(
        "{HEAD}id: 7.1\nevent: x\ndata: 1\n\nid: 7.2\nevent: y\nda"
    ));
    world.closes();
    assert_eq!(world.told(), ["x", "ended"]);
    assert_eq!(world.feed.cursor(), Some("7.1"));
    assert_eq!(world.connect().1, "/v1/events?since=7.1&types=x%2Cy");
    // Filtered events also advance the cursor, once all buffered items are returned.
    world.says(&format!("{HEAD}id: 7.2\nevent: y\ndata: 2\n\nid: 7.9\n\n"));
    assert_eq!(world.feed.cursor(), Some("7.1"));
    assert_eq!(world.told(), ["back", "y"]);
    assert_eq!(world.feed.cursor(), Some("7.9"));
}

#[test]
fn what_passes_is_told_once_and_tried_again_ever_later() {
    let mut world = World::new(None);
    world.connect();
    world.says(HEAD);
    world.closes();
    assert_eq!(world.told(), ["ended"]);
    let mut rests = Vec::new();
    for attempt in 0..8 {
        rests.push(world.connect().0.as_millis());
        match attempt % 3 {
            0 => world.closes(),
            1 => {
                world.says(STOPPING);
                world.closes();
            }
            _ => {
                let gone = std::io::ErrorKind::ConnectionRefused.into();
                let gone = Error::nobody("/a.sock".as_ref(), gone);
                world.feed.handle_failure(gone, world.now);
            }
        }
        assert!(world.told().is_empty(), "{attempt}");
    }
    assert_eq!(rests, [50, 100, 200, 400, 800, 1600, 2000, 2000]);
    world.connect();
    world.says(HEAD);
    assert_eq!(world.told(), ["back"]);
    world.closes();
    assert_eq!(world.connect().0.as_millis(), 50);
}

#[test]
fn before_an_agent_ever_answered_each_failure_is_an_error() {
    let mut world = World::new(None);
    for _ in 0..2 {
        world.connect();
        world.closes();
        let told = world.told().concat();
        assert!(
            told.starts_with("error: ") && told.contains("did it stop?"),
            "{told}"
        );
    }
    world.connect();
    world.says(HEAD);
    assert_eq!(world.told(), ["back"]);
}

#[test]
fn what_does_not_pass_is_an_error_each_time_and_trying_goes_on() {
    let mut world = World::new(None);
    world.connect();
    world.says(HEAD);
    let refused = STOPPING
        .replace("503", "400")
        .replace("it stops", "no cursor");
    let unknown = refused.replace("stopping", "no-such-route");
    let page = HEAD.replace("text/event-stream", "text/html");
    for (answer, said) in [
        (refused.as_str(), "the agent refused: no cursor"),
        (&unknown, "update the older of the two"),
        (&page, "not an event stream"),
        ("220 mail.example ESMTP\r\n", "is not HTTP"),
    ] {
        world.closes();
        world.told();
        world.connect();
        world.says(answer);
        world.closes();
        let told = world.told().concat();
        assert!(told.contains(said), "{said}: {told}");
        world.connect();
        world.says(HEAD);
        assert_eq!(world.told(), ["back"]);
    }
}

#[test]
fn an_agent_that_says_nothing_for_long_is_given_up() {
    let mut world = World::new(None);
    world.connect();
    world.says(HEAD);
    for _ in 0..3 {
        world.now += SILENCE / 2;
        world.feed.handle_timeout(world.now);
        world.says(": here\n");
        assert!(world.told().is_empty());
    }
    assert_eq!(world.feed.deadline(), world.now + SILENCE);
    world.now += SILENCE;
    world.feed.handle_timeout(world.now);
    let told = world.told().concat();
    assert!(
        told.starts_with("lost: ") && told.contains("within 40000 ms"),
        "{told}"
    );
    assert!(!world.feed.is_up());
}
