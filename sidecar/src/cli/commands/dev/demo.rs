//! The demo service `web`, whose endpoints are small HTTP servers on the first agents.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clap::Args;
use muster_client::Client;
use muster_client::shapes::Registration;

use crate::cli::Failure;

/// The hidden command that runs one endpoint.
pub(crate) const DEMO: &str = "dev-demo-service";

/// How many agents have an endpoint.
pub(super) const ENDPOINTS: usize = 3;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// The endpoint listens on 127.0.0.N, so that DNS shows a different address for each
    number: u8,
}

/// The process of one endpoint, which is killed when this is dropped.
#[derive(Debug)]
pub(super) struct Endpoint(Child);

impl Endpoint {
    pub(super) fn start(program: &Path, socket: &Path, number: usize) -> io::Result<Endpoint> {
        let mut command = Command::new(program);
        command
            .args([DEMO, &number.to_string(), "--socket"])
            .arg(socket);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command.process_group(0).spawn().map(Endpoint)
    }

    pub(super) fn pid(&self) -> u32 {
        self.0.id()
    }

    pub(super) fn has_exited(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Serves until standard input is closed, which happens however `muster dev` ends.
pub(crate) fn serve(socket: Option<&Path>, args: &DemoArgs) -> Result<(), Failure> {
    let bound = TcpListener::bind((Ipv4Addr::new(127, 0, 0, args.number), 0));
    let bound = bound.and_then(|listener| Ok((listener.local_addr()?, listener)));
    let (addr, listener) =
        bound.map_err(|error| Failure::Message(format!("cannot listen: {error}")))?;
    let greeting = format!("Hello from web{}\n", args.number);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // An error ends only this request.
            let _ = respond(&stream, &greeting);
        }
    });
    let mut registration = Registration::new(addr.port());
    (registration.address, registration.check) = (Some(addr.ip()), "http:/".parse().ok());
    let _attached = Client::find(socket)?.attach_service("web", &registration)?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}

fn respond(mut stream: &TcpStream, body: &str) -> io::Result<()> {
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    let length = body.len();
    stream.write_all(
        format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}")
            .as_bytes(),
    )
}
