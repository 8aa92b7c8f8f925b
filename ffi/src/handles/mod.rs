//! The handles of the Rust client, with the strings that their getters lend to C. All rules for
//! leases and reconnecting are in that client.

pub(crate) mod inbox;
pub(crate) mod ledgers;
pub(crate) mod live;
pub(crate) mod lock;
pub(crate) mod outgoing;
pub(crate) mod worker;

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use muster_client::LossReason;

use crate::failure::Failure;
use crate::origin::{CREATE_NEW, Origin};
use crate::text::Text;
use crate::waiting::until_taken;

/// A handle that works only in the process that created it.
#[derive(Debug)]
pub(crate) struct Local<T> {
    origin: Origin,
    /// Its name in errors.
    what: &'static str,
    handle: T,
}

impl<T> Local<T> {
    fn new(what: &'static str, handle: T) -> Local<T> {
        let origin = Origin::here();
        Local {
            origin,
            what,
            handle,
        }
    }

    pub(crate) fn get(&self) -> Result<&T, Failure> {
        self.origin.check(self.what, CREATE_NEW)?;
        Ok(&self.handle)
    }
}

impl<T: AsFd> Local<T> {
    pub(crate) fn descriptor(&self) -> Result<RawFd, Failure> {
        Ok(self.get()?.as_fd().as_raw_fd())
    }
}

impl<T> Local<Mutex<T>> {
    fn enter(&self) -> Result<MutexGuard<'_, T>, Failure> {
        self.get()?.try_lock().map_err(|_| Failure::busy(self.what))
    }
}

/// A handle on which only one thread may wait at a time.
#[derive(Debug)]
pub(crate) struct Exclusive<T> {
    handle: Local<Mutex<T>>,
    descriptor: RawFd,
}

impl<T: AsFd> Exclusive<T> {
    fn new(what: &'static str, handle: T) -> Exclusive<T> {
        Exclusive {
            descriptor: handle.as_fd().as_raw_fd(),
            handle: Local::new(what, Mutex::new(handle)),
        }
    }

    pub(crate) fn descriptor(&self) -> Result<RawFd, Failure> {
        self.handle.get().map(|_| self.descriptor)
    }

    fn wait<R>(
        &self,
        timeout_ms: i64,
        mut take: impl FnMut(&mut T) -> Result<Option<R>, Failure>,
    ) -> Result<R, Failure> {
        until_taken(&mut *self.handle.enter()?, timeout_ms, |handle| {
            take(handle)
        })
    }
}

/// The reason for a loss, which never changes once there is one.
#[derive(Debug, Default)]
struct Reason(OnceLock<Text>);

impl Reason {
    fn lend(&self, reason: Option<LossReason>) -> Option<&Text> {
        reason.map(|reason| self.0.get_or_init(|| Text::new(reason.as_str())))
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
