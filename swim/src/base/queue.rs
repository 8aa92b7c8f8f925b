//! Queues that do not keep the memory of a burst.

use std::collections::VecDeque;

/// An empty queue keeps at most this much capacity.
const KEPT: usize = 16;

/// Takes the next item. An empty queue frees the memory that a burst needed.
pub(crate) fn pop<T>(queue: &mut VecDeque<T>) -> Option<T> {
    let next = queue.pop_front();
    if next.is_none() && queue.capacity() > KEPT {
        *queue = VecDeque::new();
    }
    next
}
