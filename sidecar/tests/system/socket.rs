//! The default socket of root. The test needs root, to mount a private `/run`.

use std::process::Command;

use muster_tests::{isolate, muster_binary, stdout};

#[test]
fn cron_finds_an_agent_that_root_has_started_in_a_login_session() {
    let script = r#"
        mount -t tmpfs none /run && mkdir -p /run/user/0 || exit
        XDG_RUNTIME_DIR=/run/user/0 "$0" agent --name n1 --bind 127.0.0.1:0 >/dev/null &
        unset XDG_RUNTIME_DIR
        timeout 30 "$0" watch --wait --initial --types member-up --count 1"#;
    let mut unshare = Command::new("unshare");
    isolate(&mut unshare).args(["--mount", "--pid", "--fork", "--kill-child"]);
    unshare.args(["--mount-proc", "sh", "-c", script]);
    let output = stdout(unshare.arg(muster_binary()).env_remove("MUSTER_SOCKET"));
    assert!(output.contains("member-up"), "{output}");
}
