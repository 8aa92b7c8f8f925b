//! HAProxy tracks the members, using the shipped files.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use muster_tests::{muster_binary, wait};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::agent::Agent;
use crate::{TIMEOUT, root, succeed};

/// A process that gets SIGTERM on drop, and then stops its own children.
struct Running(Child);

impl Running {
    fn start(command: &mut Command) -> Running {
        let command = command.stdin(Stdio::null()).stdout(Stdio::null());
        let child = command.spawn();
        Running(child.unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = kill_process(self.pid(), Signal::TERM);
        let _ = self.0.wait();
    }
}

/// A host with HAProxy, set up as the README in `sidecar/deploy/haproxy` describes.
struct Site {
    folder: TempDir,
    /// The port of the servers, which each have their own address.
    port: u16,
}

impl Site {
    fn new() -> Site {
        let folder = tempfile::tempdir().expect("the temporary folder can be written");
        let free = TcpListener::bind((Agent::host(0), 0)).expect("a port is free");
        let port = free.local_addr().expect("it is bound").port();
        let bin = folder.path().join("bin");
        fs::create_dir(&bin).expect("the folder can be written");
        symlink(muster_binary(), bin.join("muster")).expect("the folder can be written");
        Site { folder, port }
    }

    fn shipped(file: &str) -> PathBuf {
        root().join("sidecar/deploy/haproxy").join(file)
    }

    fn members(&self) -> PathBuf {
        self.folder.path().join("members.cfg")
    }

    /// A shipped command line, with this test's port and paths substituted.
    fn command(&self, agent: &Agent, line: &str) -> Command {
        let script = Site::shipped("members");
        let line = line
            .replace("8080", &self.port.to_string())
            .replace("/usr/bin/muster", "muster")
            .replace("/etc/haproxy/members ", &format!("{} ", script.display()))
            .replace("/etc/haproxy", &self.folder.path().to_string_lossy())
            .replace("/run/haproxy", &self.folder.path().to_string_lossy());
        let path = std::env::var("PATH").unwrap_or_default();
        let bin = self.folder.path().join("bin");
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("exec {line}")])
            .env("PATH", format!("{}:{path}", bin.display()))
            .env("MUSTER_SOCKET", agent.socket());
        command
    }

    /// Starts a web server as an app on an agent. It serves its own address at `/who`.
    fn serve(&self, agent: &Agent, host: Ipv4Addr) -> Running {
        let files = self.folder.path().join(host.to_string());
        fs::create_dir(&files).expect("the folder can be written");
        fs::write(files.join("who"), host.to_string()).expect("the folder can be written");
        let mut attach = agent.command(&["attach", "--name", "web"]);
        attach.args(["--", "python3", "-m", "http.server"]);
        attach
            .arg(self.port.to_string())
            .args(["--bind", &host.to_string()]);
        attach.arg("--directory").arg(files).stderr(Stdio::null());
        let server = Running::start(&mut attach);
        let up = wait::until(TIMEOUT, || {
            let connected = TcpStream::connect((host, self.port));
            connected.map(drop).map_err(|error| error.to_string())
        });
        up.unwrap_or_else(|why| panic!("the server at {host}: {why}"));
        server
    }

    fn balance(&self) -> (Running, Client) {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let addr = free.local_addr().expect("it is bound");
        drop(free);
        let socket = self.folder.path().join("admin.sock");
        let settings = format!(
            "global\n    stats socket {} level admin\n\
             defaults\n    mode http\n    timeout client 50s\n    timeout server 50s\n\
             frontend web\n    bind {addr}\n    default_backend web\n",
            socket.display()
        );
        let file = self.folder.path().join("haproxy.cfg");
        fs::write(&file, settings).expect("the folder can be written");
        let mut haproxy = Command::new("haproxy");
        haproxy
            .args(["-W", "-q", "-f"])
            .arg(file)
            .arg("-f")
            .arg(self.members());
        let haproxy = Running::start(&mut haproxy);
        let mut client = Client { addr, kept: None };
        let up = wait::until(TIMEOUT, || {
            client.ask().map(drop).map_err(|error| error.to_string())
        });
        up.unwrap_or_else(|why| panic!("HAProxy: {why}"));
        (haproxy, client)
    }

    /// Waits until HAProxy has these servers and no others. Meanwhile no request may fail.
    fn wait_balanced(&self, client: &mut Client, hosts: &[Ipv4Addr]) {
        let hosts: BTreeSet<String> = hosts.iter().map(ToString::to_string).collect();
        let balanced = wait::until(TIMEOUT, || {
            let who = |_| client.ask().expect("a request fails");
            let seen: BTreeSet<String> = (0..20).map(who).collect();
            let file = fs::read_to_string(self.members()).expect("it is there");
            let named = file.matches("    server ").count();
            if seen == hosts && named == hosts.len() {
                return Ok(());
            }
            Err(format!("{seen:?} answer, not {hosts:?}:\n{file}"))
        });
        balanced.unwrap_or_else(|why| panic!("{why}"));
    }
}

/// An HTTP client that reuses its connection when it can, and never retries.
struct Client {
    addr: SocketAddr,
    kept: Option<BufReader<TcpStream>>,
}

impl Client {
    /// Returns the address of the server that responds.
    fn ask(&mut self) -> io::Result<String> {
        let mut stream = match self.kept.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect(self.addr)?),
        };
        let request = b"GET /who HTTP/1.0\r\nConnection: keep-alive\r\n\r\n";
        stream.get_mut().write_all(request)?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let length = head.split_once("content-length: ");
        let length = length.and_then(|(_, rest)| rest.lines().next()?.parse().ok());
        let mut body = vec![0; length.unwrap_or_default()];
        stream.read_exact(&mut body)?;
        if !head.contains(" 200 ") {
            return Err(io::Error::other(head));
        }
        if head.contains("connection: keep-alive") {
            self.kept = Some(stream);
        }
        Ok(String::from_utf8_lossy(&body).into_owned())
    }
}

/// The command that `muster attach` runs: its only grandchild.
fn wrapped_command(wrapper: Pid) -> Pid {
    let children = |process: Pid| -> Vec<Pid> {
        let pid = process.as_raw_nonzero();
        let listed = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
        let listed = listed.expect("the process runs");
        let pids = listed.split_whitespace();
        pids.filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
            .collect()
    };
    let mut grandchildren = children(wrapper).into_iter().flat_map(children);
    grandchildren.next().expect("the command runs")
}

/// The unit's `ExecStart`.
fn unit_start() -> String {
    let unit = fs::read_to_string(Site::shipped("haproxy-members.service"));
    let unit = unit.expect("there is a unit").replace("\\\n", " ");
    let start = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart="));
    start.expect("it starts something").to_owned()
}

#[test]
fn haproxy_follows_the_members_and_loses_no_request() {
    let hosts = [0, 1, 2, 3].map(Agent::host);
    let agents = Agent::start_three(["n1", r#"n2" $(exit) \n 'é"#, "n3"]);
    let site = Site::new();
    let first = site.serve(&agents[0], hosts[0]);
    let _second = site.serve(&agents[1], hosts[1]);
    let unit = unit_start();
    let members = unit.split('"').nth(1).expect("the unit runs a command");
    succeed(&mut site.command(&agents[0], members));
    let (_haproxy, mut client) = site.balance();

    // A server that attached before the unit started is also included.
    let _third = site.serve(&agents[2], hosts[2]);
    let follower = Running::start(&mut site.command(&agents[0], &unit));
    site.wait_balanced(&mut client, &hosts[..3]);
    let killed = kill_process(wrapped_command(first.pid()), Signal::KILL);
    killed.expect("the server runs");
    // Wait for it to exit, because a request that it has accepted would be lost.
    let gone = wait::until(TIMEOUT, || {
        match TcpStream::connect((hosts[0], site.port)) {
            Ok(_) => Err("it still accepts connections".to_owned()),
            Err(_) => Ok(()),
        }
    });
    gone.expect("the server is gone");
    site.wait_balanced(&mut client, &hosts[1..3]);
    let newcomer = agents[0].joined_by("n4", hosts[3]);
    let _fourth = site.serve(&newcomer, hosts[3]);
    site.wait_balanced(&mut client, &hosts[1..]);
    // The server keeps running, but is removed because no agent monitors it.
    agents[2].signal(Signal::KILL);
    site.wait_balanced(&mut client, &[hosts[1], hosts[3]]);
    // Stop the follower first, or it would react to the teardown.
    drop(follower);
}
