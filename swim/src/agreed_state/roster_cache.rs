//! Lets the nodes of a simulation share rosters, decoded cuts and signature checks. Outside a
//! simulation, nothing is cached and each method does the work directly.

#[cfg(feature = "sim")]
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::cut::{Cut, Lineage};
use super::log::Signed;
use super::roster::{Roster, Transition};
use super::signatures::{Signature, SignedHash, VoterKey};
use crate::base::View;
#[cfg(feature = "sim")]
use std::sync::{Mutex, PoisonError};

#[cfg(feature = "sim")]
use crate::base::ids::VoterId;

/// Applies cuts to rosters. If the histories of a simulation share it, each cut is applied to each
/// roster only once, and they all hold the same result. Rosters are compared by content, not by
/// view number, so a history that diverges is never merged with the others.
#[derive(Clone, Debug, Default)]
pub(crate) struct RosterCache {
    #[cfg(feature = "sim")]
    shared: Option<Arc<Mutex<Shared>>>,
}

/// A batch of received cuts: their lineage, the view that the first one produces, and the cuts.
pub(crate) type CutBatch = (Lineage, View, Vec<Signed>);

#[cfg(feature = "sim")]
#[derive(Debug, Default)]
struct Shared {
    steps: VecDeque<Step>,
    /// Recently decoded batches, with their encodings.
    decoded: VecDeque<(Box<[u8]>, CutBatch)>,
    /// The key of every voter that has signed something.
    keys: BTreeMap<VoterId, VoterKey>,
}

/// A cut that was applied, or a roster that was adopted whole.
#[cfg(feature = "sim")]
#[derive(Debug)]
struct Step {
    applied: Option<Applied>,
    after: Arc<Roster>,
}

#[cfg(feature = "sim")]
#[derive(Debug)]
struct Applied {
    before: Arc<Roster>,
    cut: Arc<Cut>,
    bytes: Arc<[u8]>,
    transitions: Arc<[Transition]>,
}

/// How many steps are cached. The slowest node of a simulation is rarely further behind.
#[cfg(feature = "sim")]
const STEPS: usize = 64;

/// How many decoded batches are cached. Members that are behind mostly pull the same ones.
#[cfg(feature = "sim")]
const BATCHES: usize = 16;

impl RosterCache {
    /// A cache that all its clones share.
    #[cfg(feature = "sim")]
    pub(crate) fn shared() -> RosterCache {
        RosterCache {
            shared: Some(Arc::default()),
        }
    }

    /// Decodes a batch of cuts with `decode`, unless the result is cached.
    pub(crate) fn decoded<E>(
        &self,
        bytes: &[u8],
        decode: impl FnOnce(&[u8]) -> Result<CutBatch, E>,
    ) -> Result<CutBatch, E> {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let mut known = shared.decoded.iter().rev();
            if let Some((_, decoded)) = known.find(|(known, _)| **known == *bytes) {
                return Ok(decoded.clone());
            }
            let mut decoded = decode(bytes)?;
            for (cut, _) in &mut decoded.2 {
                let mut applied = shared.steps.iter().filter_map(|step| step.applied.as_ref());
                if let Some(applied) = applied.find(|applied| applied.cut == *cut) {
                    *cut = Arc::clone(&applied.cut);
                }
            }
            if shared.decoded.len() >= BATCHES {
                shared.decoded.pop_front();
            }
            shared.decoded.push_back((bytes.into(), decoded.clone()));
            return Ok(decoded);
        }
        decode(bytes)
    }

    /// Signs as a voter. A simulation uses a cheap hash instead of a real signature.
    pub(crate) fn sign(&self, key: &VoterKey, signed_hash: SignedHash) -> Signature {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            shared.keys.entry(key.id()).or_insert_with(|| key.clone());
            return key.simulated_signature(&signed_hash);
        }
        key.sign(&signed_hash)
    }

    /// Verifies a signature.
    pub(crate) fn verify(&self, signature: &Signature, signed_hash: SignedHash) -> bool {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            let shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let key = shared.keys.get(&signature.voter());
            if key.is_some_and(|key| key.simulated_signature(&signed_hash) == *signature) {
                return true;
            }
        }
        signature.verify(&signed_hash)
    }

    /// The encoding of a cut, from the cache if possible.
    pub(crate) fn encoding(&self, cut: &Arc<Cut>) -> Arc<[u8]> {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            let shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let mut applied = shared
                .steps
                .iter()
                .rev()
                .filter_map(|step| step.applied.as_ref());
            if let Some(applied) = applied.find(|applied| Arc::ptr_eq(&applied.cut, cut)) {
                return Arc::clone(&applied.bytes);
            }
        }
        cut.encoded()
    }

    /// Applies the next cut, whose encoding is `bytes`. Returns the copy of the cut to keep, and
    /// its effects.
    pub(crate) fn apply(
        &self,
        roster: &mut Arc<Roster>,
        cut: Arc<Cut>,
        bytes: &Arc<[u8]>,
    ) -> (Arc<Cut>, Arc<[Transition]>) {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            // Poisoning is harmless: no code that holds the lock can panic halfway through a
            // change.
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            return apply_once(&mut shared.steps, roster, cut, bytes);
        }
        let transitions = Arc::make_mut(roster).apply_encoded(&cut, bytes);
        (cut, transitions.into())
    }

    /// Replaces `roster` with an equal one that other histories hold, if there is one.
    pub(crate) fn share(&self, roster: &mut Arc<Roster>) {
        #[cfg(feature = "sim")]
        if let Some(shared) = &self.shared {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(known) = same(&shared.steps, roster) {
                *roster = known;
            } else {
                Arc::make_mut(roster).make_index();
                let after = Arc::clone(roster);
                let applied = None;
                remember(&mut shared.steps, Step { applied, after });
            }
        }
        #[cfg(not(feature = "sim"))]
        let _ = roster;
    }
}

#[cfg(feature = "sim")]
fn apply_once(
    steps: &mut VecDeque<Step>,
    roster: &mut Arc<Roster>,
    cut: Arc<Cut>,
    bytes: &Arc<[u8]>,
) -> (Arc<Cut>, Arc<[Transition]>) {
    let known = steps.iter().rev().find_map(|step| {
        let applied = step.applied.as_ref()?;
        let same_cut = Arc::ptr_eq(&applied.bytes, bytes) || applied.bytes == *bytes;
        let is_it = Arc::ptr_eq(&applied.before, roster) && same_cut;
        is_it.then_some((applied, &step.after))
    });
    if let Some((applied, after)) = known {
        *roster = Arc::clone(after);
        return (Arc::clone(&applied.cut), Arc::clone(&applied.transitions));
    }
    let before = Arc::clone(roster);
    let transitions: Arc<[Transition]> = Arc::make_mut(roster).apply_encoded(&cut, bytes).into();
    match same(steps, roster) {
        Some(known) => *roster = known,
        None => Arc::make_mut(roster).make_index(),
    }
    let step = Step {
        applied: Some(Applied {
            before,
            cut: Arc::clone(&cut),
            bytes: Arc::clone(bytes),
            transitions: Arc::clone(&transitions),
        }),
        after: Arc::clone(roster),
    };
    remember(steps, step);
    (cut, transitions)
}

/// A cached roster that equals `roster`.
#[cfg(feature = "sim")]
fn same(steps: &VecDeque<Step>, roster: &Roster) -> Option<Arc<Roster>> {
    let mut known = steps.iter().rev().map(|step| &step.after);
    let is_it = |known: &Roster| std::ptr::eq(known, roster) || known == roster;
    known.find(|known| is_it(known)).cloned()
}

#[cfg(feature = "sim")]
fn remember(steps: &mut VecDeque<Step>, step: Step) {
    if steps.len() >= STEPS {
        steps.pop_front();
    }
    steps.push_back(step);
}
