//! The janitor: a separate process that cleans up after `muster dev`, even if that is killed.
//!
//! It runs in its own session, so that signals from the terminal do not reach it. It reads from a
//! socket whose other end only `muster dev` holds. However that process exits, the kernel closes
//! the socket, and the janitor then removes the temporary directory and restores the terminal.

use std::fs;
use std::io::{self, IsTerminal, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use crossterm::{cursor, execute, terminal};
use rustix::termios::{self, OptionalActions, OutputModes, Termios};

/// The name of the hidden command that runs the janitor.
pub(crate) const JANITOR: &str = "dev-janitor";

/// How long to retry the removal. The agents exit shortly after `muster dev`, and may create files
/// until then.
const RETRY_FOR: Duration = Duration::from_secs(10);

/// The byte that the janitor sends when it is ready.
const READY: &[u8] = b"r";

#[derive(Debug, Args)]
pub(crate) struct JanitorArgs {
    /// The directory to remove
    folder: PathBuf,
}

/// Runs the janitor: waits until standard input is closed, then cleans up.
pub(crate) fn clean_up(args: &JanitorArgs) {
    // This fails only for a process group leader, which a child of `muster dev` is not.
    let _ = rustix::process::setsid();
    let terminal = Terminal::save();
    let _ = rustix::io::write(io::stdin(), READY);
    // A read error means the same as the end of the file.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    if !args.folder.exists() {
        return;
    }
    if let Some(terminal) = terminal {
        terminal.restore();
    }
    let until = Instant::now() + RETRY_FOR;
    while remove(&args.folder).is_err() && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Removes the directory. This can fail while an agent is still creating files in it.
fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The terminal settings from before `muster dev` changed them.
struct Terminal(Termios);

impl Terminal {
    fn save() -> Option<Terminal> {
        let out = io::stdout();
        if out.is_terminal() {
            termios::tcgetattr(&out).ok().map(Terminal)
        } else {
            None
        }
    }

    /// Restores the settings if the terminal is still in raw mode. Otherwise the shell has already
    /// reconfigured it, and it is left alone.
    fn restore(self) {
        let mut out = io::stdout();
        let raw = termios::tcgetattr(&out)
            .is_ok_and(|now| !now.output_modes.contains(OutputModes::OPOST));
        if raw {
            let _ = execute!(out, terminal::LeaveAlternateScreen, cursor::Show);
            let _ = termios::tcsetattr(&out, OptionalActions::Now, &self.0);
        }
    }
}

/// The handle that `muster dev` keeps on the janitor.
#[derive(Debug)]
pub(super) struct Janitor {
    process: Child,
    alive: UnixStream,
}

impl Janitor {
    /// Starts the janitor for `folder` and waits until it is ready, because it must save the
    /// terminal settings before they change. `program` is the path of this executable.
    pub(super) fn start(program: &Path, folder: &Path) -> io::Result<Janitor> {
        let (mut alive, peer) = UnixStream::pair()?;
        let out = if io::stdout().is_terminal() {
            Stdio::inherit()
        } else {
            Stdio::null()
        };
        let process = Command::new(program)
            .arg(JANITOR)
            .arg(folder)
            .stdin(OwnedFd::from(peer))
            .stdout(out)
            .current_dir("/")
            .spawn()?;
        alive.read_exact(&mut [0; READY.len()])?;
        Ok(Janitor { process, alive })
    }

    /// Lets the janitor exit. Call this after the directory has been removed.
    pub(super) fn dismiss(mut self) {
        drop(self.alive);
        let _ = self.process.wait();
    }
}
