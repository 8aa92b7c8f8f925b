//! A private Docker daemon with the image built. Dropping it stops the daemon and its containers.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use muster_tests::{wait, within};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::TIMEOUT;

/// The image under test.
pub(crate) const IMAGE: &str = "muster:test";

/// The Compose project, which prefixes the names of containers and networks.
const PROJECT: &str = "musterct";

/// A fixed subnet, so that tests can assign addresses.
const SUBNET: &str = "10.213.7";

/// The address with this host number.
pub(crate) fn address(host: u8) -> String {
    format!("{SUBNET}.{host}")
}

/// A daemon and its temporary directory.
pub(crate) struct Docker {
    daemon: Child,
    folder: TempDir,
}

impl Docker {
    /// Starts a daemon and builds the image from the binary that `MUSTER_STATIC` names.
    pub(crate) fn start() -> Docker {
        assert!(
            rustix::process::geteuid().is_root(),
            "a Docker daemon needs root: run `sudo tests/run container`"
        );
        let folder = tempfile::Builder::new().prefix("mct").tempdir();
        let folder = folder.expect("the temporary folder can be written");
        let log = File::create(folder.path().join("log")).expect("a log can be written");
        let at = |name: &str| folder.path().join(name).into_os_string();
        // The daemon exits with this thread. It has its own network namespace, so that its bridges
        // disappear with it: a leftover bridge would capture this subnet's packets.
        let daemon = Command::new("setpriv")
            .args(["--pdeathsig", "TERM", "unshare", "--net"])
            .args(["dockerd", "--data-root"])
            .arg(at("data"))
            .arg("--exec-root")
            .arg(at("exec"))
            .arg("--pidfile")
            .arg(at("pid"))
            .arg("--host")
            .arg(format!("unix://{}", folder.path().join("s").display()))
            .args(["--bridge", "none", "--iptables=false", "--ip-masq=false"])
            .args(["--ip-forward=false", "--userland-proxy=false"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("Docker is installed: `tests/run container`");
        let docker = Docker { daemon, folder };
        let up = wait::until(TIMEOUT, || docker.try_docker(&["info"]).map(drop));
        up.unwrap_or_else(|why| panic!("{why}\n{}", docker.log()));
        docker.build();
        docker
    }

    /// Builds the image with the README's command and the legacy builder.
    fn build(&self) {
        self.import_rust_image();
        let readme = fs::read_to_string("../README.md").expect("there is a README");
        let line = readme
            .split('`')
            .find(|code| code.starts_with("docker build "));
        let line = line.expect("the README builds the image");
        self.build_in(Path::new(".."), &format!("{line} --tag {IMAGE}"));
    }

    /// Runs a `docker build` command in a directory, without a network.
    pub(crate) fn build_in(&self, folder: &Path, line: &str) {
        let mut build = Command::new("docker");
        build
            .args(line.split(' ').skip(1))
            .args(["--network", "none"]);
        let built = self.run(build.current_dir(folder));
        built.unwrap_or_else(|why| panic!("{build:?}: {why}"));
    }

    /// Creates a substitute for the Rust image, which this daemon has no network to pull. Its
    /// `cargo` copies the binary that `MUSTER_STATIC` names to where the real one would build it.
    fn import_rust_image(&self) {
        let binary = std::env::var_os("MUSTER_STATIC").map(PathBuf::from);
        let binary = binary.expect("MUSTER_STATIC names the binary: `tests/run container`");
        let root = self.folder.path().join("rust");
        let bin = root.join("bin");
        fs::create_dir_all(&bin).expect("the folder can be written");
        fs::copy(&binary, root.join("muster")).expect("MUSTER_STATIC names a binary");
        fs::copy("/bin/busybox", bin.join("busybox")).expect("busybox-static is installed");
        let certificates = root.join("etc/ssl/certs");
        fs::create_dir_all(&certificates).expect("the folder can be written");
        fs::write(certificates.join("ca-certificates.crt"), "").expect("it is written");
        for tool in ["sh", "sed", "mkdir", "cp"] {
            symlink("busybox", bin.join(tool)).expect("the folder can be written");
        }
        let cargo =
            "test -f Cargo.lock && mkdir -p target/host/release && cp /muster target/host/release";
        for (tool, script) in [("rustc", "echo 'host: host'"), ("cargo", cargo)] {
            fs::write(bin.join(tool), format!("#!/bin/sh\n{script}\n")).expect("it is written");
            let executable = fs::Permissions::from_mode(0o755);
            fs::set_permissions(bin.join(tool), executable).expect("it is ours");
        }
        let archive = self.folder.path().join("rust.tar").display().to_string();
        let packed = self.run(
            Command::new("tar")
                .args(["-cf", &archive, "."])
                .current_dir(root),
        );
        packed.expect("the archive can be written");
        self.docker(&["import", &archive, "rust:1-bookworm"]);
    }

    /// Brings up the Compose file on the fixed subnet, and overrides these fields of each app.
    pub(crate) fn up(&self, apps: [&Value; 3]) {
        let subnet = json!({ "subnet": format!("{SUBNET}.0/24") });
        let overrides = json!({
            "version": "3.8",
            "networks": { "cluster": { "ipam": { "config": [subnet] } } },
            "services": { "app1": apps[0], "app2": apps[1], "app3": apps[2] },
        });
        let path = self.folder.path().join("overrides.yaml");
        fs::write(path, overrides.to_string()).expect("the folder can be written");
        let up = self.compose(&["up", "--detach", "--no-build"]);
        up.unwrap_or_else(|why| panic!("{why}\n{}", self.log()));
    }

    fn compose(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = Command::new("docker-compose");
        command
            // `--compatibility` names containers as Compose v1 did, with underscores.
            .args(["--compatibility", "--project-name", PROJECT, "--file"])
            .arg(deploy().join("compose/compose.yaml"))
            .arg("--file")
            .arg(self.folder.path().join("overrides.yaml"))
            .args(arguments)
            .env("MUSTER_IMAGE", IMAGE)
            .env_remove("APP_IMAGE");
        self.run(&mut command)
    }

    /// Runs `docker`, which must succeed.
    pub(crate) fn docker(&self, arguments: &[&str]) -> String {
        self.try_docker(arguments)
            .unwrap_or_else(|why| panic!("docker {arguments:?}: {why}"))
    }

    pub(crate) fn try_docker(&self, arguments: &[&str]) -> Result<String, String> {
        self.run(Command::new("docker").args(arguments))
    }

    fn run(&self, command: &mut Command) -> Result<String, String> {
        let socket = format!("unix://{}", self.folder.path().join("s").display());
        command
            .env("DOCKER_HOST", socket)
            .env("DOCKER_BUILDKIT", "0");
        let output = command.stdin(Stdio::null()).output();
        let output = output.map_err(|error| format!("{command:?}: {error}"))?;
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text).into_owned();
        output.status.success().then_some(text.clone()).ok_or(text)
    }

    /// The container of a service.
    pub(crate) fn name(&self, service: &str) -> String {
        format!("{PROJECT}_{service}_1")
    }

    /// Runs `muster` in the container of an app.
    pub(crate) fn exec(&self, app: usize, arguments: &[&str]) -> Result<String, String> {
        let name = self.name(&format!("app{app}"));
        self.try_docker(&[&["exec", &name, "muster"], arguments].concat())
    }

    pub(crate) fn logs(&self, service: &str) -> String {
        self.docker(&["logs", &self.name(service)])
    }

    /// Inspects an image, or the container of a service.
    pub(crate) fn inspect(&self, kind: &str, name: &str) -> Value {
        let name = match kind {
            "container" => self.name(name),
            _ => name.to_owned(),
        };
        let text = self.docker(&[kind, "inspect", &name]);
        let list: Value = serde_json::from_str(&text).expect("it speaks JSON");
        list[0].clone()
    }

    /// The health status of a service.
    pub(crate) fn health(&self, service: &str) -> String {
        let container = self.inspect("container", service);
        let health = container["State"]["Health"]["Status"].as_str();
        health.unwrap_or_default().to_owned()
    }

    pub(crate) fn disconnect(&self, service: &str) {
        let network = format!("{PROJECT}_cluster");
        self.docker(&["network", "disconnect", &network, &self.name(service)]);
    }

    /// Reconnects a service, with its name and the given host number.
    pub(crate) fn connect(&self, service: &str, host: u8) {
        let network = format!("{PROJECT}_cluster");
        let (address, name) = (address(host), self.name(service));
        let alias = ["--alias", service, "--ip", &address];
        let connect = ["network", "connect"];
        self.docker(&[&connect[..], &alias[..], &[&network, &name]].concat());
    }

    /// The host number of a service's address.
    pub(crate) fn address_of(&self, service: &str) -> u8 {
        let container = self.inspect("container", service);
        let networks = &container["NetworkSettings"]["Networks"];
        let address = networks[format!("{PROJECT}_cluster")]["IPAddress"].as_str();
        let host = address.and_then(|address| address.rsplit('.').next()?.parse().ok());
        host.expect("it is connected")
    }

    /// Sends a GET request to a service's HTTP port, and returns the response.
    pub(crate) fn http(&self, service: &str, path: &str) -> String {
        let host = address(self.address_of(service));
        let namespace = format!("/proc/{}/ns/net", self.daemon.id());
        let connect = || TcpStream::connect((host.as_str(), 7980));
        let connected = within(Path::new(&namespace), connect);
        let mut stream = connected.expect("it listens");
        let timeout = Some(Duration::from_secs(10));
        stream.set_read_timeout(timeout).expect("it is not zero");
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut answer = String::new();
        stream
            .read_to_string(&mut answer)
            .expect("it answers in text");
        answer
    }

    /// Creates a directory on the host, owned by root.
    pub(crate) fn host_folder(&self) -> String {
        let folder = self.folder.path().join("host");
        fs::create_dir(&folder).expect("the folder can be written");
        let open = fs::Permissions::from_mode(0o755);
        // The parent directory is private, but containers see only this one.
        fs::set_permissions(&folder, open).expect("it is ours");
        folder.display().to_string()
    }

    /// All paths in a container that was never started.
    pub(crate) fn files(&self) -> Vec<String> {
        self.docker(&["create", "--name", "looked-at", IMAGE]);
        let archive = self.folder.path().join("image.tar").display().to_string();
        self.docker(&["export", "--output", &archive, "looked-at"]);
        let listed = self.run(Command::new("tar").args(["-tf", &archive]));
        let listed = listed.expect("it is an archive");
        listed.lines().map(str::to_owned).collect()
    }

    /// Waits until `check` succeeds. On timeout, panics with the logs of all containers.
    pub(crate) fn wait(
        &self,
        timeout: Duration,
        what: &str,
        check: impl FnMut() -> Result<(), String>,
    ) {
        if let Err(why) = wait::until(timeout, check) {
            let services = ["muster1", "muster2", "muster3", "app1", "app2", "app3"];
            let log = |service| {
                let log = self.try_docker(&["logs", &self.name(service)]);
                format!("---- {service}\n{}", log.unwrap_or_else(|why| why))
            };
            let logs: Vec<String> = services.into_iter().map(log).collect();
            panic!("timed out: {what}: {why}\n{}", logs.join("\n"));
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Docker {
    fn drop(&mut self) {
        // Continue the cleanup even if a container is paused or was never created.
        let _ = self.compose(&["down", "--volumes", "--timeout", "0"]);
        let pid = i32::try_from(self.daemon.id()).ok().and_then(Pid::from_raw);
        if let Some(pid) = pid {
            let _ = kill_process(pid, Signal::TERM);
        }
        let ended = wait::until(TIMEOUT, || match self.daemon.try_wait() {
            Ok(None) => Err("it is still running".to_owned()),
            Ok(Some(_)) | Err(_) => Ok(()),
        });
        if ended.is_err() {
            let _ = self.daemon.kill();
        }
    }
}

fn deploy() -> PathBuf {
    fs::canonicalize("../sidecar/deploy").expect("tests run in the folder of their crate")
}
