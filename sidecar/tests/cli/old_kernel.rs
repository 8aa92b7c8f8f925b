//! The oldest supported kernel, Linux 3.15, imitated with seccomp filters.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

use muster_tests::{Agent, TestDir, muster, stdout};
use nix::libc;

use crate::seccomp::on_old_kernel;

/// What an old kernel returns for an unknown system call, and what old seccomp profiles return.
const ERRORS: [i32; 2] = [libc::ENOSYS, libc::EPERM];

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
        on_old_kernel(errno, || {
            let agent = Agent::start(&dir, "n1");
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
        });
    }
}

#[test]
fn wrapped_commands_run_to_their_end() {
    for errno in ERRORS {
        let dir = TestDir::new();
        on_old_kernel(errno, || {
            let agent = Agent::start(&dir, "n1");
            for wrapper in [&["lock", "job"][..], &["attach"]] {
                let mut command = agent.ask(wrapper);
                command.args(["--", "sh", "-c", "sleep 1; echo done"]);
                assert_eq!(stdout(&mut command), "done\n", "{wrapper:?}");
            }
        });
    }
}
