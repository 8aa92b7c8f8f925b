//! File descriptors that a forked child does not inherit.
//!
//! Muster detects that a process has died by the closing of its sockets. A child that shares them
//! would keep its dead parent's apps, inboxes and locks alive. Linux has no close-on-fork flag, so
//! a `pthread_atfork` handler replaces every registered descriptor in the child with an unconnected
//! socket. The descriptor numbers stay taken, so an inherited handle cannot reach another file.
//!
//! `vfork` and `posix_spawn` run no handlers; close-on-exec covers their children. Nothing covers
//! a child of `_Fork` or of a raw `clone` that does not call exec.

#![allow(unsafe_code, reason = "no crate offers fork handlers")]

use std::cell::UnsafeCell;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::ops::Deref;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fmt, io, ptr};

/// For each descriptor number, whether a [`ProcessLocal`] of this process owns it.
static REGISTERED: Mutex<Vec<bool>> = Mutex::new(Vec::new());

/// The number of forks between the process that loaded this code and the current process.
static FORKS: AtomicUsize = AtomicUsize::new(0);

/// The error number that `pthread_atfork` returned, or 0.
static INSTALL_ERROR: AtomicI32 = AtomicI32::new(0);

/// Installs the handlers at load time. Installing them on first use would race with a fork in
/// another thread. It also orders them inside the program's own handlers, which may use Muster.
#[used]
#[unsafe(link_section = ".init_array")]
static INSTALL: extern "C" fn() = install;

static FORKING: Forking = Forking(UnsafeCell::new(None));

/// Identifies a process among its forked descendants. Unlike a process ID, it does not repeat in
/// a new PID namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation(usize);

impl Generation {
    /// The generation of the calling process.
    pub fn current() -> Generation {
        Generation(FORKS.load(Ordering::Relaxed))
    }

    /// Whether this value was created by an ancestor of the calling process.
    pub fn is_inherited(self) -> bool {
        self != Generation::current()
    }
}

/// The owner of a descriptor that is open only in the process that opened it.
///
/// In a forked child, the descriptor is an unconnected socket: `poll` reports it as ready, and
/// reads and writes fail. Duplicates are not affected, so `as_fd().try_clone_to_owned()` shares the
/// descriptor with children deliberately.
pub struct ProcessLocal<T: AsFd> {
    owner: ManuallyDrop<T>,
    generation: Generation,
}

impl<T: AsFd> ProcessLocal<T> {
    /// Calls `open` and registers the descriptor that it returns. Forks in other threads wait
    /// meanwhile, so `open` must not block. It must not fork, or open or drop a `ProcessLocal`.
    pub fn open<E>(open: impl FnOnce() -> Result<T, E>) -> io::Result<ProcessLocal<T>>
    where
        E: Into<io::Error>,
    {
        // The reference makes the linker take the constructor from a static library.
        std::hint::black_box(&INSTALL);
        match INSTALL_ERROR.load(Ordering::Relaxed) {
            0 => {}
            code => return Err(io::Error::from_raw_os_error(code)),
        }
        let mut registry = Registry::lock();
        let owner = open().map_err(Into::into)?;
        registry.set(owner.as_fd(), true);
        Ok(ProcessLocal {
            owner: ManuallyDrop::new(owner),
            generation: Generation::current(),
        })
    }

    /// Whether the calling process is a forked descendant of the one that opened the descriptor.
    pub fn is_inherited(&self) -> bool {
        self.generation.is_inherited()
    }
}

impl<T: AsFd> Deref for ProcessLocal<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.owner
    }
}

impl<T: AsFd> AsFd for ProcessLocal<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.owner.as_fd()
    }
}

impl<T: AsFd + fmt::Debug> fmt::Debug for ProcessLocal<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, formatter)
    }
}

impl<T: AsFd> Drop for ProcessLocal<T> {
    fn drop(&mut self) {
        // Many children close all descriptors after the fork, so the number may belong to another
        // file by now. Otherwise the placeholder is closed at exec or exit.
        if self.is_inherited() {
            return;
        }
        let mut registry = Registry::lock();
        registry.set(self.owner.as_fd(), false);
        // SAFETY: `owner` is not used again.
        unsafe { ManuallyDrop::drop(&mut self.owner) };
    }
}

/// Runs `act` while forks in other threads wait, so that no child inherits a lock that it holds. It
/// has the restrictions of the function that [`ProcessLocal::open`] calls.
pub fn without_fork<T>(act: impl FnOnce() -> T) -> T {
    let _registry = Registry::lock();
    act()
}

/// Runs `act` with all signals blocked. A thread that it starts inherits that mask, and so leaves
/// the program's signals to the program's threads.
pub fn without_signals<T>(act: impl FnOnce() -> T) -> T {
    let _signals = BlockedSignals::new();
    act()
}

/// Exclusive access to [`REGISTERED`]. Signals are blocked meanwhile, because a signal handler that
/// forks would deadlock.
struct Registry {
    // Fields are dropped in order: the mutex is unlocked before signals are unblocked.
    registered: MutexGuard<'static, Vec<bool>>,
    _signals: BlockedSignals,
}

impl Registry {
    fn lock() -> Registry {
        let signals = BlockedSignals::new();
        Registry {
            registered: REGISTERED.lock().unwrap_or_else(PoisonError::into_inner),
            _signals: signals,
        }
    }

    fn set(&mut self, descriptor: BorrowedFd<'_>, is_registered: bool) {
        let index = descriptor.as_raw_fd().unsigned_abs() as usize;
        if self.registered.len() <= index {
            self.registered.resize(index + 1, false);
        }
        self.registered[index] = is_registered;
    }
}

/// Blocks all signals in this thread, and restores the previous mask when dropped.
struct BlockedSignals(libc::sigset_t);

impl BlockedSignals {
    fn new() -> BlockedSignals {
        let (mut all, mut previous) = (MaybeUninit::zeroed(), MaybeUninit::zeroed());
        // SAFETY: both pointers refer to signal sets, for which all zeros is a valid value.
        unsafe {
            libc::sigfillset(all.as_mut_ptr());
            libc::pthread_sigmask(libc::SIG_BLOCK, all.as_ptr(), previous.as_mut_ptr());
            BlockedSignals(previous.assume_init())
        }
    }
}

impl Drop for BlockedSignals {
    fn drop(&mut self) {
        // SAFETY: the set is initialized, and the last argument may be null.
        unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.0, ptr::null_mut()) };
    }
}

/// Keeps the registry locked from the handler before a fork until the handlers after it.
struct Forking(UnsafeCell<Option<Registry>>);

// SAFETY: only the thread that holds the registry's mutex accesses the cell.
unsafe impl Sync for Forking {}

extern "C" fn install() {
    // SAFETY: the handlers do not unwind, and the child's handler is async-signal-safe.
    let code = unsafe { libc::pthread_atfork(Some(before_fork), Some(in_parent), Some(in_child)) };
    INSTALL_ERROR.store(code, Ordering::Relaxed);
}

extern "C" fn before_fork() {
    let registry = Registry::lock();
    // SAFETY: this thread holds the mutex.
    unsafe { *FORKING.0.get() = Some(registry) };
}

/// Also runs when the fork failed.
extern "C" fn in_parent() {
    // SAFETY: this thread has held the mutex since `before_fork`.
    drop(unsafe { (*FORKING.0.get()).take() });
}

extern "C" fn in_child() {
    FORKS.fetch_add(1, Ordering::Relaxed);
    // SAFETY: the child has only this thread.
    let Some(mut registry) = (unsafe { (*FORKING.0.get()).take() }) else {
        return;
    };
    let mut placeholder = None;
    for (descriptor, is_registered) in (0..).zip(registry.registered.iter_mut()) {
        // The child's own children must not replace what it opens under the same number.
        if std::mem::take(is_registered) {
            placeholder = replace(descriptor, placeholder);
        }
    }
}

/// Replaces a registered descriptor with `placeholder`, or with a new unconnected socket if there
/// is none yet. Returns the placeholder for the next call. If the system refuses, the descriptor is
/// closed instead.
fn replace(descriptor: RawFd, placeholder: Option<RawFd>) -> Option<RawFd> {
    const KIND: libc::c_int = libc::SOCK_STREAM | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: the calls take no pointers. No other thread can take the number while it is closed,
    // and its inherited owner never closes it.
    unsafe {
        // Closing it first makes room for the socket in a process that is at its limit.
        libc::close(descriptor);
        let source = placeholder.unwrap_or_else(|| libc::socket(libc::AF_UNIX, KIND, 0));
        if source == descriptor {
            return Some(descriptor);
        }
        if source < 0 {
            return None;
        }
        let is_replaced = libc::dup3(source, descriptor, libc::O_CLOEXEC) == descriptor;
        if placeholder.is_none() {
            libc::close(source);
        }
        placeholder.or(is_replaced.then_some(descriptor))
    }
}
