//! Starts real servers and agents on loopback, and times requests to them.

use std::io;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use muster_client::Client;

/// How long a server, or a route through two servers, may take to become ready.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A server process, which is killed on drop.
#[derive(Debug)]
pub struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Server {
    /// Starts a server, discarding its output.
    pub fn start(command: &mut Command) -> io::Result<Server> {
        let quiet = command.stdout(Stdio::null()).stderr(Stdio::null());
        quiet.spawn().map(Server)
    }
}

/// The quantile `part` of sorted times.
pub fn at(times: &[Duration], part: f64) -> Duration {
    times[((times.len() - 1) as f64 * part) as usize]
}

/// Prints a row with the median, the 99th percentile and the maximum.
pub fn show(name: &str, times: &[Duration]) {
    let ms = |part| at(times, part).as_secs_f64() * 1000.0;
    println!(
        "{name:>12} {:>10.3} {:>10.3} {:>10.3}",
        ms(0.5),
        ms(0.99),
        ms(1.0)
    );
}

/// Retries `ask` until it succeeds.
pub fn until(mut ask: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    let since = Instant::now();
    while let Err(error) = ask() {
        if since.elapsed() > TIMEOUT {
            return Err(error);
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Retries `ask` until it succeeds, then times it `times` times. The result is sorted.
pub fn timed(times: usize, mut ask: impl FnMut() -> io::Result<()>) -> io::Result<Vec<Duration>> {
    until(&mut ask)?;
    let mut taken = Vec::with_capacity(times);
    for _ in 0..times {
        let begun = Instant::now();
        ask()?;
        taken.push(begun.elapsed());
    }
    taken.sort();
    Ok(taken)
}

/// Members on loopback, each with its socket.
#[derive(Debug)]
pub struct Members(pub Vec<(Server, PathBuf)>);

impl Members {
    /// Starts `count` members, and waits until they see each other.
    pub fn start(folder: &Path, count: usize) -> io::Result<Members> {
        // Cargo puts examples in a subdirectory of the one that contains `muster`.
        let program = std::env::current_exe()?.with_file_name("../muster");
        let ports = free_ports(count)?;
        let member = |number: usize| -> io::Result<(Server, PathBuf)> {
            let socket = folder.join(format!("{number}.sock"));
            let mut command = Command::new(&program);
            command.args([
                "agent",
                "--name",
                &format!("n{number}"),
                "--preset",
                "local",
            ]);
            command.args(["--bind", &format!("127.0.0.1:{}", ports[number])]);
            command.args(["--join", &format!("127.0.0.1:{}", ports[0])]);
            command.arg("--socket").arg(&socket);
            Ok((Server::start(&mut command)?, socket))
        };
        let members = Members((0..count).map(member).collect::<io::Result<_>>()?);
        for number in 0..count {
            let client = members.client(number)?;
            until(|| {
                let seen = client.members(&[("state", "alive")]);
                match seen.map_err(io::Error::other)?.members.len() {
                    seen if seen == count => Ok(()),
                    seen => Err(io::Error::other(format!("{seen} of {count} members found"))),
                }
            })?;
        }
        Ok(members)
    }

    /// A client of one of them.
    pub fn client(&self, number: usize) -> io::Result<Client> {
        Client::find_within(Some(&self.0[number].1), TIMEOUT).map_err(io::Error::other)
    }
}

/// Connects to a port as soon as it is listening.
pub fn connected(port: u16) -> io::Result<TcpStream> {
    let mut found = None;
    until(|| {
        found = Some(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?);
        Ok(())
    })?;
    let stream = found.ok_or(io::ErrorKind::NotConnected)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Ports that are free now.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let listeners = (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
    let listeners = listeners.collect::<io::Result<Vec<TcpListener>>>()?;
    let ports = listeners.iter().map(|held| Ok(held.local_addr()?.port()));
    ports.collect()
}
