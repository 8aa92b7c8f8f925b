//! The rules that are in effect. All listeners share them, and a reload replaces them.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smol::channel::{Receiver, Sender, bounded};

use super::{Access, Rules};

#[derive(Clone, Debug)]
pub(crate) struct CurrentRules(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    rules: Arc<Rules>,
    /// Closes when the rules are replaced.
    replaced: (Sender<Infallible>, Receiver<Infallible>),
}

impl Default for CurrentRules {
    fn default() -> CurrentRules {
        CurrentRules(Arc::new(Mutex::new(State {
            rules: Arc::new(Access::default().into()),
            replaced: bounded(1),
        })))
    }
}

impl CurrentRules {
    pub(crate) fn get(&self) -> Arc<Rules> {
        Arc::clone(&self.state().rules)
    }

    pub(crate) fn replace(&self, mut rules: Rules) {
        let mut state = self.state();
        rules.inherit_ids(&state.rules);
        *state = State {
            rules: Arc::new(rules),
            replaced: bounded(1),
        };
    }

    /// Waits until the rules have the property. It is tested now and after each
    /// [`CurrentRules::replace`].
    pub(crate) async fn until(&self, holds: impl Fn(&Rules) -> bool) {
        loop {
            let replaced = self.state().replaced.1.clone();
            if holds(&self.get()) {
                return;
            }
            let _closed = replaced.recv().await;
        }
    }

    /// Stores the result of [`Rules::refreshed`]. A slow lookup must not bring back rules that a
    /// reload has replaced meanwhile.
    pub(crate) fn update_ids(&self, before: &Arc<Rules>, refreshed: Rules) {
        let mut state = self.state();
        if Arc::ptr_eq(&state.rules, before) {
            state.rules = Arc::new(refreshed);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
