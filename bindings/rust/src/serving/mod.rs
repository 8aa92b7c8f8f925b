//! An inbox that survives restarts of the agent, and the calls that it yields.

mod receiver;

use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use self::receiver::Loan;
pub(crate) use self::receiver::{Opening, Receiver};
use crate::calls::consumer::Consumer;
use crate::client::Client;
use crate::error::Error;
use crate::shapes::Offered;
use crate::shards::{OwnedShard, Worker};
use crate::transport::selector::Polled;

impl Client {
    /// Receives the calls of a topic to this member. It returns when the agent has accepted the
    /// consumer, and waits up to the client's timeout for one that is restarting.
    pub fn serve(&self, topic: &str) -> Result<Calls, Error> {
        let mut receiver = Receiver::new(self, topic, None);
        self.run(Opening(&mut receiver), self.timeout())?;
        Polled::new(receiver).map(Calls)
    }
}

impl Worker {
    /// Receives the calls of a topic to this worker's shards, from the first wait until the worker
    /// has left. Never blocks.
    pub fn serve(&self, topic: &str) -> Result<Calls, Error> {
        Polled::new(Receiver::new(&self.client, topic, Some(self))).map(Calls)
    }
}

/// The incoming calls of a topic. It reconnects when the agent restarts, so an error is permanent.
///
/// ```no_run
/// for call in muster_client::Client::find(None)?.serve("stop")? {
///     let call = call?;
///     println!("stopping job {}", String::from_utf8_lossy(call.body()));
///     call.answer(0, "done")?;
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
///
/// To serve up to 64 calls concurrently, move each to another thread. In an event loop, call
/// [`wait`](Calls::wait) when the descriptor is readable.
#[derive(Debug)]
#[must_use = "calls are received only while this is read"]
pub struct Calls(Polled<Receiver>);

impl Calls {
    /// Waits up to `timeout` for the next call. Fails once its worker has left.
    pub fn wait(&mut self, timeout: Duration) -> Result<Option<IncomingCall>, Error> {
        let left = || Error::Invalid("the worker has left its group: stop serving it".to_owned());
        let next = self.0.wait(timeout)?;
        next.map(|call| call.ok_or_else(left)).transpose()
    }

    /// Whether these are the calls of a worker that has left.
    pub fn has_ended(&self) -> bool {
        self.0.work.has_ended()
    }
}

impl Iterator for Calls {
    type Item = Result<IncomingCall, Error>;

    fn next(&mut self) -> Option<Result<IncomingCall, Error>> {
        self.0.wait(Duration::MAX).map(Option::flatten).transpose()
    }
}

impl AsFd for Calls {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// A call that has begun; see [`Calls`]. If it is dropped without an answer, its caller gets
/// `unknown` as soon as the inbox is read again or dropped.
#[derive(Debug)]
#[must_use = "without an answer, the caller gets the outcome `unknown`"]
pub struct IncomingCall {
    pub(crate) offered: Offered,
    body: Vec<u8>,
    loan: Loan,
    shard: Option<OwnedShard>,
}

impl IncomingCall {
    /// The call's body.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// The calling member.
    pub fn sender(&self) -> &str {
        &self.offered.from
    }

    /// The call's topic.
    pub fn topic(&self) -> &str {
        &self.offered.topic
    }

    /// The shard that was called. It is not released before this call has ended.
    pub fn shard(&self) -> Option<&OwnedShard> {
        self.shard.as_ref()
    }

    /// Sends a status, 0 for success, and an answer of up to 64 KiB. Returns false if the call is
    /// already over, because its caller no longer waits or the agent has stopped.
    pub fn answer(mut self, status: u8, body: impl AsRef<[u8]>) -> Result<bool, Error> {
        let id = self.offered.id;
        let answered = self.consumer().answer(id, status, body.as_ref());
        self.finish(answered)
    }

    pub(crate) fn consumer(&mut self) -> &mut Consumer {
        self.loan.consumer()
    }

    pub(crate) fn finish(mut self, answered: Result<(), Error>) -> Result<bool, Error> {
        let is_accepted = match answered {
            Ok(()) => true,
            Err(error) if error.is_problem("no-such-call") => false,
            Err(error) if error.is_transient() => return Ok(false),
            Err(error) => return Err(error),
        };
        self.loan.is_reusable = true;
        Ok(is_accepted)
    }
}
