//! Stores equal definitions once. The replicas of a service usually have the same one, and it is
//! most of an endpoint's memory.

use std::hash::Hash;
use std::sync::Arc;

use hashbrown::HashSet;

use crate::members::{Manifest, Service};

#[derive(Debug, Default)]
pub(super) struct Definitions {
    services: Pool<Service>,
    apps: Pool<str>,
}

impl Definitions {
    pub(super) fn share(&mut self, mut manifest: Manifest) -> Arc<Manifest> {
        manifest.contents.slots.shrink_to_fit();
        for slot in manifest.contents.slots.iter_mut().flatten() {
            self.apps.share(&mut slot.app);
            slot.service
                .iter_mut()
                .for_each(|service| self.services.share(service));
        }
        Arc::new(manifest)
    }
}

#[derive(Debug)]
struct Pool<T: ?Sized> {
    all: HashSet<Arc<T>>,
    /// How many were in use at the last sweep.
    used: usize,
}

impl<T: ?Sized> Default for Pool<T> {
    fn default() -> Pool<T> {
        Pool {
            all: HashSet::new(),
            used: 0,
        }
    }
}

impl<T: ?Sized + Eq + Hash> Pool<T> {
    fn share(&mut self, value: &mut Arc<T>) {
        if self.all.len() > 2 * self.used + 64 {
            self.all.retain(|known| Arc::strong_count(known) > 1);
            self.used = self.all.len();
        }
        *value = Arc::clone(self.all.get_or_insert(Arc::clone(value)));
    }
}
