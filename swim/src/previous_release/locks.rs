//! The shorter forms of lock requests that release 0.5 sends. This release only receives them, and
//! the next one can delete this module.

use serde::{Deserialize, Serialize};

use super::coordinator::Form;
use super::message::{
    Held, ITEMS, Request, Requester, Response, Terms, WANTS, Want, decode_numbered, encode,
};
use super::{Locks, Token};
use crate::base::bounded::at_most;
use crate::features::leases::LeaseContext;
use crate::history::Epoch;
use crate::members::Name;
use crate::runtime::Sender;

/// The number of each variant on the wire.
pub(super) const NUMBERS: [u8; 8] = [0, 8, 9, 11, 12, 15, 17, 20];

/// A [`Request`] without some of its fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ShortRequest {
    Want {
        from: Requester,
        #[serde(deserialize_with = "at_most::<WANTS, _, _>")]
        wants: Vec<Want>,
    },
    HandOver {
        epoch: Epoch,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        held: Vec<Held>,
    },
    Watch {
        since: Option<(Epoch, u64)>,
    },
    Waiters {
        name: Name,
    },
    WantDrained {
        from: Requester,
        #[serde(deserialize_with = "at_most::<WANTS, _, _>")]
        wants: Vec<Want>,
    },
    Moving {
        name: Name,
        token: Token,
    },
    WatchExplained {
        since: Option<(Epoch, u64)>,
    },
    HandOverEarly {
        epoch: Epoch,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        held: Vec<Held>,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        free: Vec<Name>,
        wait_ms: u32,
    },
}

impl ShortRequest {
    pub(super) fn decode(bytes: &[u8]) -> Option<ShortRequest> {
        Some(decode_numbered(bytes, &NUMBERS)?.0)
    }
}

impl Locks {
    pub(super) fn on_short_request(
        &mut self,
        sender: &Sender,
        request: ShortRequest,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Vec<u8>> {
        let want = |from, is_drained, wants: Vec<Want>| Request::Want {
            from,
            is_drained,
            wants: wants.into_iter().map(|of| (of, Terms::default())).collect(),
        };
        let hand_over = |epoch, held, free, wait_ms| Request::HandOver {
            epoch,
            index: 0,
            count: 1,
            held,
            free,
            wait_ms,
        };
        let request = match request {
            ShortRequest::Want { from, wants } => want(from, false, wants),
            ShortRequest::WantDrained { from, wants } => want(from, true, wants),
            ShortRequest::HandOver { epoch, held } => hand_over(epoch, held, Vec::new(), 0),
            ShortRequest::HandOverEarly {
                epoch,
                held,
                free,
                wait_ms,
            } => hand_over(epoch, held, free, wait_ms),
            ShortRequest::Waiters { name } => Request::Succession { name },
            // These are sent to a member whose tags leave no room for its profile.
            ShortRequest::Watch { since } | ShortRequest::WatchExplained { since } => {
                return self
                    .coordinator
                    .on_watch((sender.offer, Form::Unpaged), since, cx);
            }
            ShortRequest::Moving { name, token } => {
                self.holder.note_move(&name, token);
                return Some(encode(&Response::Done));
            }
        };
        self.on_message((sender, None), request, cx)
    }
}
