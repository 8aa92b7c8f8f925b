//! Observes a coordinator handover from the clients' side.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::http::request;
use crate::{Cluster, CoordinatorView};

const TIMEOUT: Duration = Duration::from_secs(30);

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
struct Responses {
    refusals: Vec<String>,
    old_last_led: Option<Instant>,
    new_first_led: Option<Instant>,
}

impl Cluster {
    /// Stops the coordinator gracefully, and waits until it has exited.
    ///
    /// # Panics
    /// If no other member takes over.
    pub fn stop_coordinator(&mut self) -> Handover {
        let (old, epoch) = (self.coordinator(), self.wait_all_agree().epoch);
        let start = Instant::now();
        let responses: Vec<Responses> = thread::scope(|scope| {
            let numbers = self.running_numbers().into_iter();
            let sockets = numbers.map(|number| self.host(number).socket());
            let asking = sockets.map(|socket| scope.spawn(move || ask(socket, epoch)));
            let asking: Vec<_> = asking.collect();
            self.host(old).terminate();
            let responses = asking.into_iter().map(|asks| asks.join());
            responses
                .map(|responses| responses.expect("asking does not panic"))
                .collect()
        });
        let ended = self.host_mut(old).wait_exit(TIMEOUT);
        ended.expect("it leaves when it is asked to");
        let last = responses
            .iter()
            .filter_map(|responses| responses.old_last_led)
            .max();
        let next = responses
            .iter()
            .filter_map(|responses| responses.new_first_led)
            .min();
        let next = next.expect("another member takes over");
        Handover {
            gap: next.checked_duration_since(last.unwrap_or(start)),
            refusals: responses
                .into_iter()
                .flat_map(|responses| responses.refusals)
                .collect(),
        }
    }
}

/// Polls until the agent reports a later epoch or exits.
fn ask(socket: &Path, epoch: u64) -> Responses {
    let (mut responses, start) = (Responses::default(), Instant::now());
    while start.elapsed() < TIMEOUT {
        let asked = Instant::now();
        let Ok((_, body)) = request(socket, "GET", "/v1/coordinator") else {
            break;
        };
        match serde_json::from_str::<CoordinatorView>(&body) {
            Ok(named) if named.epoch > epoch => {
                responses.new_first_led = named.is_self.then(Instant::now);
                break;
            }
            Ok(named) => responses.old_last_led = named.is_self.then_some(asked),
            Err(_) => responses.refusals.push(body),
        }
    }
    responses
}
