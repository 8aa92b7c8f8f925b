//! Safe wrappers for Linux calls that no other crate offers: [`groups`] and [`unread`] for a UNIX
//! socket's peer, [`SignalState`] for inherited signals, [`fork::ProcessLocal`] for close-on-fork
//! descriptors, and [`boot_clock_offset`] for time namespaces.
//!
//! ```
//! use std::io::{Read, Write};
//!
//! let (mut ours, mut theirs) = std::os::unix::net::UnixStream::pair()?;
//! ours.write_all(b"x")?;
//! assert!(muster_peer::unread(&ours)? > 0);
//! theirs.read_exact(&mut [0])?;
//! assert_eq!(muster_peer::unread(&ours)?, 0);
//! # Ok::<(), std::io::Error>(())
//! ```

mod clock;
pub mod fork;
mod signals;

use std::io;
use std::os::fd::{AsFd, AsRawFd};

pub use clock::boot_clock_offset;
pub use signals::{SignalState, kill_with_parent, raise_with_default_action};

/// The initial buffer size, which is enough for most processes' groups.
const INITIAL_GROUPS: usize = 32;

/// Returns freed heap memory to the kernel. glibc would keep most of it.
pub fn release_free_memory() {
    #[cfg(target_env = "gnu")]
    #[allow(unsafe_code, reason = "no crate wraps malloc_trim")]
    // SAFETY: it is thread-safe, and touches only memory that is free.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Makes glibc resolve hosts, users and groups only with its built-in sources, whatever
/// `/etc/nsswitch.conf` lists. Call it before any thread starts.
///
/// A statically linked program must do so, because a module brings the host's C library into the
/// process, which crashes unless that has the same version. The sources are built in since glibc
/// 2.34.
#[doc(hidden)]
pub fn disable_nss_modules() {
    #[cfg(target_env = "gnu")]
    #[allow(unsafe_code, reason = "no crate wraps __nss_configure_lookup")]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            /// Declared in `<nss.h>`.
            fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
        }

        for (database, sources) in [
            (c"hosts", c"files dns"),
            (c"passwd", c"files"),
            (c"group", c"files"),
        ] {
            // SAFETY: both strings are terminated, and glibc keeps neither pointer.
            let status = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
            assert_eq!(status, 0, "it fails only without memory");
        }
    }
}

/// The supplementary groups that the peer had when it connected (`SO_PEERGROUPS`, Linux 4.13).
/// Unlike `/proc`, this also works for a process in another container.
pub fn groups(socket: &impl AsFd) -> io::Result<Vec<u32>> {
    let socket = socket.as_fd().as_raw_fd();
    let mut groups = vec![0_u32; INITIAL_GROUPS];
    loop {
        let capacity = size_of_val(&*groups);
        let mut length = libc::socklen_t::try_from(capacity).map_err(io::Error::other)?;
        #[allow(unsafe_code, reason = "no crate wraps SO_PEERGROUPS")]
        // SAFETY: the kernel writes at most `length` bytes, which is the size of `groups`, and any
        // bit pattern is a valid `u32`.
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
        if error.raw_os_error() != Some(libc::ERANGE) || needed <= capacity {
            return Err(error);
        }
        groups.resize(needed.div_ceil(size_of::<u32>()), 0);
    }
}

/// The number of bytes written to a UNIX socket that its peer has not read yet (`SIOCOUTQ`),
/// including the kernel's overhead for them. It is 0 when the peer has read everything.
pub fn unread(socket: &impl AsFd) -> io::Result<usize> {
    let socket = socket.as_fd().as_raw_fd();
    let mut bytes: libc::c_int = 0;
    #[allow(unsafe_code, reason = "no crate wraps SIOCOUTQ")]
    // SAFETY: the kernel writes one `c_int`, and the pointer refers to one.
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
    fn unread_is_zero_only_after_the_peer_has_read_everything() {
        let (mut one, mut other) = UnixStream::pair().expect("create a socket pair");
        assert_eq!(unread(&one).expect("query the socket"), 0);
        one.write_all(b"a line\n").expect("write a line");
        assert!(unread(&one).expect("query the socket") >= 7);
        let mut half = [0; 4];
        other.read_exact(&mut half).expect("read a part");
        assert!(unread(&one).expect("query the socket") > 0);
        other.read_exact(&mut half[..3]).expect("read the rest");
        assert_eq!(unread(&one).expect("query the socket"), 0);
    }
}
