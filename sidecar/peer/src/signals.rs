//! The signal state that a process inherits and passes on across `exec`.

#![allow(unsafe_code, reason = "no crate offers these calls safely")]

use std::io;
use std::mem::MaybeUninit;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr;
use std::sync::atomic::{AtomicU64, Ordering};

/// The highest signal number of Linux.
const LAST: libc::c_int = 64;

static IGNORED_AT_START: AtomicU64 = AtomicU64::new(0);
static BLOCKED_AT_START: AtomicU64 = AtomicU64::new(0);

/// Rust's runtime ignores SIGPIPE before `main` runs, so the caller's choice is only visible to an
/// ELF constructor.
#[used]
#[unsafe(link_section = ".init_array")]
static RECORD_AT_START: extern "C" fn() = record;

extern "C" fn record() {
    let state = SignalState::current();
    IGNORED_AT_START.store(state.ignored, Ordering::Relaxed);
    BLOCKED_AT_START.store(state.blocked, Ordering::Relaxed);
}

/// Which signals are ignored and blocked. Bit `n - 1` stands for signal `n`, as in `/proc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignalState {
    /// Signals whose disposition is `SIG_IGN`.
    pub ignored: u64,
    /// The signal mask.
    pub blocked: u64,
}

impl SignalState {
    /// Every signal that can be blocked is blocked, and none is ignored.
    pub const ALL_BLOCKED: SignalState = SignalState {
        ignored: 0,
        blocked: u64::MAX,
    };

    /// The state that this process inherited from its caller.
    pub fn at_start() -> SignalState {
        // The reference keeps the constructor in programs that link this crate statically.
        std::hint::black_box(&RECORD_AT_START);
        SignalState {
            ignored: IGNORED_AT_START.load(Ordering::Relaxed),
            blocked: BLOCKED_AT_START.load(Ordering::Relaxed),
        }
    }

    /// Whether the signal with this number is ignored.
    pub fn ignores(self, signal: i32) -> bool {
        self.ignored & bit(signal) != 0
    }

    /// Makes `command` start with exactly this state.
    pub fn apply_to(self, command: &mut Command) {
        // SAFETY: `install` only calls async-signal-safe functions and does not allocate.
        unsafe { command.pre_exec(move || self.install()) };
    }

    fn current() -> SignalState {
        let mut state = SignalState {
            ignored: 0,
            blocked: 0,
        };
        let mut mask = MaybeUninit::<libc::sigset_t>::zeroed();
        // SAFETY: without a new mask, the call only writes the current one.
        unsafe { libc::sigprocmask(libc::SIG_BLOCK, ptr::null(), mask.as_mut_ptr()) };
        for signal in 1..=LAST {
            let mut action = MaybeUninit::<libc::sigaction>::zeroed();
            // SAFETY: without a new action, the call only writes the current one. Both structures
            // are valid when zeroed, and stay zeroed for a number that libc rejects.
            let (handler, is_blocked) = unsafe {
                libc::sigaction(signal, ptr::null(), action.as_mut_ptr());
                let is_blocked = libc::sigismember(mask.as_ptr(), signal) == 1;
                (action.assume_init().sa_sigaction, is_blocked)
            };
            state.ignored |= bit(signal) * u64::from(handler == libc::SIG_IGN);
            state.blocked |= bit(signal) * u64::from(is_blocked);
        }
        state
    }

    /// Applies this state to the calling process. Signals that libc or the kernel reserve are
    /// unchanged.
    fn install(self) -> io::Result<()> {
        let mut mask = MaybeUninit::<libc::sigset_t>::zeroed();
        // SAFETY: the mask is a valid set, and the dispositions are not handlers.
        let status = unsafe {
            // No signal may arrive while only some dispositions are changed.
            libc::sigfillset(mask.as_mut_ptr());
            libc::sigprocmask(libc::SIG_SETMASK, mask.as_ptr(), ptr::null_mut());
            for signal in 1..=LAST {
                let disposition = match self.ignores(signal) {
                    true => libc::SIG_IGN,
                    false => libc::SIG_DFL,
                };
                libc::signal(signal, disposition);
                if self.blocked & bit(signal) == 0 {
                    libc::sigdelset(mask.as_mut_ptr(), signal);
                }
            }
            libc::sigprocmask(libc::SIG_SETMASK, mask.as_ptr(), ptr::null_mut())
        };
        match status {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// Makes the kernel kill the process of `command` when the thread that spawned it exits.
pub fn kill_with_parent(command: &mut Command) {
    let request = || {
        // SAFETY: this option takes one signal number and no pointer.
        match unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    };
    // SAFETY: the closure makes one system call and does not allocate.
    unsafe { command.pre_exec(request) };
}

/// Raises `signal` with its default action, so that the parent sees this process die by it. Returns
/// where that has no effect, as in process 1.
pub fn raise_with_default_action(signal: i32) {
    // SAFETY: the default disposition is not a handler, and `raise` takes no pointer.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}

fn bit(signal: libc::c_int) -> u64 {
    match signal {
        1..=LAST => 1 << (signal - 1),
        _ => 0,
    }
}
