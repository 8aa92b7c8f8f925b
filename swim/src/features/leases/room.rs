//! Fills a message with as many items as fit into a call.

use serde::Serialize;

use crate::base::limits;
use crate::features::feature::encode;

/// The room that is left in the body of a call.
pub(crate) struct Room(usize);

impl Room {
    /// The room for the items of a message whose other parts take at most `head` bytes.
    pub(crate) fn after(head: usize) -> Room {
        Room(limits::CALL_BYTES - head)
    }

    /// Takes the room for an item. Once one has not fitted, no other does.
    pub(crate) fn fits(&mut self, item: &impl Serialize) -> bool {
        let left = self.0.checked_sub(encode(item).len());
        self.0 = left.unwrap_or(0);
        left.is_some()
    }
}
