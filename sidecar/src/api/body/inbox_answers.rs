//! Reads a consumer's answers from the body of its inbox request, one JSON line each.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base64ct::{Base64, Encoding};
use hyper::body::{Body, Incoming};
use muster_client::shapes::{AnswerLine, AnswerReceipt};
use muster_swim::{ConsumerId, OfferError, OfferId};

use crate::agent::{CallAnswer, Calls};
use crate::api::error::{ApiError, Kind};

/// The maximum length of a line. An answer is up to 64 KiB, and each byte may be escaped.
const LINE_BYTES: usize = 512 * 1024;

/// The answers on one connection. They are applied one at a time, in order.
pub(crate) struct InboxAnswers {
    calls: Calls,
    consumer: ConsumerId,
    /// `None` before the server has passed it on, and after its end.
    body: Option<Incoming>,
    received: Vec<u8>,
    /// The length of the part of `received` that has no line break.
    searched: usize,
    applying: Option<Pin<Box<dyn Future<Output = AnswerReceipt>>>>,
}

/// The result of reading a line.
pub(crate) enum Answered {
    /// The answer was accepted or rejected.
    Receipt(AnswerReceipt),
    /// The line is not an answer. The inbox ends with this receipt.
    Invalid(AnswerReceipt),
    /// The connection closed within the body, which hyper reports only there.
    Disconnected,
}

impl InboxAnswers {
    pub(crate) fn new(calls: Calls, consumer: ConsumerId) -> InboxAnswers {
        InboxAnswers {
            calls,
            consumer,
            body: None,
            received: Vec::new(),
            searched: 0,
            applying: None,
        }
    }

    pub(crate) fn read_from(&mut self, body: Incoming) {
        self.body = Some(body);
    }

    /// Stays pending after a complete body, because the consumer may still use the `answer` route.
    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Answered> {
        loop {
            if let Some(applying) = &mut self.applying {
                let receipt = ready!(applying.as_mut().poll(context));
                self.applying = None;
                return Poll::Ready(Answered::Receipt(receipt));
            }
            match self.take_line() {
                Ok(Some(answer)) => {
                    self.applying =
                        Some(Box::pin(apply(self.calls.clone(), self.consumer, answer)));
                    continue;
                }
                Ok(None) => {}
                Err(problem) => {
                    return Poll::Ready(Answered::Invalid(receipt(None, Some(problem))));
                }
            }
            let Some(body) = &mut self.body else {
                return Poll::Pending;
            };
            match ready!(Pin::new(body).poll_frame(context)) {
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
                    self.received.extend_from_slice(&data);
                }
                Some(Err(_)) => return Poll::Ready(Answered::Disconnected),
                None => self.body = None,
            }
        }
    }

    fn take_line(&mut self) -> Result<Option<CallAnswer>, ApiError> {
        let rest = &self.received[self.searched..];
        let end = rest.iter().position(|byte| *byte == b'\n');
        self.searched += end.unwrap_or(rest.len());
        if self.searched > LINE_BYTES {
            let detail = format!("the line of an answer exceeds {LINE_BYTES} bytes");
            return Err(ApiError::new(Kind::BodyTooLarge, detail));
        }
        if end.is_none() {
            return Ok(None);
        }
        let end = std::mem::take(&mut self.searched);
        let parsed = parse(&self.received[..end]);
        self.received.drain(..=end);
        parsed.map(Some)
    }
}

fn parse(line: &[u8]) -> Result<CallAnswer, ApiError> {
    let line: AnswerLine = serde_json::from_slice(line)
        .map_err(|error| ApiError::invalid(format!("invalid answer: {error}")))?;
    let body = match (line.body, line.body_base64) {
        (text, None) => text.unwrap_or_default().into_bytes(),
        (None, Some(encoded)) => Base64::decode_vec(&encoded)
            .map_err(|_| ApiError::invalid("`body_base64` is not valid base64"))?,
        (Some(_), Some(_)) => {
            return Err(ApiError::invalid(
                "an answer has `body` or `body_base64`, but not both",
            ));
        }
    };
    Ok(CallAnswer {
        offer: OfferId(line.id),
        status: line.status,
        body,
    })
}

/// An inbox answers only the calls that it has received.
async fn apply(calls: Calls, consumer: ConsumerId, answer: CallAnswer) -> AnswerReceipt {
    let OfferId(id) = answer.offer;
    let applied = match calls.consumer_of(answer.offer) == Some(consumer) {
        true => calls.answer(answer).await,
        false => Err(OfferError::Gone.into()),
    };
    receipt(Some(id), applied.err().map(ApiError::from))
}

fn receipt(answered: Option<u64>, problem: Option<ApiError>) -> AnswerReceipt {
    let problem = problem.map(|problem| problem.document(None));
    AnswerReceipt { answered, problem }
}
