//! The open requests for locks, shards, apps and inboxes, and the user that made each.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_swim::{Attachment, ConsumerId, Token};

/// What a session holds, as far as other requests can name it without knowing a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Holding {
    /// A response can outlast its attachment, and another user may have the name by then.
    App(String, Attachment),
    Lock(Token),
    Consumer(ConsumerId),
}

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    last: Cell<u64>,
    open: RefCell<BTreeMap<u64, (u32, Option<Holding>)>>,
}

/// Keeps one entry of [`Sessions`] until it is dropped.
#[derive(Debug)]
pub(crate) struct Session {
    sessions: Rc<Sessions>,
    id: u64,
}

impl Sessions {
    pub(crate) fn open(self: &Rc<Sessions>, user: u32) -> Session {
        let id = self.last.get() + 1;
        self.last.set(id);
        self.open.borrow_mut().insert(id, (user, None));
        let sessions = Rc::clone(self);
        Session { sessions, id }
    }

    pub(crate) fn count(&self) -> usize {
        self.open.borrow().len()
    }

    pub(crate) fn is_held(&self, holding: &Holding) -> bool {
        let open = self.open.borrow();
        open.values()
            .any(|(_, held)| held.as_ref() == Some(holding))
    }

    pub(crate) fn is_held_by(&self, holding: &Holding, user: u32) -> bool {
        let open = self.open.borrow();
        open.values()
            .any(|(owner, held)| *owner == user && held.as_ref() == Some(holding))
    }
}

impl Session {
    pub(crate) fn hold(&self, holding: Holding) {
        if let Some((_, held)) = self.sessions.open.borrow_mut().get_mut(&self.id) {
            *held = Some(holding);
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.sessions.open.borrow_mut().remove(&self.id);
    }
}
