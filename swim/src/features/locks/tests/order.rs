//! The order of the waiters, and the back-off of failovers.

use std::time::Duration;

use crate::agreement::NetworkHealth;
use crate::features::locks::order::{Candidate, backoff, next_holder};

/// Candidates in their order of arrival. Each word has a letter for each trait: `i`neligible,
/// `d`rained, `u`navailable, `c`hosen, `l`ossy, `+` and `-` for the priority, and a failure that
/// was `f` one minute, `F` five minutes or `o` eleven minutes ago.
fn candidates(words: &str) -> impl Iterator<Item = Candidate<'static>> {
    words.split_whitespace().zip(0..).map(|(word, place)| {
        let ago = [('f', 60), ('F', 300), ('o', 660)].into_iter();
        let mut ago = ago.filter(|(letter, _)| word.contains(*letter));
        Candidate {
            place,
            priority: word.matches('+').count() as i16 - word.matches('-').count() as i16,
            ineligible: word.contains('i').then_some("behind"),
            is_drained: word.contains('d'),
            is_unavailable: word.contains('u'),
            network: if word.contains('l') {
                NetworkHealth::Lossy
            } else {
                NetworkHealth::Sound
            },
            is_chosen: word.contains('c'),
            failed_ago: ago.next().map(|(_, seconds)| Duration::from_secs(seconds)),
        }
    })
}

#[test]
fn the_next_holder_follows_from_obstacles_moves_failures_priority_and_arrival() {
    for (words, next) in [
        ("", None),
        (". .", Some(0)),
        (". + ++ ++", Some(2)),
        ("- .", Some(1)),
        ("+i +d +u -", Some(3)),
        ("i d u", None),
        ("++ c", Some(1)),
        (". cf-", Some(1)),
        ("ci cd cu .", Some(3)),
        ("++f -", Some(1)),
        ("++f F", Some(1)),
        ("i f", Some(1)),
        (". +o", Some(1)),
        ("++l f", Some(1)),
        ("i l", Some(1)),
    ] {
        assert_eq!(next_holder(candidates(words)), next, "{words}");
    }
}

#[test]
fn failovers_back_off_only_when_every_candidate_has_failed() {
    for (words, failures, seconds) in [
        ("", 0, 0),
        (". .", 0, 0),
        ("f .", 5, 0),
        ("f o", 5, 0),
        ("i d u", 0, 0),
        ("l", 1, 10),
        ("f F", 2, 10),
        ("f F i", 3, 20),
        ("f F", 4, 40),
        ("f F", 8, 120),
        // A new coordinator has only the word of the waiters.
        ("f F", 0, 10),
        ("", 1, 10),
        ("", 2, 20),
    ] {
        let time = backoff(candidates(words), failures);
        assert_eq!(
            time,
            Duration::from_secs(seconds),
            "{words} after {failures}"
        );
    }
}
