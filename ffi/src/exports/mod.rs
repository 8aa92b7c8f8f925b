//! The functions of `muster.h`. They only forward to the other modules, and their rustdoc becomes
//! the header's comments.

#![allow(unsafe_code, reason = "exported functions take raw pointers from C")]

mod agent;
mod attached;
mod client;
mod error;
mod events;
mod inbox;
mod ledgers;
mod lines;
mod live;
mod lock;
mod members;
mod options;
mod outgoing;
mod services;
mod shards;
mod worker;

use crate::agent::Agent;
use crate::attached::Attached;
use crate::client::{Call, Client, Response};
use crate::document::{Coordinator, Event, EventKind, Member, Members, State, Verdict};
use crate::failure::Status;
use crate::guard::{Error, Fallback, Opaque};
use crate::handles::inbox::{Inbox, Incoming};
use crate::handles::ledgers::{Ledger, LedgerRequest, Ledgers};
use crate::handles::live::{Endpoint, Endpoints, LiveMembers, LiveService};
use crate::handles::lock::Lock;
use crate::handles::outgoing::{CallResult, Outcome, Outgoing};
use crate::handles::worker::{Shard, ShardChange, Worker};
use crate::lines::Lines;
use crate::options::Options;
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
impl Opaque for Endpoint {}
impl Opaque for Endpoints {}
impl Opaque for Inbox {}
impl Opaque for Incoming {}
impl Opaque for Ledger {}
impl Opaque for LedgerRequest {}
impl Opaque for Ledgers {}
impl Opaque for LiveMembers {}
impl Opaque for LiveService {}
impl Opaque for Lock {}
impl Opaque for Options {}
impl Opaque for Outcome {}
impl Opaque for Outgoing {}
impl Opaque for Shard {}
impl Opaque for ShardChange {}
impl Opaque for Worker {}

impl Fallback for CallResult {
    const FALLBACK: CallResult = CallResult::Unknown;
}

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
