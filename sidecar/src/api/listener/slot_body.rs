//! A response body that frees its request's slot when it ends.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONNECTION, HeaderValue};

use super::slots::Slot;

pub(crate) struct SlotBody<B> {
    body: B,
    /// `None` if the connection is closed after the response.
    slot: Option<Rc<Slot>>,
}

impl<B> SlotBody<B> {
    pub(crate) fn inner(&self) -> &B {
        &self.body
    }

    pub(crate) fn then_idle(response: Response<B>, slot: &Rc<Slot>) -> Response<Self> {
        let slot = Some(Rc::clone(slot));
        response.map(|body| SlotBody { body, slot })
    }

    pub(crate) fn then_close(mut response: Response<B>) -> Response<Self> {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
        response.map(|body| SlotBody { body, slot: None })
    }
}

impl<B: Body + Unpin> Body for SlotBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<B> Drop for SlotBody<B> {
    fn drop(&mut self) {
        if let Some(slot) = &self.slot {
            slot.set_idle();
        }
    }
}
