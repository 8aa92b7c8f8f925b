//! A pseudo-terminal, with its output and its keyboard.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread;

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OutputModes, Winsize, tcgetattr, tcsetwinsize};

use crate::wait_for;

/// A terminal of 80 columns.
#[derive(Debug)]
pub struct Terminal {
    keyboard: File,
    terminal: OwnedFd,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    /// Opens a new terminal.
    pub fn open() -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let keyboard = openpt(flags).expect("a terminal");
        grantpt(&keyboard).expect("the test owns the file");
        unlockpt(&keyboard).expect("the test owns the file");
        let path = ptsname(&keyboard, Vec::new()).expect("it has a name");
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let terminal = rustix::fs::open(&path, flags, Mode::empty()).expect("it can be opened");
        let size = Winsize {
            ws_row: 24,
            ws_col: 80,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&terminal, size).expect("it has a size");
        let screen = Arc::new(Mutex::new(Vec::new()));
        let keyboard = File::from(keyboard);
        collect(
            keyboard.try_clone().expect("descriptors are left"),
            Arc::clone(&screen),
        );
        Terminal {
            keyboard,
            terminal,
            screen,
        }
    }

    /// The slave side, for a program's standard input or output.
    pub fn end(&self) -> Stdio {
        Stdio::from(self.terminal.try_clone().expect("descriptors are left"))
    }

    /// Sends input.
    pub fn type_keys(&mut self, keys: &str) {
        self.keyboard
            .write_all(keys.as_bytes())
            .expect("the terminal is open");
    }

    /// All output so far.
    pub fn drawn(&self) -> String {
        String::from_utf8_lossy(&self.screen.lock().expect("no holder panics")).into_owned()
    }

    /// Waits until the output contains `text`.
    pub fn wait_until_drawn(&self, text: &str) {
        wait_for(
            text,
            || self.drawn(),
            || self.drawn().contains(text).then_some(()),
        );
    }

    /// Whether the terminal is in its default mode, with line editing, echo and output processing.
    pub fn is_as_before(&self) -> bool {
        let modes = tcgetattr(&self.terminal).expect("it is a terminal");
        modes
            .local_modes
            .contains(LocalModes::ICANON | LocalModes::ECHO)
            && modes.output_modes.contains(OutputModes::OPOST)
    }
}

fn collect(mut from: File, into: Arc<Mutex<Vec<u8>>>) {
    thread::spawn(move || {
        let mut bytes = [0; 4096];
        // The read fails once no process has the terminal open.
        while let Ok(count) = from.read(&mut bytes) {
            into.lock()
                .expect("no holder panics")
                .extend_from_slice(&bytes[..count]);
        }
    });
}
