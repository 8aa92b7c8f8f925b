//! Fencing tokens.

use serde::{Deserialize, Serialize};

/// A fencing token. A later holder always has a larger token. A new cluster starts its tokens at
/// the Unix time in microseconds.
///
/// ```
/// use muster_swim::Token;
///
/// let (seen, stale) = (Token(1_767_225_600_000_002), Token(1_767_225_600_000_001));
/// assert!(stale < seen, "the protected resource rejects it");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token(pub u64);
