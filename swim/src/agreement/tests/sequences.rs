use proptest::prelude::*;

use super::*;
use crate::agreed_state::{CatchUp, History, Signature};
use crate::base::{Time, limits};

/// Uses few names and instances, so that changes often collide.
fn any_change() -> impl Strategy<Value = Change> {
    let of = prop::sample::select(vec!["a", "b", "c", "d", "e", "f"]);
    (of, 0u64..4, 0u8..5).prop_map(|(of, instance, kind)| match kind {
        0 => up(of, instance),
        1 => dead(of, instance),
        2 => left(of, instance),
        3 => marked(of, instance),
        _ => restored(of, instance),
    })
}

fn any_cut() -> impl Strategy<Value = Cut> {
    let leader = prop::option::weighted(0.2, (0u64..5).prop_map(|epoch| leader(epoch, "a")));
    let names = prop::sample::subsequence(vec!["a", "b", "c", "d"], 1..4);
    let voters = (0u32..5, names).prop_map(|(configuration, of)| voters(configuration, &of));
    let voters = prop::option::weighted(0.2, voters);
    let changes = prop::collection::vec(any_change(), 0..6);
    (leader, voters, changes).prop_map(|(leader, voters, changes)| Cut {
        leader,
        voters,
        changes,
        fields: Default::default(),
    })
}

/// Asserts that a reported change matches the resulting roster.
fn assert_matches_roster(roster: &Roster, transition: &Transition) {
    match transition {
        Transition::Up(of, _) | Transition::Marked(of, _) | Transition::Restored(of, _) => {
            // A later change in the same cut may already have undone it.
            assert!(roster.entry(of.as_str()).is_some() || roster.removal(of.as_str()).is_some());
        }
        Transition::Replaced(of, instance) | Transition::Gone(of, instance, _) => {
            assert!(
                roster.is_condemned(of.as_str(), *instance),
                "{transition:?}"
            );
        }
    }
}

proptest! {
    /// For any cuts, a member ends with the same roster whether it applies them all, adopts a
    /// roster halfway and continues, or adopts the final roster.
    #[test]
    fn any_cuts_lead_all_members_to_the_same_roster(
        cuts in prop::collection::vec(any_cut(), 1..40),
        half_way in any::<prop::sample::Index>(),
    ) {
        let half_way = half_way.index(cuts.len());
        let mut roster = genesis();
        let mut latecomer = None;
        for (at, cut) in cuts.iter().enumerate() {
            if at == half_way {
                latecomer = adopted(&roster);
            }
            let before = roster.clone();
            let transitions = roster.apply(cut);
            roster.check_invariants();
            prop_assert_eq!(roster.head.view, before.head.view.next());
            transitions.iter().for_each(|transition| assert_matches_roster(&roster, transition));
            if transitions.is_empty() {
                prop_assert_eq!(roster.entries(), before.entries(), "every change is reported");
            }
            if let Some(latecomer) = &mut latecomer {
                latecomer.apply(cut);
            }
            // A removal stays final for as long as it is remembered.
            for gone in before.removed() {
                prop_assert!(roster.is_condemned(gone.name.as_str(), gone.instance));
            }
        }
        prop_assert_eq!(latecomer.as_ref(), Some(&roster));
        prop_assert_eq!(adopted(&roster), Some(roster));
    }

    #[test]
    fn catching_up_from_anywhere_leads_to_the_same_roster(
        cuts in prop::collection::vec(any_cut(), 1..40),
        from in any::<prop::sample::Index>(),
    ) {
        let from = from.index(cuts.len() + 1);
        let mut history = History::new(genesis());
        let mut behind = genesis();
        for (at, cut) in cuts.iter().enumerate() {
            let signed = (Arc::new(cut.clone()), Signature::invalid());
            history.apply(signed, &cut.encoded(), Time::ZERO);
            history.check_invariants();
            if at < from {
                behind.apply(cut);
            }
        }
        match history.catch_up(Some(LINEAGE), behind.head.view) {
            CatchUp::Nothing => prop_assert_eq!(from, cuts.len()),
            CatchUp::Cuts(missing) => {
                prop_assert_eq!(missing.len(), cuts.len() - from);
                missing.iter().for_each(|(cut, _)| drop(behind.apply(cut)));
            }
            CatchUp::Roster => prop_assert!(false, "fewer than {} cuts were kept", limits::CUTS),
        }
        prop_assert_eq!(&behind, history.roster());
    }
}
