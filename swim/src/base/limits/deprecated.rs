//! Deprecated names of limits, kept for programs written against earlier releases.

use super::{
    CONSENSUS_BYTES, DATAGRAM_CONSENSUS_BYTES, FRAME_CONSENSUS_BYTES, LONG_MESSAGES_OF_ONE,
    MESSAGE_ID_BYTES,
};

/// The former name of [`MESSAGE_ID_BYTES`].
#[deprecated(since = "0.2.0", note = "it is called MESSAGE_ID_BYTES")]
pub const POSTMARK_BYTES: usize = MESSAGE_ID_BYTES;

/// The former name of [`DATAGRAM_CONSENSUS_BYTES`].
#[deprecated(since = "0.2.0", note = "it is called DATAGRAM_CONSENSUS_BYTES")]
pub const DATAGRAM_LETTER_BYTES: usize = DATAGRAM_CONSENSUS_BYTES;

/// The former name of [`FRAME_CONSENSUS_BYTES`].
#[deprecated(since = "0.2.0", note = "it is called FRAME_CONSENSUS_BYTES")]
pub const FRAME_LETTER_BYTES: usize = FRAME_CONSENSUS_BYTES;

/// The former name of [`LONG_MESSAGES_OF_ONE`].
#[deprecated(since = "0.2.0", note = "it is called LONG_MESSAGES_OF_ONE")]
pub const LETTERS_OF_ONE: usize = LONG_MESSAGES_OF_ONE;

/// The former name of [`CONSENSUS_BYTES`].
#[deprecated(since = "0.2.0", note = "it is called CONSENSUS_BYTES")]
pub const LETTER_BYTES: usize = CONSENSUS_BYTES;

#[doc(hidden)]
pub use super::{
    HOLDER_TIMEOUT as HOLDER_PATIENCE, KEY_TIMEOUT as KEY_PATIENCE, SAVE_TIMEOUT as SAVE_PATIENCE,
};
