use std::time::Duration;

use super::*;

#[test]
fn e_to_minus_matches_exp() {
    for step in 0..400 {
        let x = f64::from(step) / 10.0;
        let (ours, exact) = (e_to_minus(x), (-x).exp());
        assert!(
            (ours - exact).abs() <= exact * 1e-5,
            "{x}: {ours} instead of {exact}"
        );
    }
    assert_eq!(e_to_minus(41.0), 0.0);
}

/// Samples a link `count` times, at intervals of `step`.
fn bursts(burst: &Burst, step: Duration, count: usize) -> Vec<bool> {
    let mut dice = Dice::new(7);
    let mut bursts = BurstState::default();
    let mut now = Time::ZERO;
    let mut sample = || {
        now += step;
        bursts.sample(burst, now, &mut dice)
    };
    (0..count).map(|_| sample()).collect()
}

const BURST: Burst = Burst {
    loss: 1.0,
    lasts: Duration::from_millis(200),
    every: Duration::from_millis(2000),
};

#[test]
fn burst_length_and_frequency_do_not_depend_on_the_sampling_rate() {
    for step_ms in [1, 20] {
        let step = Duration::from_millis(step_ms);
        let seen = bursts(&BURST, step, 2_000_000 / step_ms as usize);
        let starts = seen.windows(2).filter(|pair| pair[1] && !pair[0]).count();
        let in_burst = seen.iter().filter(|in_burst| **in_burst).count();
        let every = 2_000_000.0 / starts as f64;
        let lasts = in_burst as f64 * step_ms as f64 / starts as f64;
        // Infrequent sampling misses the shortest bursts and gaps.
        let seldom = step_ms as f64;
        assert!((1900.0..2100.0 + 14.0 * seldom).contains(&every), "{every}");
        assert!((185.0..215.0 + 2.0 * seldom).contains(&lasts), "{lasts}");
    }
}

#[test]
fn distant_samples_are_independent() {
    // Samples 20 s apart are independent, so 10% of them fall into a burst.
    let seen = bursts(&BURST, Duration::from_secs(20), 20_000);
    let in_burst = seen.iter().filter(|in_burst| **in_burst).count();
    assert!((1800..2200).contains(&in_burst), "{in_burst} of 20,000");
    let again = seen.windows(2).filter(|pair| pair[0] && pair[1]).count();
    assert!(
        again < in_burst / 5,
        "{again} of {in_burst} samples in a burst follow another one"
    );
}

#[test]
fn sampling_an_earlier_time_repeats_the_last_sample() {
    let mut dice = Dice::new(3);
    let mut bursts = BurstState::default();
    let later = Time::ZERO + Duration::from_secs(100);
    let in_burst = bursts.sample(&BURST, later, &mut dice);
    for _ in 0..1000 {
        assert_eq!(bursts.sample(&BURST, Time::ZERO, &mut dice), in_burst);
    }
}
