//! Streaming responses in an external event loop.

use muster_client::{Client, Error, Line, PendingLines, Request};
use rustix::event::{PollFd, PollFlags, poll};

use crate::peer::{Peer, Step, problem};

const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n\r\n";

/// Reads all lines until the response ends.
fn read(lines: &mut PendingLines) -> Result<Vec<String>, Error> {
    let mut read = Vec::new();
    loop {
        match lines.try_next()? {
            Some(Line::Is(line)) => read.push(String::from_utf8_lossy(&line).into_owned()),
            Some(Line::End) => return Ok(read),
            None => {
                let more = PollFd::new(lines, PollFlags::IN);
                poll(&mut [more], None).expect("poll the descriptor");
            }
        }
    }
}

#[test]
fn lines_are_returned_verbatim_and_empty_ones_are_skipped() {
    let peer = Peer::new([
        Step::SendsBytewise(format!("{HEAD}\n{{\"b\":1, \"a\":2}}\r\n\n{{}}\n")),
        Step::Sends(problem("404 No", "no-such-member")),
    ]);
    let client = Client::at(peer.socket());
    let request = Request::new("POST", "/v1/calls/m3/kill");
    let open = || {
        client
            .begin_lines(&request)
            .map(|lines| lines.expect("the queue has room"))
    };
    let mut lines = open().expect("connect to the agent");
    assert!(!lines.is_agreed());
    let received = read(&mut lines).expect("read the lines");
    assert_eq!(received, ["{\"b\":1, \"a\":2}", "{}"]);
    assert!(lines.is_agreed());
    let refused = read(&mut open().expect("connect to the agent"));
    assert!(matches!(refused, Err(Error::Refused(_))), "{refused:?}");
}
