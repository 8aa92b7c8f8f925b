//! The state that all listeners and responses share.

use std::cell::Cell;
use std::rc::Rc;

use super::ledger_owners::LedgerOwners;
use super::listener::ListenerTraffic;
use super::sessions::Sessions;
use crate::access::Rules;
use crate::agent::Handle;

/// Set when the server stops. Streams then end once they have sent everything.
pub(super) type Stopping = Rc<Cell<bool>>;

/// The state that both listeners share.
pub(super) struct Shared {
    pub(super) handle: Handle,
    pub(super) rules: Rules,
    pub(super) sessions: Rc<Sessions>,
    pub(super) ledger_owners: LedgerOwners,
    pub(super) started: muster_swim::Time,
    pub(super) stopping: Stopping,
    pub(super) listeners: ListenerTraffic,
}

impl Shared {
    pub(super) fn new(handle: Handle, rules: impl Into<Rules>) -> Shared {
        Shared {
            started: handle.clock().now(),
            handle,
            rules: rules.into(),
            sessions: Rc::default(),
            ledger_owners: LedgerOwners::default(),
            stopping: Rc::default(),
            listeners: ListenerTraffic::default(),
        }
    }
}
