//! A process that stays in the wrapper's process group and notes the signals it receives.
//!
//! The command shares that group, so it already has any signal that was sent to the group: by the
//! terminal, by `timeout`, or by `kill %1`. Forwarding it would deliver it twice, and many servers
//! take a second TERM or INT as the order to skip their clean-up. The kernel does not reveal
//! whether a signal was addressed to a process or to its group, so a second process has to compare.

use std::io;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{read, retry_on_intr, write};
use rustix::process::Signal;
use smol::future::or;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, Timer};

use super::children::Helper;
use super::signals::SignalLog;

pub(super) const NAME: &str = "signal-witness";

/// A witness that takes longer to answer is stopped, and the signal is forwarded in any case.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The wrapper's handle. A question is one byte with a signal number, and its answer is that
/// number, with the high bit set if the witness received the signal.
pub(super) struct Witness {
    process: Helper,
    socket: Async<UnixStream>,
}

const RECEIVED: u8 = 0x80;

impl Witness {
    pub(super) fn start() -> io::Result<Witness> {
        let (process, socket) = Helper::spawn(NAME)?;
        let socket = Async::new(socket)?;
        Ok(Witness { process, socket })
    }

    /// Whether the witness received `signal` since it was last asked about it.
    pub(super) async fn received(&mut self, signal: Signal) -> bool {
        let number = u8::try_from(signal.as_raw()).expect("signal numbers are small");
        let answer = async {
            self.socket.write_all(&[number]).await.ok()?;
            let mut answer = [0];
            // An earlier question may have been abandoned.
            while answer[0] & !RECEIVED != number {
                self.socket.read_exact(&mut answer).await.ok()?;
            }
            Some(answer[0] & RECEIVED != 0)
        };
        let late = async {
            Timer::after(TIMEOUT).await;
            None
        };
        or(answer, late).await.unwrap_or_default()
    }

    pub(super) async fn stop(mut self) {
        self.process.kill();
        self.process.reap().await;
    }
}

/// Answers questions until the wrapper is gone.
pub(super) fn run() -> io::Result<()> {
    let _ = rustix::thread::set_name(c"signal-witness");
    let (socket, mut log) = (io::stdin(), SignalLog::open()?);
    loop {
        let mut watched = [
            PollFd::new(&socket, PollFlags::IN),
            PollFd::new(&log, PollFlags::IN),
        ];
        retry_on_intr(|| poll(&mut watched, None))?;
        let is_asked = !watched[0].revents().is_empty();
        log.update();
        if is_asked {
            let mut number = [0];
            if read(&socket, &mut number).unwrap_or_default() == 0 {
                return Ok(());
            }
            let received = RECEIVED * u8::from(log.take(number[0].into()));
            let _ = write(&socket, &[number[0] | received]);
        }
    }
}
