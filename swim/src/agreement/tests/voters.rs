use super::*;
use crate::agreement::coordinator::{
    Candidate, Choice, Presence, Slot, VotersSetting, choose_voters,
};

/// Parses one candidate per word: a name, an optional zone in brackets, and the view that admitted
/// it. Suffixes: `v` votes, `r` has a reserved slot, `*` is the coordinator, `%` is degraded.
/// The last character may give its presence, as in [`PRESENCES`].
fn candidates(text: &str) -> Vec<Candidate> {
    text.split_whitespace().map(candidate).collect()
}

const PRESENCES: [(char, Presence); 7] = [
    ('~', Presence::Unsteady),
    ('<', Presence::Returning),
    ('?', Presence::Restarting),
    ('.', Presence::Stopped),
    ('!', Presence::Failed),
    ('_', Presence::Abandoned),
    ('#', Presence::Retired),
];

fn candidate(word: &str) -> Candidate {
    let since: String = word.chars().filter(char::is_ascii_digit).collect();
    let zone = word
        .split_once('[')
        .and_then(|(_, rest)| rest.split_once(']'));
    let presence = PRESENCES.iter().find(|(mark, _)| word.ends_with(*mark));
    Candidate {
        // A wiped host appears twice, with different views.
        voter: voter(
            &word[..1],
            since.parse().expect("every candidate has a view"),
        ),
        slot: match (word.contains('v'), word.contains('r')) {
            (true, _) => Slot::Held,
            (false, true) => Slot::Reserved,
            (false, false) => Slot::None,
        },
        presence: presence.map_or(Presence::Steady, |(_, presence)| *presence),
        zone: zone.map(|(zone, _)| zone.to_owned()),
        since: View(since.parse().expect("every candidate has a view")),
        is_degraded: word.contains('%'),
        is_coordinator: word.contains('*'),
    }
}

/// `fixed` is the setting of all members, with 0 for `auto`.
fn choice(fixed: usize, candidates: &[Candidate]) -> Choice {
    let is_automatic = fixed == 0;
    choose_voters(
        candidates,
        VotersSetting {
            fixed,
            is_automatic,
        },
    )
}

/// The voters with the leader first, the reserved slots after `/`, and the members that are
/// readmitted after `+`.
fn chosen(fixed: usize, text: &str) -> String {
    let Choice { slots, needed } = choice(fixed, &candidates(text));
    let names = |all: &[Voter]| -> String { all.iter().map(|one| one.name.as_str()).collect() };
    let (mut voters, reserved) = slots.map(|it| (it.voters, it.reserved)).unwrap_or_default();
    let leader = usize::from(!voters.is_empty());
    voters.rotate_right(leader);
    let needed: String = needed.iter().map(Name::as_str).collect();
    let all = format!("{}/{}", names(&voters), names(&reserved));
    let all = format!("{}+{needed}", all.trim_end_matches('/'));
    all.trim_end_matches('+').to_owned()
}

fn check(cases: &[(usize, &str, &str, &str)]) {
    for (fixed, from, expected, why) in cases {
        assert_eq!(chosen(*fixed, from), *expected, "{from}: {why}");
    }
}

#[test]
#[rustfmt::skip]
fn the_number_of_voters_follows_the_cluster_size_and_the_setting() {
    check(&[
        (0, "a1v*", "a", "alone"),
        (0, "a1v* b2", "a", "two decide no better than one"),
        (0, "a1v* b2 c3", "abc", "all of three"),
        (0, "a1v* b4 c3 d2", "acd", "the longest-serving three of four"),
        (0, "a1v* b2 c3 d4 e5 f6 g7", "abcde", "at most five"),
        (7, "a1v* b2 c3 d4 e5 f6 g7", "abcdefg", "unless the setting asks for more"),
        (7, "a1v* b2 c3 d4", "abc", "four decide no better than three"),
        (1, "a1v b2v c3v*", "c", "the coordinator stays when fewer vote"),
        (3, "a1v b2v c3v d4v e5v*", "eab", "and so do the longest-serving members"),
        (3, "a1v~ b2v c3v d4v e5v*", "ebc", "those that answer before others"),
    ]);
    let mixed = VotersSetting { fixed: 1, is_automatic: true };
    let slots = choose_voters(&candidates("a1v* b2v c3v"), mixed).slots;
    assert_eq!(slots.map(|slots| slots.voters.len()), Some(3), "the highest number applies");
}

#[test]
#[rustfmt::skip]
fn only_steady_members_are_appointed_and_sound_ones_first() {
    check(&[
        (0, "a1v* b2~ c3 d4", "acd", "b has not been steady"),
        (0, "a1v* b2~ c3~ d4~", "a", "none has"),
        (0, "a1v* b2v~ c3v d4", "abc", "a suspected voter stays"),
        (3, "a1 b2 c3v d4v e5v*", "ecd", "older members do not displace voters"),
        (0, "a1v* b2% c3 d4", "acd", "a degraded one is passed over"),
        (0, "a1v* b2% c3", "abc", "unless it is needed"),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_slot_of_an_absent_voter_goes_to_a_spare_or_waits() {
    check(&[
        (0, "a1v* b2v c3v!", "abc", "a dead voter keeps its slot"),
        (0, "a1v* b2v c3v_", "abc", "even after its removal"),
        (0, "a1v* b2v c3v! d4", "abd", "a spare takes it"),
        (0, "a1v* b2v c3v! d4~", "abc", "but not before it is steady"),
        (0, "a1v* b2v c3v? d4", "abc", "a restarting voter keeps it"),
        (0, "a1v* b2v c3v. d4", "abd", "for a second"),
        (0, "a1v* b2v c3v#", "a", "a departure releases it"),
        (0, "a1v* b2v c3v! c4~", "abc", "a wiped host leaves three slots"),
        (0, "a1v* b2v c3v d4v e5v!", "abcde", "four of five keep five slots"),
        (0, "a1v* b2v c3v d4v e5v.", "abcde", "also for a while after a stop"),
        (0, "a1v* b2v c3v d4v e5v_", "abc/e", "but not forever"),
        (0, "a1v* b2v c3v d4v! e5v!", "abc/de", "three of five tolerate more as three"),
        (5, "a1v* b2v c3v d4v! e5v_", "abcde", "unless the setting fixes the number"),
        (0, "a1v* b2v c3v d4r e5r!", "abcde", "both slots return with the first owner"),
        (0, "a1v* b2v c3v d4r! e5r!", "abc/de", "and no sooner"),
        (5, "a1v* b2v c3v d4r! e5r!", "abc/de", "whatever the setting"),
    ]);
}

#[test]
#[rustfmt::skip]
fn only_stops_leave_fewer_than_three_voters() {
    check(&[
        (0, "a1v* b2v? c3v.", "a/bc", "the last member takes over"),
        (0, "a1v* b2v? c3v!", "a/bc", "also beside a dead one"),
        (0, "a1v* b2v? c3v<", "abc+c", "a removed voter that answers is there"),
        (0, "a1v* b2v! c3v!", "", "a failed voter must have granted the lease"),
        (0, "a1v* b2r c3r_", "abc", "three slots return with a second member"),
        (0, "a1v* b2v c3v? d4v? e5v!", "abc/de", "two members keep three slots"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_removed_member_waits_unless_the_voters_need_it() {
    check(&[
        (0, "a1v* b2v c3v<", "abc", "it votes while it waits"),
        (0, "a1v* b2v! c3v<", "abc+c", "the view needs a majority"),
        (0, "a1v* b2v c3v d4<", "abc", "no slot is free"),
        (0, "a1v* b2v c3v! d4%<", "abc+d", "it replaces a dead voter, although it is degraded"),
        (0, "a1v* b2v c3v! d4< e5%", "abe+d", "it is the fifth host"),
        (3, "a1v* b2v c3v! d4< e5%", "abe", "a spare in the view comes first"),
        (0, "a1v* b2v c3v d4r< e5r!", "abc/de+d", "it brings back five slots"),
        (0, "a1v*? b2<", "+b", "only it can succeed the coordinator"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_stopping_coordinator_names_the_sound_voter_that_started_last() {
    check(&[
        (0, "a1v*? b2v c3v d4", "cab", "a voter before a spare"),
        (0, "a1v*? b2v c3v%", "bac", "a sound one"),
        (0, "a1v*? b2v c3v~", "bac", "a steady one"),
        (0, "a1v*? b2", "b", "a spare, if the coordinator votes alone"),
        (0, "a1v*? b2~", "", "once that is steady"),
    ]);
}

#[test]
#[rustfmt::skip]
fn voters_are_spread_over_the_zones() {
    check(&[
        (3, "a[x]1v* b[x]2 c[x]3 d[y]4 e[z]5", "ade", "one of each zone"),
        (3, "a[x]1v* b[x]2 c[y]3 d[y]4 e[y]5", "abc", "as even as can be"),
        (3, "a[x]1v* b[y]2 c[x]3 d5", "abd", "having no zone counts as a zone"),
        (5, "a[x]1v* b[x]2 c[x]3 d[x]4 e[y]5 f[y]6", "abcef", "both from the smaller zone"),
        (0, "a[x]1v* b[x]2 c[x]3 d[y]4 e[z]5", "ade", "no zone gets a majority"),
        (0, "a[x]1v* b[x]2v c[y]3v d[z]4v e[y]5v!", "acd/e", "not after a failure either"),
        (3, "a[x]1v* b[x]2v c[x]3v d[y]4", "abd", "the newest in the crowded zone is swapped"),
        (3, "a[x]1v* b[x]2v c[y]3v d[y]4", "abc", "two and one are even"),
        (3, "a[x]1v* b[x]2v c[y]3v d[z]4", "acd", "now each has its own"),
        (3, "a[x]1v* b[x]2v c[x]3v d[y]4 e[z]5", "ade", "until each has its own"),
        (3, "a[x]1v* b[x]2v c[x]3v d[y]4~", "abc", "only for a steady one"),
        (5, "a[x]1v* b[x]2v c[x]3v d[x]4v e[x]5v f[y]6 g[y]7", "abcfg", "twice"),
        (3, "a[x]5v* b[x]2v c[x]3v d[y]4", "abd", "never the coordinator"),
        (0, "a[x]1v* b[x]2v c[y]3v d[z]4<", "abc+d", "a removed member is needed for its zone"),
        (0, "a[x]1v* b[x]2v c[x]3v d[y]4v e[z]5v<", "ade", "or keeps its slot for that"),
        (1, "a[x]1v* b[y]2", "a", "one is even in any zone"),
    ]);
}

#[test]
fn the_choice_is_stable_and_independent_of_order() {
    let text = "a[x]1v* b[x]2v c[x]3v d[y]4 e[y]5 f[z]6 g7 h[x]8~ i[y]9";
    for fixed in [0, 1, 3, 5, 7] {
        let mut all = candidates(text);
        let first = choice(fixed, &all);
        for turn in 0..all.len() {
            all.rotate_left(1);
            assert_eq!(choice(fixed, &all), first, "turned {turn}");
        }
        let voters = &first.slots.as_ref().expect("one can lead").voters;
        for candidate in &mut all {
            let votes = voters.contains(&candidate.voter);
            candidate.slot = if votes { Slot::Held } else { Slot::None };
        }
        assert_eq!(choice(fixed, &all), first, "with the setting {fixed}");
    }
}
