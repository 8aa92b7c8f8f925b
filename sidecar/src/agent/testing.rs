//! Lets a test of the API answer in place of other members.

use std::time::Duration;

use smol::Timer;
use smol::channel::{Receiver, Sender, bounded, unbounded};
use smol::future::{or, zip};

use super::command_error::CommandError;

/// A generous timeout, even for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A request, and the channel for its result.
pub(crate) type Asked<Request, Output> = (Request, Sender<Result<Output, CommandError>>);

/// Takes the requests of one type before they reach the node.
pub(crate) struct StandIn<Request, Output> {
    sender: Sender<Asked<Request, Output>>,
    requests: Receiver<Asked<Request, Output>>,
}

impl<Request, Output> Default for StandIn<Request, Output> {
    fn default() -> Self {
        let (sender, requests) = unbounded();
        StandIn { sender, requests }
    }
}

impl<Request, Output> StandIn<Request, Output> {
    pub(super) async fn ask(&self, request: Request) -> Result<Output, CommandError> {
        let (sender, result) = bounded(1);
        assert!(self.sender.try_send((request, sender)).is_ok());
        result.recv().await.unwrap_or(Err(CommandError::Stopping))
    }

    /// Waits for the next request, which the test must answer.
    pub(crate) async fn next_request(&self) -> Asked<Request, Output> {
        let late = async {
            Timer::after(TIMEOUT).await;
            panic!("no request has arrived")
        };
        let next = or(self.requests.recv(), late).await;
        next.expect("this has the sender")
    }

    /// Runs `client`, and answers its request. Returns what the client got, and what it requested.
    pub(crate) async fn answered<T>(
        &self,
        client: impl Future<Output = T>,
        result: Result<Output, CommandError>,
    ) -> (T, Request) {
        let answer = async {
            let (request, sender) = self.next_request().await;
            assert!(sender.try_send(result).is_ok(), "the client has given up");
            request
        };
        zip(client, answer).await
    }
}
