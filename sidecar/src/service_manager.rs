//! The service's side of sd_notify(3), for the agent and the wrappers.
//!
//! The `sd-notify` crate cannot reach an abstract address, which a wrapper may give its command.

use std::env;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use rustix::net::{
    SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketAddrUnix, sendmsg_addr,
};

pub(crate) const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";

/// The most descriptors that one message can carry (`SCM_MAX_FD`).
pub(crate) const DESCRIPTORS: usize = 253;

/// A service manager that does not read must not keep a lease from being renewed.
const SEND_TIMEOUT: Duration = Duration::from_millis(100);

/// Sends a message, unless `NOTIFY_SOCKET` is unset.
pub(crate) fn notify(message: &str, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    let Some(address) = env::var_os(NOTIFY_SOCKET) else {
        return Ok(());
    };
    let address = match address.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddrUnix::new_abstract_name(name)?,
        None => SocketAddrUnix::new(address.as_os_str())?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        ancillary.push(SendAncillaryMessage::ScmRights(descriptors));
    }
    let parts = [IoSlice::new(message.as_bytes())];
    rustix::io::retry_on_intr(|| {
        sendmsg_addr(
            &socket,
            &address,
            &parts,
            &mut ancillary,
            SendFlags::NOSIGNAL,
        )
    })?;
    Ok(())
}

/// Whether the variable has the id of this process; `None` if it is unset.
pub(crate) fn names_this_process(variable: &str) -> Option<bool> {
    let value = env::var(variable).ok()?;
    Some(value.parse() == Ok(std::process::id()))
}

/// The time within which this process must send `WATCHDOG=1`, if there is one.
pub(crate) fn watchdog() -> Option<Duration> {
    let micros = env::var("WATCHDOG_USEC").ok()?.parse().ok()?;
    let is_ours = names_this_process("WATCHDOG_PID") != Some(false);
    (is_ours && micros > 0).then(|| Duration::from_micros(micros))
}
