//! Ends a lasting response when a reload takes away the access that it needs.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, SizeHint};
use hyper::http::request::Parts;
use smol::Timer;

use super::tcp;
use crate::access::{Class, CurrentRules, Peer, Requester, RightKind, Rules};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};

/// What an open request needs.
pub(crate) enum Admission {
    Local {
        peer: Peer,
        class: Class,
        /// The topic of an inbox. Other rights are needed only to acquire something.
        topic: Option<String>,
    },
    Remote(Box<Parts>),
}

impl Admission {
    pub(crate) fn check(&self, rules: &Rules) -> Result<(), ApiError> {
        match self {
            Admission::Remote(head) => tcp::check(head, &rules.lists.http_hosts),
            Admission::Local { peer, class, .. } if !rules.grants(peer, *class) => {
                Err(ApiError::not_allowed(peer, *class))
            }
            Admission::Local {
                peer,
                topic: Some(topic),
                ..
            } if !rules.grants(peer, Class::Admin)
                && !(rules.lists.rights).allows(
                    Requester::Local(peer),
                    RightKind::Answer,
                    topic,
                ) =>
            {
                let detail = format!("{peer} lacks the right answer:{topic}");
                Err(ApiError::new(Kind::NotAllowed, detail))
            }
            Admission::Local { .. } => Ok(()),
        }
    }
}

/// A body that sends nothing more once its client has lost its access.
pub(crate) struct AdmittedBody {
    pub(crate) body: ResponseBody,
    state: State,
}

enum State {
    Permanent,
    /// The future completes when the access is lost.
    Revocable(Pin<Box<dyn Future<Output = ()>>>),
    /// The timer ends the response.
    Revoked(Option<Box<Timer>>),
}

impl AdmittedBody {
    pub(crate) fn permanent(body: ResponseBody) -> AdmittedBody {
        let state = State::Permanent;
        AdmittedBody { body, state }
    }

    pub(crate) fn revocable(
        body: ResponseBody,
        admission: Admission,
        current: CurrentRules,
    ) -> AdmittedBody {
        let revoked = async move {
            current.until(|rules| admission.check(rules).is_err()).await;
            if let Err(error) = admission.check(&current.get()) {
                tracing::info!(reason = error.into_detail(), "access-revoked");
            }
        };
        let state = State::Revocable(Box::pin(revoked));
        AdmittedBody { body, state }
    }
}

impl Body for AdmittedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let AdmittedBody { body, state } = self.get_mut();
        if let State::Revocable(revoked) = state
            && revoked.as_mut().poll(context).is_ready()
        {
            // Ending the response drops a lease. Before its end, that would let the next holder
            // start while this client still works. Without further lines, it stops in time.
            *state = State::Revoked(body.lease_end().map(Timer::at).map(Box::new));
        }
        match state {
            State::Permanent | State::Revocable(_) => Pin::new(body).poll_frame(context),
            State::Revoked(expiry) => {
                if let Some(timer) = expiry {
                    ready!(Pin::new(timer).poll(context));
                }
                *expiry = None;
                Poll::Ready(None)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
