//! The user that created each of this instance's ledgers that belong to no app.
//!
//! Nothing is persisted or replicated: when the instance ends, its ledgers are orphaned, and any
//! client of the class `App` may take them over.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_swim::Node;

#[derive(Debug, Default)]
pub(crate) struct LedgerOwners(RefCell<BTreeMap<String, Rc<u32>>>);

/// Reserves a ledger's name for its owner while a write is on its way to the node.
#[derive(Debug)]
pub(crate) struct Claim(Rc<u32>);

impl LedgerOwners {
    /// The owner's claim to the ledger. `user` becomes the owner if there is none.
    pub(crate) fn claim(&self, node: &Node, name: &str, user: u32) -> Claim {
        let mut owners = self.0.borrow_mut();
        // Another member may have deleted a ledger, so only the node knows which ones exist.
        owners.retain(|name, owner| {
            Rc::strong_count(owner) > 1 || node.ledgers().has_own_without_app(name)
        });
        let owner = owners.entry(name.to_owned());
        Claim(Rc::clone(owner.or_insert_with(|| Rc::new(user))))
    }
}

impl Claim {
    pub(crate) fn owner(&self) -> u32 {
        *self.0
    }
}
