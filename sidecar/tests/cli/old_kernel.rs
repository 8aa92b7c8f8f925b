//! The oldest supported kernel, Linux 3.15, imitated with seccomp filters.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use nix::libc;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

use crate::harness::{Agent, TestDir, muster, stdout};

/// What an old kernel returns for an unknown system call, and what old seccomp profiles return.
const ERRORS: [i32; 2] = [libc::ENOSYS, libc::EPERM];

fn deny(rules: BTreeMap<i64, Vec<SeccompRule>>, errno: i32) {
    let arch = std::env::consts::ARCH.try_into().expect("a known machine");
    let denied = SeccompAction::Errno(errno.unsigned_abs());
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, denied, arch);
    let program: BpfProgram = filter.and_then(TryInto::try_into).expect("a valid filter");
    seccompiler::apply_filter(&program).expect("the kernel has seccomp");
}

/// Runs `work` on a thread where `SO_PEERGROUPS` is unknown, and where each system call added after
/// Linux 3.15 fails with `errno`. The processes that it starts inherit this.
pub(crate) fn on_old_kernel<T: Send>(errno: i32, work: impl FnOnce() -> T + Send) -> T {
    let restricted = || {
        let (length, equal) = (SeccompCmpArgLen::Dword, SeccompCmpOp::Eq);
        let option = libc::SO_PEERGROUPS.unsigned_abs().into();
        let condition = SeccompCondition::new(2, length, equal, option).expect("a condition");
        let rule = SeccompRule::new(vec![condition]).expect("a rule");
        deny(
            [(libc::SYS_getsockopt, vec![rule])].into(),
            libc::ENOPROTOOPT,
        );
        // glibc falls back from clone3 only on ENOSYS.
        deny([(libc::SYS_clone3, Vec::new())].into(), libc::ENOSYS);
        // glibc does not need rseq, but aborts if it disappears while the process is running.
        let exempt = [libc::SYS_clone3, libc::SYS_rseq];
        // Last, because it denies seccomp(2) itself. Linux 3.15 ends with renameat2.
        let newer = (libc::SYS_renameat2 + 1..512).filter(|call| !exempt.contains(call));
        deny(newer.map(|call| (call, Vec::new())).collect(), errno);
        work()
    };
    thread::scope(|scope| scope.spawn(restricted).join().expect("no panic"))
}

/// Sends a request. The reader is positioned after the status line, which is returned too.
fn request(mut stream: UnixStream, line: &str, body: &str) -> (String, BufReader<UnixStream>) {
    let timeout = Some(Duration::from_secs(60));
    stream.set_read_timeout(timeout).expect("it is not zero");
    let length = body.len();
    let headers = format!("Content-Type: application/json\r\nContent-Length: {length}");
    write!(stream, "{line} HTTP/1.0\r\n{headers}\r\n\r\n{body}").expect("the agent reads");
    let (mut status, mut reader) = (String::new(), BufReader::new(stream));
    reader.read_line(&mut status).expect("the agent responds");
    (status, reader)
}

#[test]
fn an_encrypted_cluster_with_data_directories_works() {
    for errno in ERRORS {
        let dir = TestDir::new();
        let keys = ["n1.keys", "n2.keys"].map(|name| dir.join(name));
        let generate = || stdout(&mut muster(&["keys", "generate", &keys[0]]));
        on_old_kernel(errno, generate);
        fs::copy(&keys[0], &keys[1]).expect("the folder is writable");
        on_old_kernel(errno, || {
            let start = |name: &str| {
                let (keys, data) = (dir.join(&format!("{name}.keys")), dir.join(name));
                Agent::start_with(&dir, name, &["--key-file", &keys, "--data-dir", &data])
            };
            let (one, two) = (start("n1"), start("n2"));
            let status = stdout(&mut one.ask(&["status", "--output", "json"]));
            let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
            stdout(&mut two.ask(&["join", status["addr"].as_str().expect("an address")]));
            stdout(&mut two.ask(&["coordinator", "--wait"]));
            stdout(&mut one.ask(&["keys", "rotate"]));
            assert!(stdout(&mut one.ask(&["members"])).contains("n2"));
        });
    }
}

#[test]
fn an_app_is_down_when_its_process_exits() {
    for (errno, is_reaped) in ERRORS.into_iter().zip([true, false]) {
        let dir = TestDir::new();
        let agent = on_old_kernel(errno, || Agent::start(&dir, "n1"));
        let mut child = Command::new("sleep").arg("60").spawn().expect("a process");
        let body = format!(r#"{{"pid":{}}}"#, child.id());
        let attach = || {
            let stream = UnixStream::connect(&agent.socket).expect("the agent listens");
            request(stream, "POST /v1/apps/web", &body)
        };
        let (status, mut response) = attach();
        assert!(status.contains(" 200 "), "{status}");
        assert!(!stdout(&mut agent.ask(&["members"])).contains("lost"));
        child.kill().expect("it is our child");
        if is_reaped {
            child.wait().expect("it is our child");
        }
        let mut rest = String::new();
        response.read_to_string(&mut rest).expect("it ends");
        assert!(rest.contains(r#""ended":"lost""#), "{rest}");
        child.wait().expect("it is our child");
        let (status, _) = attach();
        assert!(status.contains(" 400 "), "{status}");
    }
}

/// Needs root, to connect as another user.
#[test]
fn supplementary_groups_grant_access() {
    let dir = TestDir::new();
    let open = fs::Permissions::from_mode(0o755);
    fs::set_permissions(dir.path(), open).expect("the test owns the directory");
    let flags = ["--socket-mode", "0666", "--allow-groups", "4242"];
    let agent = on_old_kernel(libc::ENOSYS, || Agent::start_with(&dir, "n1", &flags));
    for (groups, expected) in [("4242", "tag was set"), ("4243", "tag was refused")] {
        let mut client = Command::new("setpriv");
        client.args(["--reuid=4000", "--regid=4000", "--groups", groups, "curl"]);
        client.args(["--silent", "--fail", "--request", "PUT", "--data", "1"]);
        client.arg("--unix-socket").arg(&agent.socket);
        let status = client.arg("http://muster/v1/tags/a").output();
        let outcome = match status.expect("setpriv is installed").status.code() {
            Some(0) => "tag was set",
            Some(22) => "tag was refused",
            other => panic!("setpriv needs root and curl: exit status {other:?}"),
        };
        assert_eq!(outcome, expected, "with group {groups}");
    }
}

#[test]
fn wrapped_commands_run_to_their_end() {
    for errno in ERRORS {
        on_old_kernel(errno, || {
            let dir = TestDir::new();
            let agent = Agent::start(&dir, "n1");
            for wrapper in [&["lock", "job"][..], &["attach"]] {
                let mut command = agent.ask(wrapper);
                command.args(["--", "sh", "-c", "sleep 1; echo done"]);
                assert_eq!(stdout(&mut command), "done\n", "{wrapper:?}");
            }
        });
    }
}
