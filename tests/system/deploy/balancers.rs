//! HAProxy and nginx follow a service through DNS, configured as in docs/proxies.md.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use muster_tests::{Agent, Running, attempt};
use serde_json::Value;

use crate::TIMEOUT;
use crate::site::{Backend, Site, documented, wait_for};

/// How long a request of the load is in progress.
const UPLOAD: Duration = Duration::from_millis(100);

/// Sends a request, and reads until the connection is closed.
fn exchange(mut stream: impl Read + Write, request: &str) -> io::Result<String> {
    stream.write_all(request.as_bytes())?;
    io::read_to_string(stream)
}

/// Opens a connection to the load balancer, and sends the start of a request.
fn begin(start: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect("127.0.0.1:80")?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(start.as_bytes())?;
    Ok(stream)
}

fn get() -> Result<(String, String), String> {
    complete(begin("GET / HTTP/1.0\r\n"), "\r\n")
}

/// Sends the rest of a request, without retrying. Returns the head and the body of the response.
fn complete(request: io::Result<TcpStream>, rest: &str) -> Result<(String, String), String> {
    let response = request.and_then(|stream| exchange(stream, rest));
    let response = response.map_err(|error| error.to_string())?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 OK") && !body.is_empty() => {
            Ok((head.to_owned(), body.to_owned()))
        }
        Some(_) | None => Err(response),
    }
}

struct Haproxy {
    socket: PathBuf,
    process: Running,
}

impl Haproxy {
    fn start(site: &Site) -> Haproxy {
        let socket = site.path("stats.sock");
        let global = format!("global\n    stats socket {}\n", socket.display());
        let settings = site.write("haproxy.cfg", &(global + &documented("HAProxy")));
        let mut haproxy = Command::new("haproxy");
        let process = Running::start(haproxy.args(["-db", "-f"]).arg(settings));
        Haproxy { socket, process }
    }

    fn log(&self) -> String {
        self.process.stderr.get()
    }

    /// The addresses of the servers that are in use.
    fn servers(&self) -> Result<BTreeSet<String>, String> {
        // The columns are srv_addr and srv_port.
        self.columns([4, 18])
    }

    /// Two columns of each server that is in use, joined by a colon.
    fn columns(&self, [first, second]: [usize; 2]) -> Result<BTreeSet<String>, String> {
        let state = UnixStream::connect(&self.socket)
            .and_then(|stream| exchange(stream, "show servers state web\n"))
            .map_err(|error| format!("{error}\n{}", self.log()))?;
        let running = |line: &str| {
            let columns: Vec<&str> = line.split(' ').collect();
            let (first, second) = (columns.get(first)?, columns.get(second)?);
            // In srv_op_state, 2 is running.
            (*columns.get(5)? == "2").then(|| format!("{first}:{second}"))
        };
        Ok(state.lines().filter_map(running).collect())
    }
}

/// Clients that send one slow upload after another, so that every backend has some in progress.
struct Load {
    is_over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
    results: mpsc::Receiver<(Instant, Result<String, String>)>,
}

impl Load {
    fn start() -> Load {
        let (is_over, (sender, results)) = (Arc::new(AtomicBool::new(false)), mpsc::channel());
        let client = |_| {
            let (is_over, sender) = (Arc::clone(&is_over), sender.clone());
            thread::spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    let started = Instant::now();
                    let upload = begin("POST / HTTP/1.0\r\nContent-Length: 1\r\n\r\n");
                    thread::sleep(UPLOAD);
                    let result = complete(upload, "x").map(|(_, backend)| backend);
                    if sender.send((started, result)).is_err() {
                        break;
                    }
                }
            })
        };
        Load {
            clients: (0..9).map(client).collect(),
            is_over,
            results,
        }
    }

    /// Checks that no request has failed so far, and waits until three backends serve new ones.
    fn assert_served(&self, haproxy: &Haproxy, stage: &str) {
        let (now, mut backends) = (Instant::now(), BTreeSet::new());
        while backends.len() < 3 {
            assert!(now.elapsed() < TIMEOUT, "{stage}: only {backends:?} serve");
            let (started, result) = self.results.recv().expect("the clients run");
            let backend = result.unwrap_or_else(|why| panic!("{stage}: {why}\n{}", haproxy.log()));
            backends.extend((started > now).then_some(backend));
        }
    }

    /// Stops the clients, and checks their remaining requests.
    fn finish(self) {
        self.is_over.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.join().expect("a client does not panic");
        }
        for (_, result) in self.results {
            result.expect("no request fails");
        }
    }
}

/// The members on which `web` is attached, as an agent sees them.
fn attached(agent: &Agent) -> Result<BTreeSet<String>, String> {
    let text = attempt(&mut agent.ask(&["members", "--app", "web", "--output", "json"]))?;
    let list: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let members = list["members"].as_array().ok_or(text)?;
    let names = members.iter().filter_map(|member| member["name"].as_str());
    Ok(names.map(str::to_owned).collect())
}

#[test]
fn haproxy_follows_the_srv_records() {
    let site = Site::start();
    let haproxy = Haproxy::start(&site);
    site.assert_follows(
        [8081, 8082],
        |addr| addr.to_string(),
        || get().and_then(|_| haproxy.servers()),
    );
    // The answer for a full `server-template` does not fit into a datagram.
    wait_for(site.add_endpoints(20), || haproxy.servers());
}

#[test]
fn haproxy_gets_the_weights_of_the_endpoints() {
    let site = Site::start();
    for (port, weight) in [(8081, 10), (8082, 1)] {
        let weights = format!("weights = {{ passing = {weight}, warning = 1 }}");
        let text = format!("service = 'web'\nport = {port}\ncheck = 'none'\n{weights}\n");
        site.write(&format!("web/web-{port}.toml"), &text);
    }
    muster_tests::stdout(&mut site.agents[0].ask(&["reload"]));
    let haproxy = Haproxy::start(&site);
    // The columns are srv_port and srv_uweight.
    wait_for(["8081:10", "8082:1"], || haproxy.columns([18, 7]));
}

#[test]
fn no_request_fails_while_every_backend_and_every_agent_restarts() {
    let mut site = Site::start();
    let serve = |site: &Site, number| site.serve(number, 8080, &["--drain", "5s"]);
    let backends = [0, 1, 2].map(|number| (number, serve(&site, number)));
    let haproxy = Haproxy::start(&site);
    let addresses = backends.iter().map(|(_, backend)| backend.addr);
    wait_for(addresses, || haproxy.servers());
    let load = Load::start();
    load.assert_served(&haproxy, "before any restart");

    let backends = backends.map(|(number, backend)| {
        drop(backend);
        let restarted = serve(&site, number);
        load.assert_served(&haproxy, &format!("restart of backend {number}"));
        restarted
    });

    let removals = || haproxy.log().matches("is going DOWN").count();
    let before = removals();
    assert!(before >= 3, "{}", haproxy.log());
    for number in 0..3 {
        site.agents[number].restart();
        for agent in &site.agents {
            wait_for(["n1", "n2", "n3"], || attached(agent));
        }
        load.assert_served(&haproxy, &format!("restart of agent {number}"));
    }
    load.finish();
    assert_eq!(removals(), before, "{}", haproxy.log());

    // HAProxy has reconnected to the restarted agent, and still follows it.
    let [first, others @ ..] = &backends;
    others.iter().for_each(Backend::kill);
    wait_for([first.addr], || haproxy.servers());
}

#[test]
fn nginx_follows_the_address_records() {
    let site = Site::start();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {kind};\n"))
        .concat();
    let settings = format!(
        "daemon off; master_process off; user root; pid nginx.pid; events {{}}\n\
         error_log stderr crit;\n\
         http {{\n{temporary}access_log off; add_header Tried $upstream_addr;\n{}}}\n",
        documented("nginx")
    );
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "stderr", "-p"]).arg(site.path(""));
    let _nginx = Running::start(nginx.arg("-c").arg(site.write("nginx.conf", &settings)));
    // The header also has the endpoints that refused the connection.
    let tried = |_| {
        let (head, _) = get()?;
        let tried = head.lines().find_map(|line| line.strip_prefix("Tried: "));
        tried.map(str::to_owned).ok_or_else(|| head.clone())
    };
    site.assert_follows(
        [8080; 2],
        |addr| addr.to_string(),
        || (0..30).map(tried).collect(),
    );
}
