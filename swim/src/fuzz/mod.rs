//! The entry points of the fuzz targets in `tests/fuzz`. Each accepts arbitrary bytes and asserts
//! the properties that must hold for all inputs.
//!
//! A panic, a failed assertion, an endless loop and an excessive allocation all count as findings.

mod insider;
mod liar;
mod script;
mod steps;
mod wire;
mod world;

pub use crate::wire::forgery::Person;
pub use liar::Liar;
pub use steps::node;
pub use wire::{datagram, decode_datagram, decode_stream, handshake, stream};
