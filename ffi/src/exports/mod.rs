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

use crate::agent::Agent;
use crate::attached::Attached;
use crate::client::{Call, Client, Response};
use crate::document::{Coordinator, Event, EventKind, Member, Members, State, Verdict};
use crate::failure::Status;
use crate::guard::{Error, Nothing, Opaque};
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

impl Nothing for Status {
    const NOTHING: Status = Status::NullArgument;
}

impl Nothing for EventKind {
    const NOTHING: EventKind = EventKind::Other;
}

impl Nothing for State {
    const NOTHING: State = State::Other;
}

impl Nothing for Verdict {
    const NOTHING: Verdict = Verdict::None;
}
