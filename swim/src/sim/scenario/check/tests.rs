use std::time::Duration;

use super::super::{Fault, Scenario, Step, Whom};
use crate::base::Config;
use crate::sim::cluster::ClockJump;
use crate::sim::network::{Burst, Faults, Latency};

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Ten members for a minute.
fn ten() -> Scenario {
    Scenario::quiet(10, Config::lan())
}

fn once(whom: Whom, what: Fault) -> Step {
    Step::once(seconds(5), whom, what)
}

fn named(names: &[&str]) -> Whom {
    Whom::Named(names.iter().map(|name| (*name).to_owned()).collect())
}

fn found(scenario: &Scenario) -> Vec<String> {
    let errors = scenario.check();
    errors.iter().map(ToString::to_string).collect()
}

fn found_of(step: Step) -> Vec<String> {
    found(&ten().step(step))
}

#[test]
fn valid_scenarios_are_accepted() {
    assert_eq!(found(&ten()), [""; 0]);
    let deaf = Fault::Loss {
        incoming: 1.0,
        outgoing: 0.0,
    };
    let steps = [
        once(Whom::Some(9), Fault::Crash),
        once(Whom::Share(0.9), Fault::Pause),
        once(Whom::Share(0.001), Fault::Partition).lasting(seconds(10)),
        once(named(&["n0", "n9"]), Fault::Leave).lasting(seconds(5)),
        once(Whom::All, deaf)
            .lasting(seconds(5))
            .repeated(seconds(5), None),
        once(Whom::Some(500), Fault::Join).repeated(seconds(20), Some(2)),
        // These steps affect members that have joined by then.
        Step::once(seconds(40), named(&["n1009"]), Fault::Crash),
        Step::once(seconds(40), Whom::Some(1009), Fault::Crash),
        once(named(&["n1", "n2"]), Fault::Cut(named(&["n3"]))),
        once(Whom::Some(1), Fault::Cut(Whom::All)).lasting(seconds(5)),
        once(Whom::Some(4), Fault::PartialPartition(Whom::Some(5))),
        once(Whom::Some(7), Fault::PartialPartition(named(&["n3", "n4"]))),
        once(Whom::All, Fault::ClockRate(-10_000)),
        once(Whom::All, Fault::ResetStreams).repeated(seconds(5), None),
        once(
            Whom::Some(1),
            Fault::ClockJump(ClockJump::Back(seconds(3600))),
        ),
        Step {
            spacing: seconds(5),
            ..once(Whom::All, Fault::Restart)
        },
    ];
    let scenario = steps.into_iter().fold(ten(), Scenario::step);
    assert_eq!(found(&scenario), [""; 0]);
}

#[test]
fn all_errors_are_reported_together() {
    let mut scenario = Scenario::quiet(0, Config::lan());
    scenario.config.rings = 9;
    scenario.network.loss = 1.5;
    scenario.start.spacing = seconds(5000);
    scenario.duration = Duration::ZERO;
    let fields: Vec<String> = scenario.check().into_iter().map(|e| e.field).collect();
    assert_eq!(
        fields,
        [
            "members",
            "settings.rings",
            "network.loss",
            "start.spacing",
            "duration"
        ]
    );
}

#[test]
fn whom_must_select_existing_members() {
    let cases = [
        (named(&[]), "[] but must list at least one member"),
        (
            named(&["n3", "n10"]),
            "[1] \"n10\" which does not exist; the members are n0 to n9",
        ),
        (
            named(&["n03"]),
            "[0] \"n03\" which does not exist; the members are n0 to n9",
        ),
        (named(&["n3", "n3"]), "[1] \"n3\" which is listed twice"),
        (Whom::Some(0), " 0 but must be 1 to 9 (n0 is never chosen)"),
        (
            Whom::Some(10),
            " 10 but must be 1 to 9 (n0 is never chosen)",
        ),
        (
            Whom::Share(1.0),
            " 100% but must be more than 0% and at most 90%, or 9 members (n0 is never chosen)",
        ),
        (
            Whom::Share(0.0),
            " 0% but must be more than 0% and at most 90%, or 9 members (n0 is never chosen)",
        ),
        (
            Whom::Share(f64::NAN),
            " NaN% but must be more than 0% and at most 90%, or 9 members (n0 is never chosen)",
        ),
    ];
    for (whom, expected) in cases {
        let errors = ten().step(once(whom.clone(), Fault::Crash)).check();
        assert_eq!(errors.len(), 1, "{whom:?}: {errors:?}");
        let place = errors[0]
            .field
            .strip_prefix("steps[0].whom")
            .expect("of whom");
        let shown = format!("{place} {} {}", errors[0].given, errors[0].allowed);
        assert_eq!(shown.trim(), expected.trim(), "{whom:?}");
    }
    let alone = Scenario::quiet(1, Config::lan()).step(once(Whom::Some(1), Fault::Crash));
    assert_eq!(
        found(&alone),
        ["steps[0].whom is 1, but no member can be chosen (n0 is never chosen); increase members"]
    );
}

#[test]
fn selected_members_must_have_joined_when_the_step_runs() {
    let growing = || ten().step(Step::once(seconds(20), Whom::Some(5), Fault::Join));
    let of = |step: Step| found(&growing().step(step));
    for (step, expected) in [
        (
            once(named(&["n10"]), Fault::Crash),
            "whom[0] is \"n10\", which joins at 20s; the members at 5s are n0 to n9",
        ),
        (
            Step::once(seconds(20), named(&["n14"]), Fault::Crash),
            "whom[0] is \"n14\", which joins at 20s; the members at 20s are n0 to n9",
        ),
        (
            Step::once(seconds(30), named(&["n15"]), Fault::Crash),
            "whom[0] is \"n15\", which does not exist; the members are n0 to n14",
        ),
        (
            once(Whom::Some(10), Fault::Crash),
            "whom is 10, but at 5s must be 1 to 9 (n0 is never chosen)",
        ),
        (
            once(Whom::Share(0.95), Fault::Crash),
            "whom is 95%, but at 5s must be more than 0% and at most 90%, or 9 members (n0 is never chosen)",
        ),
        (
            once(Whom::Some(1), Fault::Cut(named(&["n11"]))),
            "others[0] is \"n11\", which joins at 20s; the members at 5s are n0 to n9",
        ),
    ] {
        assert_eq!(of(step), [format!("steps[1].{expected}")]);
    }
    let all: Vec<String> = (0..10).map(|number| format!("n{number}")).collect();
    let errors = of(once(Whom::Named(all), Fault::Partition));
    assert!(
        errors.len() == 1 && errors[0].contains("leaves the other side empty"),
        "only existing members count: {errors:?}"
    );
    let later = Step::once(seconds(21), named(&["n14"]), Fault::Crash);
    assert_eq!(of(later), [""; 0]);
}

#[test]
fn members_that_start_later_cannot_be_selected() {
    let mut scenario = ten();
    scenario.start.settle = None;
    scenario.start.spacing = seconds(2);
    // n0 starts at 0 s, n1 at 1 s and n2 at 3 s.
    let at = |second: u64, name: &str| Step::once(seconds(second), named(&[name]), Fault::Pause);
    assert_eq!(
        found(&scenario.clone().step(at(3, "n2"))),
        ["steps[0].whom[0] is \"n2\", which joins at 3s; the members at 3s are n0 to n1"]
    );
    assert_eq!(found(&scenario.step(at(4, "n2"))), [""; 0]);
}

#[test]
fn a_cut_needs_two_disjoint_sides() {
    let cut = |whom: Whom, others: Whom| found_of(once(whom, Fault::Cut(others)));
    for (whom, others, expected) in [
        (
            Whom::All,
            Whom::Some(1),
            "whom is all, which leaves the other side empty; select only some members",
        ),
        (
            named(&["n1", "n2"]),
            named(&["n3", "n2"]),
            "others[1] is \"n2\", which is also in whom; a member cannot be on both sides",
        ),
        (
            Whom::Some(8),
            named(&["n3", "n4"]),
            "whom is 8, but must be 1 to 7 (n0 is never chosen)",
        ),
        (
            Whom::Some(5),
            Whom::Some(5),
            "others is 5, but must be 1 to 4 (n0 is never chosen)",
        ),
        (
            Whom::Some(1),
            named(&[]),
            "others is [], but must list at least one member",
        ),
    ] {
        let errors = cut(whom, others);
        assert_eq!(
            errors.first(),
            Some(&format!("steps[0].{expected}")),
            "{errors:?}"
        );
    }
}

#[test]
fn a_partition_has_two_sides() {
    assert_eq!(
        found_of(once(Whom::All, Fault::Partition)),
        ["steps[0].whom is all, which leaves the other side empty; select only some members"]
    );
    let all: Vec<String> = (0..10).map(|number| format!("n{number}")).collect();
    let errors = found_of(once(Whom::Named(all), Fault::Partition));
    assert!(
        errors.len() == 1 && errors[0].contains("leaves the other side empty"),
        "{errors:?}"
    );
}

#[test]
fn two_partitions_do_not_overlap() {
    let part = |at| Step::once(seconds(at), Whom::Some(1), Fault::Partition).lasting(seconds(10));
    let apart = ten().step(part(5)).step(part(15));
    assert_eq!(found(&apart), [""; 0]);
    let overlapping = ten().step(part(14)).step(part(5));
    assert_eq!(
        found(&overlapping),
        [
            "steps[0].at is 14s, which overlaps the partition of step 2: that lasts until 15s and \
             only one can be active at a time"
        ]
    );
    let repeated = ten()
        .step(part(0).repeated(seconds(20), Some(2)))
        .step(part(25));
    assert_eq!(found(&repeated).len(), 1);
    let network = || once(Whom::All, Fault::Network(Faults::default()));
    let twice = ten().step(network()).step(network());
    assert_eq!(
        found(&twice).len(),
        1,
        "a step without `lasts` lasts until the end"
    );
}

#[test]
fn a_step_must_run_before_the_end() {
    let crash = || once(Whom::Some(1), Fault::Crash);
    let late = Step {
        at: seconds(60),
        ..crash()
    };
    assert_eq!(
        found_of(late),
        ["steps[0].at is 60s, but must be before the end at 60s"]
    );
    let slow = Step {
        spacing: seconds(10),
        ..once(Whom::Some(9), Fault::Crash)
    };
    assert_eq!(
        found_of(slow),
        [
            "steps[0].spacing is 10s, so the last of 9 members would have its turn after the end \
             at 60s; it must be at most 6.874s"
        ]
    );
    let allowed = Step {
        spacing: Duration::from_millis(6874),
        ..once(Whom::Some(9), Fault::Crash)
    };
    assert_eq!(found_of(allowed), [""; 0]);
}

#[test]
fn repetitions_must_not_overlap() {
    let pause = || once(Whom::Some(1), Fault::Pause).lasting(seconds(20));
    assert_eq!(
        found_of(pause().repeated(seconds(10), None)),
        ["steps[0].every is 10s, but must be 20s or longer, so that repetitions do not overlap"]
    );
    assert_eq!(found_of(pause().repeated(seconds(20), None)), [""; 0]);
    let part = once(Whom::Some(1), Fault::Partition).lasting(seconds(20));
    assert_eq!(
        found_of(part.repeated(seconds(20), None)),
        ["steps[0].every is 20s, but must be 20.01s or longer, so that repetitions do not overlap"]
    );
    let busy = once(Whom::Some(1), Fault::Restart).repeated(Duration::ZERO, Some(0));
    assert_eq!(
        found_of(busy),
        [
            "steps[0].times is 0, but must be 1 or more",
            "steps[0].every is 0ns, but must be 10ms or longer",
        ]
    );
    let single = Step {
        times: Some(3),
        redraw: true,
        ..pause()
    };
    assert_eq!(
        found_of(single),
        [
            "steps[0].times is 3, but has no effect without every; set every or remove times",
            "steps[0].redraw is true, but has no effect without every; set every or remove redraw",
        ]
    );
}

#[test]
fn parameters_must_suit_the_fault_and_be_in_range() {
    let some = || Whom::Some(1);
    let loss = |incoming, outgoing| Fault::Loss { incoming, outgoing };
    let network = Faults {
        latency: Latency::Uniform(seconds(2)..seconds(1)),
        burst: Some(Burst {
            loss: 0.5,
            lasts: seconds(2),
            every: seconds(1),
        }),
        ..Faults::default()
    };
    let cases = [
        (
            once(some(), Fault::Restart).lasting(seconds(1)),
            "lasts is 1s, but restart is instantaneous; remove lasts",
        ),
        (
            once(some(), Fault::Pause).lasting(Duration::ZERO),
            "lasts is 0ns, but must be longer than 0s; omit it to last until the end",
        ),
        (
            once(Whom::Share(0.5), Fault::Join),
            "whom is 50%, but must be the number of members that join",
        ),
        (
            once(some(), Fault::Starve(Duration::ZERO)),
            "late is 0ns, but must be 1ms to 60s",
        ),
        (
            once(some(), loss(2.0, 0.0)),
            "incoming is 2, but must be 0 to 1",
        ),
        (
            once(some(), loss(0.0, 0.0)),
            "incoming is 0, and so is outgoing; set at least one of them above 0",
        ),
        (
            Step {
                spacing: seconds(1),
                ..once(some(), Fault::Partition)
            },
            "spacing is 1s, but partition affects all its members at once; remove spacing",
        ),
    ];
    let clocks = [
        (
            once(Whom::All, Fault::ClockRate(0)),
            "rate is 0%, but must be \"-1%\" to \"+1%\", and not 0",
        ),
        (
            once(Whom::All, Fault::ClockRate(-10_001)),
            "rate is -1.0001%, but must be \"-1%\" to \"+1%\", and not 0",
        ),
        (
            once(
                Whom::All,
                Fault::ClockJump(ClockJump::Ahead(Duration::ZERO)),
            ),
            "by is 0ns, but must be 1ms to 31622400s",
        ),
        (
            once(Whom::All, Fault::ResetStreams).lasting(seconds(5)),
            "lasts is 5s, but reset-streams is instantaneous; remove lasts",
        ),
    ];
    for (step, expected) in cases.into_iter().chain(clocks) {
        assert_eq!(found_of(step), [format!("steps[0].{expected}")]);
    }
    assert_eq!(
        found_of(once(Whom::All, Fault::Network(network))),
        [
            "steps[0].network.latency.max is 1s, but must be 2s to 60s",
            "steps[0].network.burst.every is 1s, but must be 2.001s to 86400s",
        ]
    );
}

#[test]
fn huge_numbers_are_rejected_without_overflow() {
    let mut scenario = Scenario::quiet(usize::MAX, Config::lan());
    scenario.duration = Duration::MAX;
    let step = Step {
        at: Duration::MAX,
        whom: Whom::Some(usize::MAX),
        what: Fault::Join,
        lasts: Some(Duration::MAX),
        every: Some(Duration::from_nanos(1)),
        times: None,
        redraw: true,
        spacing: Duration::MAX,
    };
    let part = Step {
        what: Fault::Partition,
        ..step.clone()
    };
    let errors = scenario.step(step).step(part).check();
    assert!(errors.len() >= 6, "{errors:?}");
}

#[test]
fn fewer_members_than_expect_are_rejected() {
    let mut scenario = ten();
    scenario.config.expect = 20;
    assert_eq!(
        found(&scenario),
        ["members is 10, but must be at least 20, the value of `expect`"]
    );
    let join = once(Whom::Some(10), Fault::Join);
    assert_eq!(
        found(&scenario.step(join)),
        [""; 0],
        "the other members join later"
    );
}
