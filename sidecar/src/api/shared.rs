//! The state that all listeners and responses share.

use std::cell::Cell;
use std::rc::Rc;

use super::listener::ListenerTraffic;
use crate::access::Access;
use crate::agent::Handle;

/// Set when the server stops. Streams then end once they have sent everything.
pub(super) type Stopping = Rc<Cell<bool>>;

/// The state that both listeners share.
pub(super) struct Shared {
    pub(super) handle: Handle,
    pub(super) access: Access,
    pub(super) started: muster_swim::Time,
    pub(super) stopping: Stopping,
    pub(super) listeners: ListenerTraffic,
}

impl Shared {
    pub(super) fn new(handle: Handle, access: Access) -> Shared {
        Shared {
            started: handle.clock().now(),
            handle,
            access,
            stopping: Rc::default(),
            listeners: ListenerTraffic::default(),
        }
    }
}
