//! What the kernel knows of the process at the other end of a local socket: its groups, and whether
//! it reads.

mod clock;
pub mod fork;
mod signals;

use std::io;
use std::os::fd::{AsFd, AsRawFd};

pub use clock::boot_clock_offset;
pub use signals::{SignalState, kill_with_parent, raise_with_default_action};

/// As many groups as most processes have.
const USUAL: usize = 32;

/// The supplementary groups that a process had when it connected (`SO_PEERGROUPS`, Linux 4.13). The
/// kernel tells them also of a process in another container, whose `/proc` cannot be seen.
pub fn groups(socket: &impl AsFd) -> io::Result<Vec<u32>> {
    let socket = socket.as_fd().as_raw_fd();
    let mut groups = vec![0_u32; USUAL];
    loop {
        let room = size_of_val(&*groups);
        let mut length = libc::socklen_t::try_from(room).map_err(io::Error::other)?;
        #[allow(unsafe_code, reason = "no crate asks for these")]
        // SAFETY: the kernel writes at most `length` bytes, which `groups` has, and each number is
        // a valid `u32`.
        let status = unsafe {
            libc::getsockopt(
                socket,
                libc::SOL_SOCKET,
                libc::SO_PEERGROUPS,
                groups.as_mut_ptr().cast(),
                &raw mut length,
            )
        };
        let needed = usize::try_from(length).map_err(io::Error::other)?;
        if status == 0 {
            groups.truncate(needed / size_of::<u32>());
            return Ok(groups);
        }
        let error = io::Error::last_os_error();
        if error.raw_os_error() != Some(libc::ERANGE) || needed <= room {
            return Err(error);
        }
        groups.resize(needed.div_ceil(size_of::<u32>()), 0);
    }
}

/// How much of what was written to a local socket its other end has not read yet (`SIOCOUTQ`), with
/// what the kernel needs to keep that: 0 once all was read.
pub fn unread(socket: &impl AsFd) -> io::Result<usize> {
    let socket = socket.as_fd().as_raw_fd();
    let mut bytes: libc::c_int = 0;
    #[allow(unsafe_code, reason = "no crate asks for this")]
    // SAFETY: the kernel writes one number, for which there is room.
    let status = unsafe { libc::ioctl(socket, libc::TIOCOUTQ, &raw mut bytes) };
    if status != 0 {
        return Err(io::Error::last_os_error());
    }
    usize::try_from(bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn what_is_read_is_known() {
        let (mut one, mut other) = UnixStream::pair().expect("there are sockets");
        assert_eq!(unread(&one).expect("it is a socket"), 0);
        one.write_all(b"a line\n").expect("there is room");
        assert!(unread(&one).expect("it is a socket") >= 7);
        let mut half = [0; 4];
        other.read_exact(&mut half).expect("it is there");
        assert!(unread(&one).expect("it is a socket") > 0);
        other.read_exact(&mut half[..3]).expect("it is there");
        assert_eq!(unread(&one).expect("it is a socket"), 0);
    }
}
