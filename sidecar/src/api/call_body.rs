//! The streaming responses for calls: one line per outcome for a caller, and one line per call for
//! a consumer.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base64ct::{Base64, Encoding};
use muster_swim::{CallNews, CallOutcome, Offer};
use serde::Serialize;
use smol::Timer;
use smol::channel::Receiver;
use smol::stream::Stream;

use super::stream::Stopping;
use crate::agent::{Attending, Calling};
use crate::shapes::{CallSummary, Called, Offered};

/// Sends one line for each member that was called, then a summary.
pub(super) struct CallBody {
    _calling: Calling,
    news: Pin<Box<Receiver<CallNews>>>,
    summary: CallSummary,
    is_finished: bool,
}

/// Sends one line for each call that is offered to the consumer.
pub(super) struct InboxBody {
    _attending: Attending,
    offers: Pin<Box<Receiver<Offer>>>,
    keep_alive: Timer,
    keep_alive_interval: Duration,
    stopping: Stopping,
}

impl CallBody {
    pub(super) fn new(calling: Calling) -> CallBody {
        CallBody {
            news: Box::pin(calling.news()),
            _calling: calling,
            summary: CallSummary::default(),
            is_finished: false,
        }
    }

    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if self.is_finished {
            return Poll::Ready(None);
        }
        let news = ready!(self.news.as_mut().poll_next(context));
        if let Some(CallNews::Told {
            member,
            instance,
            outcome,
            ..
        }) = news
        {
            let called = Called {
                member: member.to_string(),
                instance: instance.map(|instance| instance.0),
                ..self.count(outcome)
            };
            return Poll::Ready(Some(line(&called)));
        }
        self.is_finished = true;
        // The summary is omitted if the agent stopped before all outcomes were known.
        Poll::Ready(news.map(|_| line(&self.summary)))
    }

    fn count(&mut self, outcome: CallOutcome) -> Called {
        let summary = &mut self.summary;
        summary.asked += 1;
        let (count, outcome, reason, reply) = match outcome {
            CallOutcome::Answered { status, body } => (
                &mut summary.answered,
                "answered",
                None,
                Some((status, body)),
            ),
            CallOutcome::Told => (&mut summary.told, "told", None, None),
            CallOutcome::NotDone(why) => {
                (&mut summary.not_done, "not-done", Some(why.as_str()), None)
            }
            CallOutcome::Unknown(why) => {
                (&mut summary.unknown, "unknown", Some(why.as_str()), None)
            }
        };
        *count += 1;
        let (status, body) = reply.unzip();
        let (answer, answer_base64) = body.map(text_or_base64).unwrap_or_default();
        Called {
            outcome: outcome.into(),
            reason: reason.map(Into::into),
            status,
            answer,
            answer_base64,
            ..Called::default()
        }
    }
}

impl InboxBody {
    pub(super) fn new(
        attending: Attending,
        keep_alive_interval: Duration,
        stopping: Stopping,
    ) -> InboxBody {
        InboxBody {
            offers: Box::pin(attending.offers()),
            _attending: attending,
            keep_alive: Timer::after(keep_alive_interval),
            keep_alive_interval,
            stopping,
        }
    }

    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if self.stopping.get() {
            return Poll::Ready(None);
        }
        if let Poll::Ready(offer) = self.offers.as_mut().poll_next(context) {
            return Poll::Ready(offer.map(|offer| {
                let (body, body_base64) = text_or_base64(offer.body);
                line(&Offered {
                    id: offer.id.0,
                    from: offer.from.to_string(),
                    topic: offer.topic.to_string(),
                    body,
                    body_base64,
                    left_ms: u64::try_from(offer.left.as_millis()).unwrap_or(u64::MAX),
                })
            }));
        }
        ready!(Pin::new(&mut self.keep_alive).poll(context));
        self.keep_alive.set_after(self.keep_alive_interval);
        Poll::Ready(Some(b"\n".to_vec()))
    }
}

/// Returns the bytes as text if they are valid UTF-8, and otherwise in base64.
fn text_or_base64(bytes: Vec<u8>) -> (Option<String>, Option<String>) {
    match String::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(error) => (None, Some(Base64::encode_string(error.as_bytes()))),
    }
}

fn line(document: &impl Serialize) -> Vec<u8> {
    let mut text = serde_json::to_vec(document).expect("all map keys are strings");
    text.push(b'\n');
    text
}
