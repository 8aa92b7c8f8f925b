//! Observes a coordinator handover from the clients' side.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::http::request;
use crate::{Cluster, CoordinatorView};

const PATIENCE: Duration = Duration::from_secs(30);

/// The result of continuously polling every member for the coordinator.
#[derive(Debug)]
pub struct Handover {
    /// All responses that named no coordinator.
    pub refusals: Vec<String>,
    /// The time from the last request that the old coordinator answered with itself, to the first
    /// such response from its successor. `None` if their terms overlapped.
    pub gap: Option<Duration>,
}

/// The responses of one member.
#[derive(Default)]
struct Heard {
    refusals: Vec<String>,
    decided: Option<Instant>,
    decides: Option<Instant>,
}

impl Cluster {
    /// Stops the coordinator gracefully, and waits until it has exited.
    ///
    /// # Panics
    /// If no other member takes over.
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
        let next = next.expect("another member takes over");
        Handover {
            gap: next.checked_duration_since(last.unwrap_or(start)),
            refusals: heard.into_iter().flat_map(|heard| heard.refusals).collect(),
        }
    }
}

/// Polls until the agent reports a later epoch or exits.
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
