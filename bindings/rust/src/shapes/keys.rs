//! The cluster's keys, by ID. These documents never contain a key itself.

use serde::{Deserialize, Serialize};

use super::Word;
#[cfg(feature = "schema")]
use super::schema;

/// The values of a key's `state` in the agent's keyring.
pub const KEY_STATES: [&str; 5] = ["primary", "new", "old", "retired", "elsewhere"];

/// The values of `plaintext`, which says how a member treats unencrypted traffic.
pub const PLAINTEXTS: [&str; 3] = ["send", "accept", "refuse"];

/// This member's keyring, and the members that have each key. It never contains a key itself.
///
/// The response of the routes under `/v1/keys`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let keys = client.keys()?;
/// println!("encrypted: {}, no answer from {:?}", keys.encrypted, keys.unanswered);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Keys {
    /// The member that served the request.
    pub name: String,
    /// Whether this member encrypts all its traffic and rejects unencrypted traffic.
    pub encrypted: bool,
    /// How this member treats unencrypted traffic. `send`: it sends unencrypted and accepts both
    /// kinds. `accept`: it sends encrypted and accepts both kinds. `refuse`: it sends and accepts
    /// only encrypted traffic. Always `send` without a key.
    ///
    /// One of [`PLAINTEXTS`].
    #[cfg_attr(feature = "schema", schemars(extend("enum" = PLAINTEXTS)))]
    pub plaintext: Word,
    /// The number of changes to the keyring. It is 0 without a key, or if the key file was never
    /// changed.
    #[cfg_attr(feature = "schema", schemars(range(max = 1_u64 << 53)))]
    pub generation: u64,
    /// This member's keys, starting with the primary key, followed by the keys that only other
    /// members have.
    pub keys: Vec<Key>,
    /// The members that responded, including this one, sorted by name. Empty if this member has no
    /// key.
    pub members: Vec<KeyMember>,
    /// The members that did not respond or could not decrypt the query, sorted by name.
    pub unanswered: Vec<String>,
}

/// A key, identified by its ID.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for key in client.keys()?.keys {
///     println!("{} ({}): {} have it", key.id, key.state, key.held_by.len());
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Key {
    /// The key's ID: 16 hexadecimal digits, which reveal nothing about the key.
    #[cfg_attr(feature = "schema", schemars(pattern(schema::HEX_64)))]
    pub id: String,
    /// `primary`: used for encryption. `new`: added, but never used for encryption. `old`: used
    /// only for decryption. `retired`: will be deleted at `until`. `elsewhere`: only other members
    /// have it.
    ///
    /// One of [`KEY_STATES`].
    #[cfg_attr(feature = "schema", schemars(extend("enum" = KEY_STATES)))]
    pub state: Word,
    /// When this member will delete a `retired` key. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::date_time))]
    pub until: Option<String>,
    /// The members that have the key, sorted by name.
    pub held_by: Vec<String>,
    /// The members that encrypt with the key, sorted by name.
    pub used_by: Vec<String>,
}

/// A member that reported its keys.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for member in client.keys()?.members.iter().filter(|member| member.plaintext != "refuse") {
///     println!("{} accepts unencrypted traffic", member.name);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyMember {
    /// The member's name.
    pub name: String,
    /// The number of changes to the member's keyring.
    #[cfg_attr(feature = "schema", schemars(range(max = 1_u64 << 53)))]
    pub generation: u64,
    /// How the member treats unencrypted traffic. See `plaintext` in `Keys`.
    ///
    /// One of [`PLAINTEXTS`].
    #[cfg_attr(feature = "schema", schemars(extend("enum" = PLAINTEXTS)))]
    pub plaintext: Word,
}
