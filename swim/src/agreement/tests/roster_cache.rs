//! Tests of the cache that the histories of a simulation share.

use std::sync::Arc;

use super::{LINEAGE, cut, name, roster_of, up};
use crate::agreed_state::{
    Change, Cut, CutBatch, Roster, RosterCache, Signature, SignedHash, View, key_of,
};

fn encoded(cut: &Cut) -> Arc<[u8]> {
    cut.encoded()
}

/// Applies a private copy of the cut, as a history does after receiving it.
fn apply(rosters: &RosterCache, roster: &mut Arc<Roster>, cut: &Cut) {
    rosters.apply(roster, Arc::new(cut.clone()), &encoded(cut));
}

#[test]
fn equal_histories_share_one_roster() {
    let rosters = RosterCache::shared();
    let mut first = Arc::new(roster_of(&["a", "b"]));
    let mut second = Arc::new(roster_of(&["a", "b"]));
    rosters.share(&mut first);
    rosters.share(&mut second);
    assert!(Arc::ptr_eq(&first, &second), "equal ones become one");
    let next = cut(vec![up("c", 10)]);
    apply(&rosters, &mut first, &next);
    apply(&rosters, &mut second, &next);
    assert!(Arc::ptr_eq(&first, &second));
    assert_eq!(
        *first,
        roster_with(&next),
        "the same result as without sharing"
    );
}

#[test]
fn a_diverged_history_is_not_shared() {
    let rosters = RosterCache::shared();
    let mut first = Arc::new(roster_of(&["a", "b"]));
    let mut astray = Arc::new(roster_of(&["a", "z"]));
    rosters.share(&mut first);
    rosters.share(&mut astray);
    let next = cut(vec![up("c", 10)]);
    apply(&rosters, &mut first, &next);
    // The same cut on a different roster with the same view number.
    apply(&rosters, &mut astray, &next);
    assert_eq!(first.head.view, astray.head.view);
    assert!(first.entry("b").is_some() && first.entry("z").is_none());
    assert!(astray.entry("z").is_some() && astray.entry("b").is_none());
    // A different cut on the same roster.
    let mut other = Arc::new(roster_of(&["a", "b"]));
    rosters.share(&mut other);
    apply(&rosters, &mut other, &cut(vec![up("d", 10)]));
    assert!(other.entry("d").is_some() && other.entry("c").is_none());
    assert!(first.entry("d").is_none(), "other rosters are unchanged");
}

#[test]
fn a_cached_batch_is_not_decoded_again() {
    let rosters = RosterCache::shared();
    let mut first = Arc::new(roster_of(&["a", "b"]));
    rosters.share(&mut first);
    let applied = Arc::new(cut(vec![up("c", 10)]));
    let bytes = rosters.encoding(&applied);
    assert_eq!(*bytes, *applied.encoded());
    rosters.apply(&mut first, Arc::clone(&applied), &bytes);
    assert!(
        Arc::ptr_eq(&rosters.encoding(&applied), &bytes),
        "an applied cut is not encoded again"
    );
    let decode = |_: &[u8]| {
        let cut = Arc::new(cut(vec![up("c", 10)]));
        Ok((LINEAGE, View(1), vec![(cut, Signature::invalid())]))
    };
    let never = |_: &[u8]| -> Result<CutBatch, &str> { Err("decoded") };
    let decoded = rosters.decoded(b"some", decode);
    let (_, _, cuts) = decoded.clone().expect("it decodes");
    assert!(
        Arc::ptr_eq(&cuts[0].0, &applied),
        "it is the cut that was applied"
    );
    assert_eq!(rosters.clone().decoded(b"some", never), decoded);
    assert_eq!(rosters.decoded(b"others", never), Err("decoded"));
    assert_eq!(
        rosters.decoded(b"others", never),
        Err("decoded"),
        "a failure is not remembered"
    );
    let alone = RosterCache::default();
    assert_eq!(alone.decoded(b"some", decode), decoded);
    assert_eq!(alone.decoded(b"some", never), Err("decoded"));
}

#[test]
fn a_shared_roster_finds_just_its_members() {
    let rosters = RosterCache::shared();
    let mut roster = Arc::new(roster_of(&["a", "b"]));
    rosters.share(&mut roster);
    roster.check_invariants();
    apply(&rosters, &mut roster, &cut(vec![up("c", 10)]));
    roster.check_invariants();
    assert!(roster.entry("d").is_none());
    let gone = Change::Left {
        name: name("a"),
        instance: roster.entry("a").expect("a member").instance,
    };
    apply(&rosters, &mut roster, &cut(vec![gone, up("d", 11)]));
    roster.check_invariants();
    assert!(roster.entry("a").is_none() && roster.entry("d").is_some());
}

fn roster_with(next: &Cut) -> Roster {
    let mut alone = Arc::new(roster_of(&["a", "b"]));
    apply(&RosterCache::default(), &mut alone, next);
    Arc::unwrap_or_clone(alone)
}

#[test]
fn a_simulated_signature_is_valid_only_for_its_content_and_signer() {
    let rosters = RosterCache::shared();
    let (signed_hash, other) = (
        SignedHash::cut(LINEAGE, View(7), b"cut"),
        SignedHash::cut(LINEAGE, View(8), b"cut"),
    );
    let (writer, another) = (key_of("a"), key_of("b"));
    let signature = rosters.sign(&writer, signed_hash);
    assert_eq!(signature.voter(), writer.id());
    assert!(
        rosters.verify(&signature, signed_hash) && rosters.clone().verify(&signature, signed_hash)
    );
    assert!(!rosters.verify(&signature, other));
    assert!(
        !rosters.verify(&another.simulated_signature(&signed_hash), signed_hash),
        "nobody signed with it"
    );
    rosters.sign(&another, other);
    assert!(!rosters.verify(&Signature::invalid(), signed_hash));
    // The substitute is valid only in the same cache. A real signature is valid everywhere.
    assert!(!RosterCache::default().verify(&signature, signed_hash));
    assert!(rosters.verify(&writer.sign(&signed_hash), signed_hash));
    assert!(RosterCache::default().verify(
        &RosterCache::default().sign(&writer, signed_hash),
        signed_hash
    ));
}
