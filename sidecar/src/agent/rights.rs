//! The rights that are in effect, which a reload replaces.

use std::cell::RefCell;
use std::rc::Rc;

use smol::{Task, Timer};

use super::blocking;
use super::handle::Handle;
use super::user_names::REFRESH;
use crate::access::Rights;

#[derive(Default)]
pub(super) struct CurrentRights {
    rights: Rc<RefCell<Rights>>,
    _refreshing: Option<Task<()>>,
}

impl Handle {
    pub(crate) fn set_rights(&self, rights: Rights) {
        let has_names = rights.has_names();
        let rights = Rc::new(RefCell::new(rights));
        let _refreshing = has_names
            .then(|| self.spawn(refresh(Rc::clone(&rights))))
            .flatten();
        *self.current_rights() = CurrentRights {
            rights,
            _refreshing,
        };
    }

    pub(crate) fn read_rights<T>(&self, read: impl FnOnce(&Rights) -> T) -> T {
        read(&self.current_rights().rights.borrow())
    }
}

/// Keeps the IDs of the subjects current, so that a deleted user's ID loses its rights.
async fn refresh(rights: Rc<RefCell<Rights>>) {
    loop {
        Timer::after(REFRESH).await;
        let known = rights.borrow().clone();
        rights.replace(blocking::run(move || known.refreshed()).await);
    }
}
