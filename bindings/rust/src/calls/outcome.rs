//! What became of a call.

use crate::error::Error;
use crate::shapes::{Called, Word};

/// The outcome of a call on one member.
///
/// ```no_run
/// use muster_client::{Call, Client, Outcome};
///
/// match Client::find(None)?.invoke(&Call::new("m3", "stop").with_body(b"4711"))? {
///     Outcome::Answered { status, body } => println!("status {status}, {} bytes", body.len()),
///     Outcome::Delivered => println!("no answer was requested"),
///     Outcome::NotDone(reason) => println!("safe to repeat: {reason}"),
///     Outcome::Unknown(reason) => println!("may have been executed: {reason}"),
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the call may not have been executed"]
pub enum Outcome {
    /// A consumer has executed it.
    Answered {
        /// 0 for success.
        status: u8,
        /// The answer.
        body: Vec<u8>,
    },
    /// A consumer has received a call that [needs no answer](crate::Call::unanswered).
    Delivered,
    /// It never started and never will, for a reason such as `no-consumer`.
    NotDone(Word),
    /// It may have started. The reason is `consumer-gone`, for example.
    Unknown(Word),
}

impl Outcome {
    pub(crate) fn of(result: Result<Called, Error>) -> Result<Outcome, Error> {
        match result {
            Ok(called) => Ok(Outcome::from(&called)),
            Err(error) => Outcome::reason_of_unreported(error).map(Outcome::Unknown),
        }
    }

    /// A call that was sent, and whose outcome the local agent does not report, may have started.
    pub(crate) fn reason_of_unreported(error: Error) -> Result<Word, Error> {
        if matches!(error, Error::Broken { .. }) {
            Ok("agent-gone".into())
        } else if matches!(error, Error::Silent { .. }) {
            Ok("agent-silent".into())
        } else {
            Err(error)
        }
    }
}

impl From<&Called> for Outcome {
    fn from(called: &Called) -> Outcome {
        let reason = || called.reason.as_ref().unwrap_or(&called.outcome).clone();
        match &*called.outcome {
            "answered" => Outcome::Answered {
                status: called.status.unwrap_or_default(),
                body: called.answer_bytes(),
            },
            "told" => Outcome::Delivered,
            "not-done" => Outcome::NotDone(reason()),
            _ => Outcome::Unknown(reason()),
        }
    }
}
