//! Who is here, and who is gone? A client of the local socket of a Muster sidecar.
//!
//! ```no_run
//! # fn main() -> Result<(), muster_client::Error> {
//! use muster_client::{Client, StreamData};
//!
//! let client = Client::find(None)?; // MUSTER_SOCKET, or the usual places
//! let members = client.members(&[])?;
//! for member in &members.members {
//!     println!("{} is {}", member.name, member.state);
//! }
//! for told in client.watch(Some(&members.cursor), &[])? {
//!     match told? {
//!         StreamData::Event(event) => println!("{} {}", event.kind, event.member.name),
//!         StreamData::Reset(now) => println!("missed some; now there are {}", now.members.len()),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! | what you want | where it is |
//! |---|---|
//! | ask the agent, or have it do something | [`Client`]: a method for each [`question`] |
//! | hear what happens | [`Client::watch`] gives [`Events`], each a [`StreamData`] |
//! | tell all members of a process | [`Client::attach`] gives an [`Attached`] |
//! | tell members something now, and know what became of it | [`Client::call`] a [`Call`] |
//! | do what others call for | [`Client::inbox`] |
//! | write what is in hand, for who takes over | [`Client::write_ledger`] |
//! | take over what a dead one had in hand | [`Client::left_ledgers`], [`Client::ledger`] |
//! | what the answers say | [`shapes`] |
//! | what went wrong | [`Error`] |
//! | what has no method yet | [`Client::request`] sends a [`Request`] and gives a [`Response`] |
//! | an event loop of your own | [`Client::begin`] gives a [`Pending`]; [`Events::try_next`] |
//! | the same for an answer that lasts | [`Client::begin_lines`] gives [`PendingLines`] |
#![cfg_attr(
    feature = "async",
    doc = "| a task of tokio, smol or anything else | [`AsyncClient`], [`AsyncEvents`], [`AsyncAttached`] |"
)]
#![cfg_attr(
    not(feature = "async"),
    doc = "| a task of tokio, smol or anything else | `AsyncClient`, with the feature `async` |"
)]

#[cfg(feature = "async")]
mod asynchronous;
mod attached;
mod calls;
mod cancel;
mod client;
mod clock;
mod connection;
mod error;
mod events;
mod feed;
mod http;
mod ledgers;
mod lines;
mod locks;
mod methods;
mod pending;
mod places;
pub mod question;
mod resume;
pub mod shapes;
mod sse;
mod stream;
mod uri;
mod waiting;

#[cfg(feature = "async")]
pub use asynchronous::{
    AsyncAttached, AsyncClient, AsyncEvents, AsyncInbox, AsyncLockLines, AsyncOutcomes,
};
pub use attached::{Attached, AttachmentState};
pub use calls::{Call, Inbox, Outcomes};
pub use cancel::Canceller;
pub use client::Client;
pub use error::{Attempt, Error};
pub use events::{Events, EventsWaker, Waited};
pub use feed::News;
pub use http::Request;
pub use ledgers::LedgerOf;
pub use lines::{Line, PendingLines};
pub use locks::{LockLines, WantedLock};
pub use pending::{Pending, Response};
pub use places::socket_candidates;
pub use question::Question;
pub use sse::{Message, StreamData};
pub use uri::percent_encoded;

/// The examples of the page for those who look at the sources.
#[cfg(all(doctest, feature = "async"))]
#[doc = include_str!("../README.md")]
struct Readme;
