//! A placeholder in the enums of the wire format.

use serde::{Deserialize, Serialize};

/// Keeps the number of a variant that no supported release sends, so that the later variants keep
/// theirs. It cannot be created or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Retired {}
