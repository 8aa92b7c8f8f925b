//! The parser for server-sent events of release 0.1.

/// An unparsed event.
pub type Message = muster_client::Message;

/// Assembles messages from bytes that arrive in pieces of any size.
pub type Parser = muster_client::Parser;
