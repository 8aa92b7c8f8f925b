//! Network namespaces without names. Only a file descriptor and the processes inside keep one
//! alive, so the kernel removes it however the test ends.

use std::fs::{self, File};
use std::io::Read;
use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::sync::OnceLock;
use std::thread;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::command::feed;
use crate::{TestDir, kill_family};

/// Runs a command with the hosts file `$0`. Without name servers, looking up an unlisted name fails
/// immediately.
const WITH_HOSTS: &str =
    r#"mount -nB "$0" /etc/hosts && mount -nB /dev/null /etc/resolv.conf && exec "$@""#;

/// A network namespace without a route to the outside. Dropping it kills the processes in it.
#[derive(Debug)]
pub struct Namespace {
    handle: File,
    hosts: OnceLock<TestDir>,
}

impl Namespace {
    /// Creates a namespace with only a loopback interface. Panics unless run as root.
    pub fn create() -> Namespace {
        // unshare(2) is unsafe in Rust, so a short-lived process calls it.
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "sh", "-c", "ip link set lo up && echo && read _"]);
        let creator = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut creator = creator.expect("util-linux is installed");
        let mut output = creator.stdout.take().expect("standard output is a pipe");
        let path = format!("/proc/{}/ns/net", creator.id());
        let handle = output.read_exact(&mut [0]).and_then(|()| File::open(path));
        // This closes its standard input first.
        creator.wait().expect("it is our child");
        Namespace {
            handle: handle.expect("a network namespace needs root and iproute2"),
            hosts: OnceLock::new(),
        }
    }

    /// A path with which other processes can open the namespace.
    pub fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", process::id(), self.handle.as_raw_fd()).into()
    }

    /// A command that enters the namespace, and replaces itself with its arguments.
    pub fn command(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.path().display()));
        if let Some(hosts) = self.hosts.get() {
            command.args(["unshare", "--mount", "sh", "-c", WITH_HOSTS]);
            command.arg(hosts.join("hosts"));
        }
        command
    }

    /// Moves this thread into the namespace. Its later threads and processes inherit that.
    pub fn enter(&self) {
        enter(&self.handle);
    }

    /// Sets /etc/hosts for later commands. The file is rewritten in place, so they also see
    /// further changes.
    pub fn set_hosts_file(&self, text: &str) {
        let file = self.hosts.get_or_init(TestDir::new).join("hosts");
        fs::write(file, text).expect("the test's folder can be written");
    }

    /// Runs one `ip` command per line.
    pub(crate) fn ip(&self, script: &str) {
        feed(self.command().args(["ip", "-batch", "-"]), script);
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // The handle is still open, so no other namespace can have this identity.
        let Ok(own) = fs::read_link(self.path()) else {
            return;
        };
        let is_inside =
            |pid: &u32| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|link| link == own);
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let others = pids.filter(|&pid| pid != process::id());
        others.filter(is_inside).for_each(kill_family);
    }
}

fn enter(namespace: &File) {
    let kind = Some(LinkNameSpaceType::Network);
    move_into_link_name_space(namespace.as_fd(), kind).expect("root can enter any namespace");
}

/// Runs `act` in the network namespace at this path. Sockets that it opens stay there.
pub fn within<T: Send>(namespace: &Path, act: impl FnOnce() -> T + Send) -> T {
    let inside = || {
        enter(&File::open(namespace).expect("there is such a namespace"));
        act()
    };
    // Use a temporary thread, so that the caller's namespace is unchanged.
    thread::scope(|scope| scope.spawn(inside).join()).expect("the closure does not panic")
}
