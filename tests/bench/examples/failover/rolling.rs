//! A rolling restart. Each member is restarted once all see the previous one as alive. Meanwhile,
//! the others are polled for the coordinator.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use muster_tests::{Cluster, Options, epoch_at, wait};

use crate::{SETTLE, TIMEOUT};

/// The polling interval.
const PAUSE: Duration = Duration::from_millis(50);

/// No member is restarting.
const NOBODY: usize = 0;

/// All members have been restarted.
const DONE: usize = usize::MAX;

/// The results of polling.
#[derive(Debug, Default)]
struct Asked {
    polls: usize,
    refused: usize,
    epochs: BTreeSet<u64>,
}

/// Polls until all restarts are done, ignoring the member that is restarting.
fn ask(sockets: &[PathBuf], away: &AtomicUsize) -> Asked {
    let mut asked = Asked::default();
    while away.load(Ordering::SeqCst) != DONE {
        for (number, socket) in (1..).zip(sockets) {
            let is_away = || away.load(Ordering::SeqCst) == number;
            if is_away() {
                continue;
            }
            let answer = epoch_at(socket);
            if !is_away() {
                asked.polls += 1;
                asked.refused += usize::from(answer.is_err());
                asked.epochs.extend(answer);
            }
        }
        thread::sleep(PAUSE);
    }
    asked
}

/// A line of the table for a cluster of this size.
pub(crate) fn restart(members: usize) -> String {
    let mut cluster = Cluster::formed(Options::of(members));
    cluster.wait_voters(if members < 5 { 3 } else { 5 });
    wait::throughout(SETTLE, || Ok(())).expect("the check never fails");
    let sockets = (1..=members).map(|number| cluster.host(number).socket().to_owned());
    let sockets: Vec<PathBuf> = sockets.collect();
    let away = AtomicUsize::new(NOBODY);
    let asked = thread::scope(|scope| {
        let asks = scope.spawn(|| ask(&sockets, &away));
        for number in 1..=members {
            away.store(number, Ordering::SeqCst);
            cluster.host(number).terminate();
            let ended = cluster.host_mut(number).wait_exit(TIMEOUT);
            ended.expect("it leaves when it is asked to");
            cluster.start(number);
            cluster.wait_all_see_all();
            away.store(NOBODY, Ordering::SeqCst);
        }
        wait::throughout(Duration::from_secs(3), || Ok(())).expect("the check never fails");
        away.store(DONE, Ordering::SeqCst);
        asks.join().expect("asking does not panic")
    });
    let share = 100.0 * asked.refused as f64 / asked.polls.max(1) as f64;
    let changes = asked.epochs.len().saturating_sub(1);
    format!(
        "| {members} | {changes} | {} of {} | {share:.1} % |",
        asked.refused, asked.polls
    )
}
