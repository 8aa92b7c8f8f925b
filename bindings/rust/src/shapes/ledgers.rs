//! Ledgers: the results of writing, listing and reading them.

use serde::{Deserialize, Serialize};

/// The result of a successful ledger write, sent once enough other members have stored a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WrittenLedger {
    /// The instance that the ledger belongs to.
    pub instance: u64,
    /// The attachment of the app with the same name, or 0 if none is attached.
    pub attachment: u64,
    /// The ledger's version, which increases with each write by the member.
    pub version: u64,
    /// The number of other members that store a copy.
    pub copies: u64,
}

/// An orphaned ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeftLedger {
    /// The member that wrote the ledger.
    pub member: String,
    /// The instance that wrote the ledger.
    pub instance: u64,
    /// The attachment of the app that owned the ledger, or 0 if there was none.
    pub attachment: u64,
    /// The ledger's name.
    pub name: String,
    /// The ledger's latest version, or 0 if it is lost.
    pub version: u64,
    /// The ledger's size in bytes.
    pub bytes: u64,
    /// The number of members that store a copy. 0 means that the ledger is lost.
    pub copies: u64,
}

/// The orphaned ledgers.
///
/// The response of `GET /v1/ledgers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeftLedgers {
    /// The orphaned ledgers, sorted by member, instance and name.
    pub ledgers: Vec<LeftLedger>,
    /// The members that did not respond. They may store ledgers that are missing from the list.
    pub silent: Vec<String>,
}

/// The latest version of a ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// The instance that wrote the ledger.
    pub instance: u64,
    /// The attachment of the app that owned the ledger, or 0 if there was none.
    pub attachment: u64,
    /// The ledger's version.
    pub version: u64,
    /// The ledger's contents.
    pub body: Vec<u8>,
}
