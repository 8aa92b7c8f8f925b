//! What clients hear while the coordinator stops in order.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::http::request;
use crate::{Cluster, CoordinatorView};

const PATIENCE: Duration = Duration::from_secs(30);

/// What came of asking every member who decides, again and again without a pause.
#[derive(Debug)]
pub struct Handover {
    /// All answers that named no coordinator.
    pub refusals: Vec<String>,
    /// From the last question that the old one answered with itself to the first such answer of the
    /// next one. `None`: they came in the other order, so two decided.
    pub gap: Option<Duration>,
}

/// What one member answered.
#[derive(Default)]
struct Heard {
    refusals: Vec<String>,
    decided: Option<Instant>,
    decides: Option<Instant>,
}

impl Cluster {
    /// Stops the coordinator in order, and waits until it has ended.
    ///
    /// # Panics
    /// When no other member takes over.
    pub fn stop_coordinator(&mut self) -> Handover {
        let (old, epoch) = (self.coordinator(), self.wait_all_agree().epoch);
        let start = Instant::now();
        let heard: Vec<Heard> = thread::scope(|scope| {
            let numbers = self.running_numbers().into_iter();
            let sockets = numbers.map(|number| self.host(number).socket());
            let asking = sockets.map(|socket| scope.spawn(move || ask(socket, epoch)));
            let asking: Vec<_> = asking.collect();
            self.host(old).terminate();
            let heard = asking.into_iter().map(|asks| asks.join());
            heard
                .map(|heard| heard.expect("asking does not panic"))
                .collect()
        });
        let ended = self.host_mut(old).wait_exit(PATIENCE);
        ended.expect("it leaves when it is asked to");
        let last = heard.iter().filter_map(|heard| heard.decided).max();
        let next = heard.iter().filter_map(|heard| heard.decides).min();
        let next = next.expect("another member decides");
        Handover {
            gap: next.checked_duration_since(last.unwrap_or(start)),
            refusals: heard.into_iter().flat_map(|heard| heard.refusals).collect(),
        }
    }
}

/// Asks until a later epoch is named, or the agent has ended.
fn ask(socket: &Path, epoch: u64) -> Heard {
    let (mut heard, start) = (Heard::default(), Instant::now());
    while start.elapsed() < PATIENCE {
        let asked = Instant::now();
        let Ok((_, body)) = request(socket, "GET", "/v1/coordinator") else {
            break;
        };
        match serde_json::from_str::<CoordinatorView>(&body) {
            Ok(named) if named.epoch > epoch => {
                heard.decides = named.is_self.then(Instant::now);
                break;
            }
            Ok(named) => heard.decided = named.is_self.then_some(asked),
            Err(_) => heard.refusals.push(body),
        }
    }
    heard
}
