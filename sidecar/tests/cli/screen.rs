//! Tests of `muster dev` on a terminal.

use muster_tests::{Running, Terminal, TestDir, muster, signal, wait_for};
use rustix::process::Signal;

/// A local cluster on a terminal.
struct OnTerminal {
    dev: Running,
    dir: TestDir,
    terminal: Terminal,
}

impl OnTerminal {
    fn start() -> OnTerminal {
        let (dir, terminal) = (TestDir::new(), Terminal::open());
        let mut command = muster(&["dev", "--members", "2"]);
        command
            .env("TMPDIR", dir.path())
            .env("TERM", "xterm")
            .env_remove("NO_COLOR");
        command.stdin(terminal.end());
        command.stdout(terminal.end()).stderr(terminal.end());
        OnTerminal {
            dir,
            dev: Running::spawn(&mut command),
            terminal,
        }
    }

    fn wait_until_restored(&self) {
        self.dir.wait_until_empty();
        let terminal = &self.terminal;
        let is_restored = || terminal.is_as_before() && terminal.drawn().contains(LEAVE);
        wait_for(
            "the restored terminal",
            || terminal.drawn(),
            || is_restored().then_some(()),
        );
    }
}

/// Leaves the alternate screen (xterm's private mode 1049).
const LEAVE: &str = "\x1b[?1049l";

#[test]
fn typed_commands_work_and_quit_restores_the_terminal() {
    let mut dev = OnTerminal::start();
    assert!(dev.terminal.is_as_before());
    dev.terminal.wait_until_drawn("2 of 2");
    assert!(!dev.terminal.is_as_before());
    dev.terminal.type_keys("kilx\x7fl n2\r");
    dev.terminal.wait_until_drawn("killed (9)");
    dev.terminal.wait_until_drawn("after its exit: n1 ");
    dev.terminal.type_keys("quit\r");
    assert!(dev.dev.wait().success());
    dev.wait_until_restored();
    dev.terminal.wait_until_drawn("Stopped 2 agents");
}

#[test]
fn terminal_is_restored_after_a_kill() {
    let mut dev = OnTerminal::start();
    dev.terminal.wait_until_drawn("2 of 2");
    signal(dev.dev.pid(), Signal::KILL);
    assert!(!dev.dev.wait().success());
    dev.wait_until_restored();
}

#[test]
fn commands_to_copy_are_complete_on_a_narrow_terminal() {
    let dev = OnTerminal::start();
    dev.terminal.wait_until_drawn("2 of 2");
    let socket = format!("{}/n1.sock", dev.dir.files()[0]);
    let curl = format!("curl --unix-socket {socket} http://muster/v1/members");
    assert!(curl.len() > 80, "{curl}");
    dev.terminal.wait_until_drawn(&curl);
    let explain = format!(" explain n2 --socket {socket}");
    dev.terminal.wait_until_drawn(&explain);
}
