//! Two NATS servers, and a minimal blocking client for them.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use muster_benches::servers::{TIMEOUT, connected, free_ports};
use muster_tests::{DEADLINE, Running, wait};

use super::TOPIC;

/// Starts a cluster of two servers, and returns them with their client ports.
pub(crate) fn servers() -> io::Result<([Running; 2], [u16; 2])> {
    let ports = free_ports(4)?;
    let server = |number: usize| {
        let mut command = Command::new("nats-server");
        command.args(["--addr", "127.0.0.1", "--port", &ports[number].to_string()]);
        command.args(["--cluster_name", "bench"]);
        command.args([
            "--cluster",
            &format!("nats://127.0.0.1:{}", ports[2 + number]),
        ]);
        command.args(["--routes", &format!("nats://127.0.0.1:{}", ports[2])]);
        Running::start_silent(&mut command)
    };
    Ok(([server(0)?, server(1)?], [ports[0], ports[1]]))
}

/// Answers requests in a queue group until the server exits.
pub(crate) fn answer(port: u16) -> io::Result<()> {
    let mut answers = client(port)?;
    answers.send(&format!("SUB {TOPIC} workers 1\r\nPING\r\n"))?;
    loop {
        let to = answers.message()?;
        answers.send(&format!("PUB {to} 4\r\ndone\r\n"))?;
    }
}

/// Connects a caller. The returned function sends a request, and waits for the reply.
pub(crate) fn caller(port: u16, number: usize) -> io::Result<impl FnMut() -> io::Result<()>> {
    let mut asks = client(port)?;
    asks.send(&format!("SUB inbox{number} 1\r\nPING\r\n"))?;
    let request = format!("PUB {TOPIC} inbox{number} 4\r\n4711\r\n");
    // A request is lost until the server knows a consumer, so only the first ones time out early.
    asks.set_timeout(Duration::from_millis(500))?;
    wait::retry(DEADLINE, || asks.request(&request))?;
    asks.set_timeout(TIMEOUT)?;
    Ok(move || asks.request(&request))
}

/// A minimal NATS client.
struct Nats {
    stream: BufReader<TcpStream>,
}

impl Nats {
    fn send(&mut self, text: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(text.as_bytes())
    }

    fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.stream.get_ref().set_read_timeout(Some(timeout))
    }

    fn request(&mut self, text: &str) -> io::Result<()> {
        self.send(text)?;
        self.message().map(drop)
    }

    /// Waits for a message, and returns its reply subject.
    fn message(&mut self) -> io::Result<String> {
        loop {
            let mut line = String::new();
            if self.stream.read_line(&mut line)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let words: Vec<&str> = line.split_ascii_whitespace().collect();
            match words[..] {
                ["MSG", _, _, _] => {
                    self.stream.read_line(&mut String::new())?;
                    return Ok(String::new());
                }
                ["MSG", _, _, to, _] => {
                    self.stream.read_line(&mut String::new())?;
                    return Ok(to.to_owned());
                }
                ["PING"] => self.send("PONG\r\n")?,
                _ => {}
            }
        }
    }
}

fn client(port: u16) -> io::Result<Nats> {
    let mut client = Nats {
        stream: BufReader::new(connected(port)?),
    };
    client.send("CONNECT {\"verbose\":false}\r\n")?;
    Ok(client)
}
