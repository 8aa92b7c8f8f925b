use std::collections::BTreeSet;

use super::*;
use crate::agreement::coordinator::{Candidate, Presence, choose_voters, suitable_voters};

/// Parses one candidate per word: a name, an optional zone in brackets, and the view that admitted
/// it. Suffixes: `v` votes, `*` leads, `~` is not steady, `%` is degraded, `?` stopped a moment
/// ago, `!` died.
fn candidates(text: &str) -> Vec<Candidate> {
    text.split_whitespace().map(candidate).collect()
}

fn candidate(word: &str) -> Candidate {
    let since: String = word.chars().filter(char::is_ascii_digit).collect();
    let of = &word[..1];
    let zone = word
        .split_once('[')
        .and_then(|(_, rest)| rest.split_once(']'));
    Candidate {
        voter: voter(of, 1),
        zone: zone.map(|(zone, _)| zone.to_owned()),
        since: View(since.parse().expect("every candidate has a view")),
        votes: word.contains('v'),
        steady: !word.contains('~'),
        is_degraded: word.contains('%'),
        leads: word.contains('*'),
        presence: match word.chars().last() {
            Some('?') => Presence::Expected,
            Some('!') => Presence::Gone,
            _ => Presence::Here,
        },
    }
}

/// The names of the chosen voters, with the leader first. Asserts that it was chosen as the last.
fn chosen(target: usize, text: &str) -> String {
    let mut voters = choose_voters(target, candidates(text));
    let all = candidates(text);
    let chooser = all.iter().find(|candidate| candidate.leads);
    let place = chooser.and_then(|it| voters.iter().position(|voter| *voter == it.voter));
    if let Some(place) = place {
        assert_eq!(
            place + 1,
            voters.len(),
            "the highest number leads: {voters:?}"
        );
        voters.rotate_right(1);
    }
    voters.iter().map(|voter| voter.name.as_str()).collect()
}

#[test]
fn the_number_of_voters_follows_the_cluster_size() {
    let sizes = [(0, 1), (1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (65_536, 5)];
    for (members, voters) in sizes {
        assert_eq!(suitable_voters(members), voters, "{members} members");
    }
}

#[test]
fn voters_are_chosen_by_presence_zone_and_seniority() {
    let cases = [
        // The number of voters.
        (3, "", "", "nobody"),
        (1, "a1v*", "a", "alone"),
        (3, "a1v* b2 c3", "abc", "all of three"),
        (3, "a1v* b2", "a", "two decide no better than one"),
        (
            5,
            "a1v* b2 c3 d4",
            "abc",
            "four decide no better than three",
        ),
        (3, "a1v* b4 c3 d2", "acd", "the longest-serving members"),
        (3, "a1v* c2 b2", "abc", "in order of their names"),
        (3, "a1v* b2% c3 d4", "acd", "a degraded one is passed over"),
        (3, "a1v* b2% c3", "abc", "unless it is needed"),
        // Slots of absent voters.
        (
            3,
            "a1v* b2v c3v!",
            "abc",
            "a dead voter's slot stays reserved",
        ),
        (
            3,
            "a1v* b2v c3v! d4",
            "abd",
            "a spare takes the dead voter's slot",
        ),
        (3, "a1v* b2v c3v! d4~", "abc", "but not before it is steady"),
        (
            3,
            "a1v* b2v c3v? d4",
            "abc",
            "a restarting voter keeps its slot",
        ),
        (7, "a1v* b2v c3v! d4", "abd", "also if more are wanted"),
        (1, "a1v* b2v c3v!", "a", "fewer are wanted"),
        // Current voters stay, above all the leader.
        (
            3,
            "a1 b2 c3v d4v e5v*",
            "ecd",
            "older members do not displace voters",
        ),
        (
            1,
            "a1v b2v c3v*",
            "c",
            "the coordinator is kept when fewer vote",
        ),
        (
            3,
            "a1v b2v c3v d4v e5v*",
            "eab",
            "and so are the longest-serving members",
        ),
        (
            3,
            "a1v~ b2v c3v d4v e5v*",
            "ebc",
            "those that answer before others",
        ),
        (1, "a1v~ b2v~", "a", "without a coordinator, too"),
        // Only steady members become voters, but an unresponsive voter stays.
        (3, "a1v* b2~ c3 d4", "acd", "b has not been steady"),
        (3, "a1v* b2~ c3~ d4~", "a", "none has"),
        (3, "a1v* b2v~ c3v d4", "abc", "b votes and is not gone"),
        (3, "a1v* b2v~ c3~ d4", "abd", "d takes a free place"),
        // Zones.
        (
            3,
            "a[x]1v* b[x]2 c[x]3 d[y]4 e[z]5",
            "ade",
            "one of each zone",
        ),
        (
            3,
            "a[x]1v* b[x]2 c[y]3 d[y]4 e[y]5",
            "abc",
            "as even as can be",
        ),
        (
            3,
            "a[x]1v* b[y]2 c[x]3 d5",
            "abd",
            "having no zone counts as a zone",
        ),
        (
            5,
            "a[x]1v* b[x]2 c[x]3 d[x]4 e[y]5 f[y]6",
            "abcef",
            "both from the smaller zone",
        ),
        // Voters are swapped only if that balances the zones.
        (
            3,
            "a[x]1v* b[x]2v c[x]3v d[y]4",
            "abd",
            "the newest in the crowded zone is swapped",
        ),
        (
            3,
            "a[x]1v* b[x]2v c[y]3v d[y]4",
            "abc",
            "two and one are even",
        ),
        (
            3,
            "a[x]1v* b[x]2v c[y]3v d[z]4",
            "acd",
            "now each has its own",
        ),
        (
            3,
            "a[x]1v* b[x]2v c[x]3v d[y]4 e[z]5",
            "ade",
            "until each has its own",
        ),
        (
            3,
            "a[x]1v* b[x]2v c[x]3v d[y]4~",
            "abc",
            "only for a steady one",
        ),
        (
            5,
            "a[x]1v* b[x]2v c[x]3v d[x]4v e[x]5v f[y]6 g[y]7",
            "abcfg",
            "twice",
        ),
        (
            3,
            "a[x]5v* b[x]2v c[x]3v d[y]4",
            "abd",
            "never the coordinator",
        ),
        (1, "a[x]1v* b[y]2", "a", "one is even in any zone"),
        // Dead voters without replacements can leave an even number.
        (3, "a1v* b2v", "a", "the last but not the coordinator goes"),
        (3, "a1v b2v*", "b", "whatever its name"),
        (5, "a1v b2v c3v* d4v", "cab", "four become three"),
    ];
    for (target, from, expected, why) in cases {
        assert_eq!(chosen(target, from), expected, "{target} of {from}: {why}");
    }
}

/// The order of the candidates does not matter, and choosing again gives the same voters.
#[test]
fn the_choice_is_stable_and_independent_of_order() {
    let text = "a[x]1v* b[x]2v c[x]3v d[y]4 e[y]5 f[z]6 g7 h[x]8~ i[y]9";
    for target in [1, 3, 5, 7] {
        let first = chosen(target, text);
        let mut words: Vec<&str> = text.split_whitespace().collect();
        for turn in 0..words.len() {
            words.rotate_left(1);
            assert_eq!(chosen(target, &words.join(" ")), first, "turned {turn}");
        }
        let again = candidates(text).into_iter().map(|candidate| Candidate {
            votes: first.contains(candidate.voter.name.as_str()),
            ..candidate
        });
        let again = choose_voters(target, again.collect());
        let again: BTreeSet<&str> = again.iter().map(|voter| voter.name.as_str()).collect();
        let first: BTreeSet<&str> = first.split("").filter(|name| !name.is_empty()).collect();
        assert_eq!(again, first, "of {target}");
    }
}
