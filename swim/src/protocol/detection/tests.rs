use std::time::Duration;

use super::expected::Expected;
use super::probes::{Answer, Probes, Purpose, Round, StreamProbe};
use super::relayed::{Relay, Relays};
use crate::base::{Config, ProbeFailure, Time, limits};
use crate::members::{Instance, Name, NameHash, RoundTrip};
use crate::runtime::Health;

fn round(target: &str, instance: u64) -> Round {
    let addr = "192.0.2.7:7946".parse().expect("an address");
    let instance = Instance(instance);
    Round::new(&name(target), instance, addr, Purpose::Watch, Time::ZERO)
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Lifeguard section IV-B, for each number of confirmations with K = 3, between 2 s and 12 s.
#[test]
fn health_stays_between_zero_and_eight_and_stretches_linearly() {
    let mut health = Health::default();
    health.improve();
    assert_eq!((health.score(), health.stretch(ms(100))), (0, ms(100)));
    health.worsen(3);
    assert_eq!((health.score(), health.stretch(ms(100))), (3, ms(400)));
    health.worsen(200);
    assert_eq!((health.score(), health.stretch(ms(100))), (8, ms(900)));
    health.improve();
    assert_eq!(health.score(), 7);
}

#[test]
fn unknown_round_trip_waits_longest_and_a_known_one_within_bounds() {
    let config = crate::ProtocolSettings::from(Config::lan());
    let mut round_trip = RoundTrip::default();
    assert_eq!(round_trip.estimate(), None);
    assert_eq!(round_trip.timeout(&config), config.probe_timeout_max);
    assert_eq!(round_trip.probe_timeout(&config), config.probe_timeout_max);
    round_trip.sample(ms(40), crate::base::Time::ZERO);
    // RFC 6298 (2.2): RTTVAR = R/2, so RTO = R + 4 R/2.
    assert_eq!(round_trip.timeout(&config), ms(120));
    for _ in 0..100 {
        round_trip.sample(Duration::from_micros(200), crate::base::Time::ZERO);
    }
    assert_eq!(round_trip.timeout(&config), config.probe_timeout_min);
    assert_eq!(
        round_trip.probe_timeout(&config),
        config.probe_timeout_min * 4
    );
    for _ in 0..100 {
        round_trip.sample(Duration::from_secs(20_000), crate::base::Time::ZERO);
    }
    assert_eq!(round_trip.timeout(&config), config.outage_tolerance);
}

/// Round 1 for `target`, in the indirect stage with the relays r1 and r2.
fn widened() -> Probes {
    let mut probes = Probes::default();
    assert!(probes.start(1, round("target", 5)));
    probes.widen(1, [name("r1"), name("r2")]);
    probes
}

fn silence_of(probes: &Probes) -> ProbeFailure {
    probes.get(1).expect("the round runs").silence()
}

#[test]
fn a_member_has_one_round_at_a_time() {
    let mut probes = Probes::default();
    let start = |probes: &mut Probes, seq| probes.start(seq, round("target", 5));
    assert!(start(&mut probes, 1));
    assert!(!start(&mut probes, 2));
    assert!(probes.runs_for(&name("target")));
    assert!(probes.end(1).is_some());
    assert!(!probes.runs_for(&name("target")));
    assert!(start(&mut probes, 3));
}

#[test]
fn the_number_of_rounds_is_limited() {
    let mut probes = Probes::default();
    let start = |probes: &mut Probes, seq: u32| {
        let target = name(&format!("n{seq}"));
        probes.start(seq, round(target.as_str(), 1))
    };
    for seq in 0..limits::PROBES as u32 {
        assert!(start(&mut probes, seq));
    }
    assert!(!start(&mut probes, u32::MAX));
    assert_eq!(probes.void().len(), limits::PROBES);
    assert!(start(&mut probes, u32::MAX), "void rounds make room");
    assert!(!probes.runs_for(&name("n0")));
}

#[test]
fn only_the_pinged_instance_and_its_relays_can_answer() {
    let answer = |from: &str, instance| widened().acked(1, from, Instance(instance));
    assert!(matches!(
        answer("target", 5),
        Answer::Reached { direct: true, .. }
    ));
    assert!(matches!(answer("target", 6), Answer::Unknown));
    assert!(matches!(
        answer("r2", 9),
        Answer::Reached { direct: false, .. }
    ));
    assert!(matches!(answer("stranger", 5), Answer::Unknown));
    assert!(matches!(
        widened().acked(2, "target", Instance(5)),
        Answer::Unknown
    ));
}

/// A relay forwards an ack that arrives after its nack, and that ack must count.
#[test]
fn a_relay_that_nacked_may_still_bring_the_answer() {
    let mut probes = widened();
    assert!(matches!(probes.nacked(1, "r1"), Answer::Noted));
    assert!(matches!(
        probes.acked(1, "r1", Instance(9)),
        Answer::Reached { direct: false, .. }
    ));
    assert!(
        matches!(probes.acked(1, "r1", Instance(9)), Answer::Unknown),
        "the round is over"
    );
}

#[test]
fn a_round_ends_early_when_every_relay_nacked_and_the_stream_failed() {
    for (over, ended, silence) in [
        (StreamProbe::Refused, true, ProbeFailure::Refused),
        (StreamProbe::Failed, true, ProbeFailure::CutOff),
    ] {
        let mut probes = widened();
        if ended {
            let round = probes.get(1).expect("it runs").clone();
            assert!(probes.ended(&round.target, round.instance).is_empty());
        }
        assert!(matches!(probes.streamed(1, over), Answer::Noted));
        assert!(matches!(probes.nacked(1, "r1"), Answer::Noted));
        assert!(
            matches!(probes.nacked(1, "r1"), Answer::Noted),
            "twice is once"
        );
        assert_eq!(probes.get(1).map(|of| of.silent_relays().count()), Some(1));
        assert!(matches!(probes.nacked(1, "stranger"), Answer::Noted));
        assert!(matches!(probes.nacked(1, "r2"), Answer::Exhausted));
        assert_eq!(silence_of(&probes), silence);
    }
}

#[test]
fn a_stream_that_is_open_may_still_answer() {
    let mut probes = widened();
    assert_eq!(silence_of(&probes), ProbeFailure::CutOff);
    assert!(matches!(
        probes.streamed(1, StreamProbe::Accepted),
        Answer::Noted
    ));
    assert!(matches!(probes.nacked(1, "r1"), Answer::Noted));
    assert!(matches!(probes.nacked(1, "r2"), Answer::Noted));
    assert_eq!(silence_of(&probes), ProbeFailure::Stalled);
}

#[test]
fn a_round_is_not_over_before_relays_were_asked() {
    let mut probes = Probes::default();
    assert!(probes.start(1, round("target", 5)));
    assert!(matches!(
        probes.streamed(1, StreamProbe::Refused),
        Answer::Noted
    ));
    assert!(matches!(probes.nacked(1, "r1"), Answer::Noted));
    assert!(
        matches!(probes.acked(1, "r1", Instance(9)), Answer::Unknown),
        "it was not asked"
    );
}

fn relay(instance: u64) -> Relay {
    let at = "192.0.2.1:7946".parse().expect("a valid address");
    let asker = (NameHash::of("a"), at);
    Relay {
        to: at,
        asker,
        asker_seq: 7,
        instance: Instance(instance),
        nacked: false,
    }
}

#[test]
fn a_relay_nacks_once_and_still_passes_on_a_late_answer() {
    let mut relays = Relays::default();
    assert!(relays.start(1, relay(5)));
    assert!(
        relays.acked(1, Instance(6)).is_none(),
        "another life answered"
    );
    assert_eq!(relays.timed_out(1).map(|relay| relay.asker_seq), Some(7));
    assert_eq!(
        relays.acked(1, Instance(5)).map(|relay| relay.asker_seq),
        Some(7)
    );
    assert!(relays.timed_out(1).is_none());
    assert!(relays.start(2, relay(5)));
    assert!(relays.timed_out(2).is_some());
    assert!(relays.timed_out(2).is_none());
    assert!(relays.acked(2, Instance(5)).is_none(), "it is forgotten");
}

#[test]
fn the_number_of_relayed_pings_is_limited() {
    let mut relays = Relays::default();
    for seq in 0..limits::RELAYS as u32 {
        assert!(relays.start(seq, relay(5)));
    }
    assert!(!relays.start(u32::MAX, relay(5)));
    assert!(relays.acked(0, Instance(5)).is_some());
    assert!(relays.start(u32::MAX, relay(5)));
}

const GRACE: Duration = ms(100);

const fn at(millis: u64) -> Time {
    Time::from_nanos(millis * 1_000_000)
}

#[test]
fn a_missed_heartbeat_is_reported_once_after_the_grace_period() {
    let a = name("a");
    let mut expected = Expected::new(1);
    assert_eq!(expected.first(), None);
    expected.watch(0, Some((&a, Instance(1))), at(1000));
    assert_eq!(expected.first(), Some(at(1000)));
    let seen = [1000, 1099, 1100, 2099, 3100]
        .map(|millis| expected.overdue(GRACE, at(3000), at(millis)).len());
    assert_eq!(seen, [0, 0, 1, 0, 1]);
}

#[test]
fn a_heartbeat_is_expected_at_the_appointed_time() {
    let a = name("a");
    let mut expected = Expected::new(2);
    for ring in 0..2 {
        expected.watch(ring, Some((&a, Instance(1))), at(1000));
    }
    expected.appoint(1, &a, Instance(1), at(4000));
    // Setting the same predecessor again changes nothing.
    expected.watch(1, Some((&a, Instance(1))), at(9000));
    assert_eq!(expected.first(), Some(at(1000)));
    assert_eq!(
        expected.overdue(GRACE, at(6000), at(3000)),
        std::slice::from_ref(&a)
    );
    assert_eq!(expected.first(), Some(at(4000)));
    assert_eq!(expected.overdue(GRACE, at(8000), at(6100)), [a.clone(), a]);
}

#[test]
fn a_new_predecessor_or_instance_resets_the_deadline() {
    let (a, b) = (name("a"), name("b"));
    let mut expected = Expected::new(1);
    let steps = [
        (0, Some((&a, Instance(1))), 0),
        (2000, Some((&b, Instance(1))), 0),
        (4000, Some((&b, Instance(2))), 0),
        (6000, None, 0),
        (8000, Some((&b, Instance(2))), 0),
        (9000, Some((&b, Instance(2))), 0),
        (9100, Some((&b, Instance(2))), 1),
    ];
    for (millis, predecessor, overdue) in steps {
        expected.watch(0, predecessor, at(millis + 1000));
        let named = expected.overdue(GRACE, at(millis + 1000), at(millis));
        assert_eq!(named.len(), overdue, "{millis}");
    }
}

#[test]
fn a_pause_of_this_node_postpones_the_deadlines() {
    let a = name("a");
    let mut expected = Expected::new(1);
    expected.watch(0, Some((&a, Instance(1))), at(1000));
    expected.postpone(ms(5000));
    assert!(expected.overdue(GRACE, at(9000), at(6099)).is_empty());
    assert_eq!(expected.overdue(GRACE, at(9000), at(6100)), [a]);
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a valid name")
}

/// The refusal may come from a firewall.
#[test]
fn a_refusal_alone_is_retried_for_one_second() {
    let mut probes = widened();
    assert!(matches!(
        probes.streamed(1, StreamProbe::Refused),
        Answer::Noted
    ));
    for relay in ["r1", "r2"] {
        assert!(matches!(probes.nacked(1, relay), Answer::Noted));
    }
    let round = probes.get(1).expect("it runs").clone();
    let at = |ms| Time::ZERO + Duration::from_millis(ms);
    assert_eq!(
        [at(999), at(1000)].map(|now| round.should_ping_again(now)),
        [true, false]
    );
    assert_eq!(round.silence(), ProbeFailure::CutOff);
    probes.ended(&round.target, round.instance);
    assert!(!probes.get(1).expect("it runs").should_ping_again(at(0)));
}

#[test]
fn timeouts_follow_a_step_and_its_end_with_one_answer_each() {
    let config = crate::ProtocolSettings::default();
    let (mut round_trip, now) = (RoundTrip::default(), crate::base::Time::ZERO);
    round_trip.sample(ms(1), now);
    round_trip.back_off(ms(1_200), now);
    assert_eq!(round_trip.timeout(&config), ms(1_500));
    assert_eq!(round_trip.estimate(), Some(ms(1)), "it may be a pause");
    round_trip.sample(ms(1_200), now);
    assert_eq!(round_trip.estimate(), Some(ms(1_200)));
    round_trip.sample(ms(1), now);
    assert_eq!(round_trip.timeout(&config), config.probe_timeout_min);
}
