//! Reads the event stream of a Muster agent.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_tests::wait;

/// How long an agent may take to create its socket.
const STARTUP: Duration = Duration::from_secs(60);

/// Calls `each` with the arrival time and JSON text of every event, until the agent exits. `query`
/// is the query string of the request.
pub(crate) fn follow(
    socket: &Path,
    query: &str,
    each: impl FnMut(Instant, &str),
) -> io::Result<()> {
    let mut stream = None;
    let connected = wait::until(STARTUP, || {
        stream = Some(UnixStream::connect(socket).map_err(|error| error.to_string())?);
        Ok(())
    });
    connected.map_err(io::Error::other)?;
    let mut stream = stream.expect("it has connected");
    let request = format!("GET /v1/events?{query} HTTP/1.1\r\nHost: muster\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    read_response(BufReader::new(stream), each)
}

/// Parses a chunked response that contains server-sent events.
fn read_response(mut reader: impl BufRead, mut each: impl FnMut(Instant, &str)) -> io::Result<()> {
    let mut line = String::new();
    reader.read_line(&mut line)?;
    if !line.contains(" 200 ") {
        return Err(io::Error::other(format!("unexpected response: {line}")));
    }
    while line.len() > "\r\n".len() {
        line.clear();
        reader.read_line(&mut line)?;
    }
    let mut pending = Vec::new();
    loop {
        line.clear();
        if reader.read_line(&mut line)? == 0 {
            return Ok(());
        }
        // The empty line after a chunk.
        let Ok(length) = u64::from_str_radix(line.trim(), 16) else {
            continue;
        };
        reader.by_ref().take(length).read_to_end(&mut pending)?;
        let at = Instant::now();
        let complete = pending.iter().rposition(|byte| *byte == b'\n');
        let complete = complete.map_or(0, |last| last + 1);
        let text = String::from_utf8_lossy(&pending[..complete]);
        for event in text.lines().filter_map(|line| line.strip_prefix("data:")) {
            each(at, event.trim());
        }
        pending.drain(..complete);
    }
}

#[cfg(test)]
mod tests {
    use super::read_response;

    #[test]
    fn an_event_may_span_chunks() {
        let response = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n\
            f\r\nid: 1\ndata: {\"a\r\n10\r\n\":1}\n\ndata: {}\n\n\r\n0\r\n\r\n";
        let mut events = Vec::new();
        let collect = |_, event: &str| events.push(event.to_owned());
        read_response(response.as_bytes(), collect).expect("it is valid");
        assert_eq!(events, ["{\"a\":1}", "{}"]);
    }
}
