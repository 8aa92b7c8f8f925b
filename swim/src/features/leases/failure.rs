//! Why a program gave up a lock or a shard. The order of variants and fields is the wire format.

use serde::{Deserialize, Deserializer, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::base::limits;

/// How the work under a lock or on a shard failed.
///
/// ```
/// use muster_swim::{Failure, FailureKind};
///
/// let failure = Failure::new(FailureKind::Error, "no database\n");
/// assert_eq!(failure.detail, "no database");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// The kind of failure.
    pub kind: FailureKind,
    /// One line for humans, of at most [`limits::FAILURE_BYTES`].
    #[serde(deserialize_with = "detail")]
    pub detail: String,
}

/// The kind of a [`Failure`]; see its example.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    VariantArray,
)]
#[non_exhaustive]
#[strum(serialize_all = "kebab-case")]
pub enum FailureKind {
    /// The work ended with an error.
    Error,
    /// Its health check failed several times in a row.
    CheckFailed,
    /// It missed its deadline for progress.
    Stalled,
}

impl Failure {
    /// Shortens the detail if necessary, and replaces its control characters by spaces.
    pub fn new(kind: FailureKind, detail: &str) -> Failure {
        let detail = one_line(detail);
        Failure { kind, detail }
    }
}

impl FailureKind {
    /// All kinds.
    pub const ALL: &[FailureKind] = FailureKind::VARIANTS;

    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

pub(crate) fn one_line(text: &str) -> String {
    let fits = |(at, one): &(usize, char)| at + one.len_utf8() <= limits::FAILURE_BYTES;
    let kept = text.trim().char_indices().take_while(fits);
    kept.map(|(_, one)| if one.is_control() { ' ' } else { one })
        .collect()
}

fn detail<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    <&str>::deserialize(deserializer).map(one_line)
}
