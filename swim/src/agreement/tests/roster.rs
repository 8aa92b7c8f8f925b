use super::*;
use crate::agreed_state::RosterEntry;
use crate::base::limits;

/// Formats a roster: members with their instance and `!` if marked, then removals with verdicts.
fn describe(roster: &Roster) -> String {
    let entry = |held: &RosterEntry| {
        let mark = if held.is_marked { "!" } else { "" };
        format!("{}{}{mark}", held.name, held.instance)
    };
    let removal = |gone: &Removal| format!("-{}{}{}", gone.name, gone.instance, gone.verdict);
    let here = roster.entries().iter().map(entry);
    let all: Vec<String> = here.chain(roster.removed().map(removal)).collect();
    all.join(" ")
}

/// Applies one change to a roster with `a10`, the marked `b10`, and the dead `c10`.
fn after(change: Change) -> (String, Vec<Transition>) {
    let mut roster = roster_of(&["a", "b", "c"]);
    roster.apply(&cut(vec![marked("b", 10), dead("c", 10)]));
    let transitions = roster.apply(&cut(vec![change]));
    roster.check_invariants();
    assert_eq!(roster.head.view, View(3), "every cut advances the view");
    (describe(&roster), transitions)
}

#[test]
fn a_change_takes_effect_only_where_it_applies() {
    const SAME: &str = "a10 b10! -c10dead";
    let of = |of: &str, instance| (name(of), Instance(instance));
    let turned = |transition: fn(Name, Instance) -> Transition, at: (Name, Instance)| {
        vec![transition(at.0, at.1)]
    };
    let gone = |at: (Name, Instance), verdict| vec![Transition::Gone(at.0, at.1, verdict)];
    let cases = [
        (
            up("d", 1),
            "a10 b10! d1 -c10dead",
            turned(Transition::Up, of("d", 1)),
        ),
        (up("a", 10), SAME, vec![]),
        (up("a", 9), SAME, vec![]),
        (
            up("b", 11),
            "a10 b11 -c10dead",
            vec![
                Transition::Replaced(name("b"), Instance(10)),
                Transition::Up(name("b"), Instance(11)),
            ],
        ),
        (up("c", 10), SAME, vec![]),
        (up("c", 9), SAME, vec![]),
        (
            up("c", 11),
            "a10 b10! c11 -c10dead",
            turned(Transition::Up, of("c", 11)),
        ),
        (
            dead("a", 10),
            "b10! -a10dead -c10dead",
            gone(of("a", 10), Verdict::Dead),
        ),
        (dead("a", 9), SAME, vec![]),
        (dead("a", 11), SAME, vec![]),
        (dead("c", 10), SAME, vec![]),
        (dead("x", 10), SAME, vec![]),
        (
            left("b", 10),
            "a10 -b10left -c10dead",
            gone(of("b", 10), Verdict::Left),
        ),
        (left("b", 11), SAME, vec![]),
        (left("c", 10), SAME, vec![]),
        (
            marked("a", 10),
            "a10! b10! -c10dead",
            turned(Transition::Marked, of("a", 10)),
        ),
        (marked("a", 11), SAME, vec![]),
        (marked("b", 10), SAME, vec![]),
        (marked("c", 10), SAME, vec![]),
        (
            restored("b", 10),
            "a10 b10 -c10dead",
            turned(Transition::Restored, of("b", 10)),
        ),
        (restored("b", 9), SAME, vec![]),
        (restored("a", 10), SAME, vec![]),
        (restored("x", 10), SAME, vec![]),
    ];
    for (change, expected, transitions) in cases {
        let about = format!("{change:?}");
        assert_eq!(after(change), (expected.to_owned(), transitions), "{about}");
    }
}

#[test]
fn an_empty_cut_still_advances_the_view() {
    let mut roster = roster_of(&["a"]);
    let before = roster.clone();
    assert_eq!(roster.apply(&Cut::default()), []);
    assert_eq!(roster.head.view, View(2));
    assert_ne!(roster.head.chain, before.head.chain);
    assert_eq!(roster.entries(), before.entries());
}

#[test]
fn a_new_leader_and_new_voters_take_effect_in_their_view() {
    let mut roster = roster_of(&["a", "b", "c"]);
    assert_eq!(roster.epoch(), Epoch(0));
    roster.apply(&Cut {
        leader: Some(leader(1, "b")),
        voters: Some(voters(2, &["a", "b", "c"])),
        changes: vec![],
        fields: Default::default(),
    });
    assert_eq!((roster.epoch(), roster.head.base), (Epoch(1), View(2)));
    assert_eq!(roster.head.voters.configuration, 2);
    assert!(["a", "b", "c"].iter().all(|of| roster.is_voter(of)) && !roster.is_voter("d"));
    roster.apply(&cut(vec![dead("c", 10)]));
    assert_eq!(roster.head.base, View(2), "only new voters move the base");
    assert!(roster.is_voter("c"), "voters are replaced, not dropped");
}

/// Covers instances that are older and newer than those in the roster.
#[test]
fn the_verdict_on_an_instance_comes_from_the_latest_change() {
    let mut roster = roster_of(&["a", "b", "c", "d"]);
    roster.apply(&cut(vec![up("b", 20), dead("c", 10), left("d", 10)]));
    let (up, dead, left) = (Verdict::Up, Verdict::Dead, Verdict::Left);
    let cases = [
        ("a", 9, Some((dead, 1))),
        ("a", 10, Some((up, 1))),
        ("a", 11, None),
        ("b", 10, Some((dead, 2))),
        ("b", 19, Some((dead, 2))),
        ("b", 20, Some((up, 2))),
        ("b", 21, None),
        ("c", 9, Some((dead, 2))),
        ("c", 10, Some((dead, 2))),
        ("c", 11, None),
        ("d", 10, Some((left, 2))),
        ("d", 11, None),
        ("x", 10, None),
    ];
    for (of, instance, expected) in cases {
        let queried = Instance(instance);
        let expected = expected.map(|(verdict, view)| (verdict, View(view)));
        assert_eq!(roster.verdict(of, queried), expected, "{of} {instance}");
        let condemned = matches!(expected, Some((Verdict::Dead | Verdict::Left, _)));
        assert_eq!(
            roster.is_condemned(of, queried),
            condemned,
            "{of} {instance}"
        );
    }
}

#[test]
fn the_oldest_removals_are_forgotten_first() {
    let mut roster = genesis();
    let most = limits::REMOVALS;
    let of = |at: usize| format!("n{at:05}");
    for at in 0..most + 3 {
        roster.apply(&cut(vec![up(&of(at), 10)]));
        roster.apply(&cut(vec![dead(&of(at), 10)]));
    }
    roster.check_invariants();
    assert_eq!(roster.removed().count(), most);
    let kept = |at: usize| roster.removal(&of(at)).is_some();
    assert_eq!((kept(2), kept(3), kept(most + 2)), (false, true, true));
}

#[test]
fn the_chain_is_equal_for_equal_histories_only() {
    let base = || vec![up("a", 10), up("b", 10)];
    let chain = |cuts: &[Cut]| {
        let mut roster = genesis();
        for cut in cuts {
            roster.apply(cut);
        }
        roster.head.chain
    };
    let first = cut(base());
    let history = [first.clone(), cut(vec![dead("b", 10)])];
    assert_eq!(chain(&history), chain(&history.clone()));
    let mut said_otherwise = dead("b", 10);
    if let Change::Dead { evidence: file, .. } = &mut said_otherwise {
        *file = evidence(1);
    }
    let others = [
        vec![],
        vec![first.clone()],
        // The last cut is the same, but the first differs.
        vec![cut(vec![up("b", 10)]), history[1].clone()],
        vec![history[1].clone(), first.clone()],
        vec![first.clone(), cut(vec![dead("a", 10)])],
        vec![first.clone(), cut(vec![left("b", 10)])],
        vec![first.clone(), cut(vec![said_otherwise])],
        vec![first.clone(), history[1].clone(), Cut::default()],
        // A change without any effect still makes a different history.
        vec![first.clone(), cut(vec![dead("b", 10), dead("x", 10)])],
    ];
    for other in others {
        assert_ne!(chain(&other), chain(&history), "{other:?}");
    }
    let elsewhere = Lineage {
        generation: 1,
        ..LINEAGE
    };
    let elsewhere = Roster::genesis(elsewhere, voter("a", 1)).head.chain;
    assert_ne!(elsewhere, genesis().head.chain);
}

/// Such a roster could come from another member or from disk.
#[test]
fn a_roster_that_contradicts_itself_is_refused() {
    type Parts = (RosterHead, Vec<RosterEntry>, Vec<Removal>);
    let mut roster = roster_of(&["a", "b", "c"]);
    roster.apply(&Cut {
        leader: Some(leader(1, "a")),
        voters: None,
        changes: vec![dead("c", 10)],
        fields: Default::default(),
    });
    let parts = || -> Parts {
        let removed = roster.removed().cloned().collect();
        (roster.head.clone(), roster.entries().to_vec(), removed)
    };
    let taken = |(head, entries, removed): Parts| {
        Roster::from_parts(head, entries, removed, &roster.parts().1)
    };
    assert_eq!(taken(parts()).as_ref(), Some(&roster));
    type Spoil = fn(&mut Parts);
    let spoils: [(&str, Spoil); 16] = [
        ("members out of order", |parts| parts.1.swap(0, 1)),
        ("a member twice", |parts| parts.1[1].name = name("a")),
        ("a member of the future", |parts| parts.1[1].since = View(3)),
        ("a member that was removed", |parts| {
            parts.2[0].name = name("b")
        }),
        ("one removed twice", |parts| {
            parts.2.push(parts.2[0].clone())
        }),
        ("removed and up", |parts| parts.2[0].verdict = Verdict::Up),
        ("removed in the future", |parts| parts.2[0].view = View(3)),
        ("voters of the future", |parts| parts.0.base = View(3)),
        ("no voter", |parts| parts.0.voters.voters.clear()),
        ("too many voters", |parts| {
            parts.0.voters.voters = vec![voter("a", 1); limits::VOTERS + 1];
        }),
        ("a view out of reach", |parts| parts.0.view = View(u64::MAX)),
        ("a view just out of reach", |parts| {
            parts.0.view = View(limits::VIEWS + 1);
        }),
        ("an epoch out of reach", |parts| {
            parts.0.leader = Some(leader(u64::MAX, "a"));
        }),
        ("a configuration out of reach", |parts| {
            parts.0.voters.configuration = u32::MAX;
        }),
        ("a generation out of reach", |parts| {
            parts.0.lineage.generation = u32::MAX;
        }),
        ("more removed than are remembered", |parts| {
            let gone = parts.2[0].clone();
            let of = |at: usize| Removal {
                name: name(&format!("x{at}")),
                ..gone.clone()
            };
            parts.2 = (0..=limits::REMOVALS).map(of).collect();
        }),
    ];
    for (what, spoil) in spoils {
        let mut parts = parts();
        spoil(&mut parts);
        assert_eq!(taken(parts), None, "{what}");
    }
    let mut far = parts();
    far.0.view = View(limits::VIEWS);
    assert!(taken(far).is_some(), "the highest valid view");
}

#[test]
fn a_cut_whose_numbers_jump_cannot_follow() {
    let mut roster = roster_of(&["a"]);
    let with = |epoch: Option<u64>, configuration: Option<u32>| Cut {
        leader: epoch.map(|epoch| leader(epoch, "a")),
        voters: configuration.map(|number| voters(number, &["a"])),
        changes: vec![],
        fields: Default::default(),
    };
    roster.apply(&with(Some(1), Some(2)));
    let cases = [
        (None, None, true),
        (Some(2), None, true),
        (Some(3), None, true),
        (Some(limits::EPOCHS + 1), None, false),
        (Some(u64::MAX), None, false),
        (None, Some(3), true),
        (None, Some(2), false),
        (None, Some(4), false),
        (None, Some(u32::MAX), false),
        (Some(2), Some(3), true),
        (Some(2), Some(5), false),
        (Some(u64::MAX), Some(3), false),
    ];
    for (epoch, configuration, follows) in cases {
        let cut = with(epoch, configuration);
        assert_eq!(
            roster.can_follow(&cut),
            follows,
            "{epoch:?} {configuration:?}"
        );
    }
    // The configuration number cannot advance past its maximum.
    roster.head.voters.configuration = u32::MAX;
    assert!(!roster.can_follow(&with(None, Some(0))));
    assert!(!roster.can_follow(&with(None, Some(u32::MAX))));
}
