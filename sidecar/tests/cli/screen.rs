//! Tests of `muster dev` on a terminal.

use std::process::Child;

use rustix::process::Signal;

use crate::harness::{Place, muster, signal, wait_for};
use crate::terminal::Terminal;

/// A local cluster on a terminal.
struct OnTerminal {
    place: Place,
    dev: Child,
    terminal: Terminal,
}

impl OnTerminal {
    fn start() -> OnTerminal {
        let (place, terminal) = (Place::new(), Terminal::open());
        let mut command = muster(&["dev", "--members", "2"]);
        command
            .env("TMPDIR", place.path())
            .env("TERM", "xterm")
            .env_remove("NO_COLOR");
        command.stdin(terminal.end());
        command.stdout(terminal.end()).stderr(terminal.end());
        OnTerminal {
            place,
            dev: command.spawn().expect("the built program can be started"),
            terminal,
        }
    }

    fn wait_until_given_back(&self) {
        self.place.wait_until_empty();
        let terminal = &self.terminal;
        let given_back = || terminal.is_as_before() && terminal.drawn().contains(LEAVE);
        wait_for(
            "the restored terminal",
            || terminal.drawn(),
            || given_back().then_some(()),
        );
    }
}

/// Leaves the alternate screen (xterm's private mode 1049).
const LEAVE: &str = "\x1b[?1049l";

impl Drop for OnTerminal {
    fn drop(&mut self) {
        let _ = self.dev.kill();
        let _ = self.dev.wait();
    }
}

#[test]
fn keys_are_commands_and_the_terminal_is_given_back_at_the_end() {
    let mut dev = OnTerminal::start();
    assert!(dev.terminal.is_as_before());
    dev.terminal.wait_until_drawn("2 of 2");
    assert!(!dev.terminal.is_as_before());
    dev.terminal.type_keys("kilx\x7fl n2\r");
    dev.terminal.wait_until_drawn("killed (9)");
    dev.terminal.wait_until_drawn("after its exit: n1 ");
    dev.terminal.type_keys("quit\r");
    assert!(dev.dev.wait().expect("it is our child").success());
    dev.wait_until_given_back();
    dev.terminal.wait_until_drawn("Stopped 2 agents");
}

#[test]
fn the_terminal_is_given_back_also_when_it_is_killed() {
    let mut dev = OnTerminal::start();
    dev.terminal.wait_until_drawn("2 of 2");
    signal(dev.dev.id(), Signal::KILL);
    assert!(!dev.dev.wait().expect("it is our child").success());
    dev.wait_until_given_back();
}

#[test]
fn commands_to_copy_are_complete_on_a_narrow_terminal() {
    let dev = OnTerminal::start();
    dev.terminal.wait_until_drawn("2 of 2");
    let socket = format!("{}/n1.sock", dev.place.files()[0]);
    let curl = format!("curl --unix-socket {socket} http://muster/v1/members");
    assert!(curl.len() > 80, "{curl}");
    dev.terminal.wait_until_drawn(&curl);
    let explain = format!(" explain n2 --socket {socket}");
    dev.terminal.wait_until_drawn(&explain);
}
