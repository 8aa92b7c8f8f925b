use super::*;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn the_delay_is_drawn_once_per_deadline() {
    let mut dice = Dice::new(1);
    let mut late = Lateness::new(SECOND..SECOND * 9, Range::default());
    let (one, other) = (Time::ZERO, Time::ZERO + SECOND);
    let drawn = late.wake_delay(one, &mut dice);
    assert!((SECOND..SECOND * 9).contains(&drawn));
    assert!((0..100).all(|_| late.wake_delay(one, &mut dice) == drawn));
    assert_ne!(late.wake_delay(other, &mut dice), drawn);
    assert!(late.has_no_input_delay());
}

#[test]
fn queued_inputs_share_one_turn() {
    let mut dice = Dice::new(1);
    let mut late = Lateness::new(Range::default(), SECOND..SECOND * 2);
    assert!(!late.has_no_input_delay());
    assert_eq!(late.wake_delay(Time::ZERO, &mut dice), Duration::ZERO);
    let turn = late
        .next_turn(Time::ZERO, &mut dice)
        .expect("no turn is scheduled yet");
    assert!(turn >= Time::ZERO + SECOND && turn < Time::ZERO + SECOND * 2);
    assert_eq!(late.next_turn(Time::ZERO + SECOND, &mut dice), None);
    assert!(late.is_turn(turn) && !late.is_turn(Time::ZERO));
    late.end_turn();
    assert!(!late.is_turn(turn));
    assert!(late.next_turn(turn, &mut dice).is_some());
}
