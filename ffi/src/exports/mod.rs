//! The functions of `muster.h`. They only forward to the other modules, and their rustdoc becomes
//! the header's comments.

#![allow(unsafe_code, reason = "exported functions take raw pointers from C")]

mod agent;
mod attached;
mod client;
mod error;
mod events;
mod lines;
mod members;
mod shards;

use crate::agent::Agent;
use crate::attached::Attached;
use crate::client::{Call, Client, Response};
use crate::document::{Coordinator, Event, EventKind, Member, Members, State, Verdict};
use crate::failure::Status;
use crate::guard::{Error, Fallback, Opaque};
use crate::lines::Lines;
use crate::stream::Events;

impl Opaque for Agent {}
impl Opaque for Attached {}
impl Opaque for Call {}
impl Opaque for Client {}
impl Opaque for Coordinator {}
impl Opaque for Error {}
impl Opaque for Event {}
impl Opaque for Events {}
impl Opaque for Lines {}
impl Opaque for Member {}
impl Opaque for Members {}
impl Opaque for Response {}

impl Fallback for Status {
    const FALLBACK: Status = Status::NullArgument;
}

impl Fallback for EventKind {
    const FALLBACK: EventKind = EventKind::Other;
}

impl Fallback for State {
    const FALLBACK: State = State::Other;
}

impl Fallback for Verdict {
    const FALLBACK: Verdict = Verdict::None;
}
