//! Services: what an app publishes so that others can connect to it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::apps::{AppError, check_name};
use crate::base::{Token, limits};

/// The definition of one endpoint of a service; see the example of
/// [`Node::attach_service`](crate::Node::attach_service).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Service {
    /// The name of the service, which follows the rules for app names.
    pub name: String,
    /// The port, or 0 if it has none.
    pub port: u16,
    /// The address. `None` means that of the member.
    pub address: Option<IpAddr>,
    /// Labels by which clients select endpoints.
    pub tags: Vec<String>,
    /// Key-value pairs for clients.
    pub meta: BTreeMap<String, String>,
    /// What few services have. It is serialized separately, because release 0.5 cannot read it.
    #[serde(skip)]
    pub details: ServiceDetails,
}

/// The optional parts of a [`Service`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceDetails {
    /// The host name that the endpoint's member resolves to the service's address.
    pub host: Option<String>,
    /// Its share of the traffic while it passes, and while it warns. `None` stands for 1 and 1.
    pub weights: Option<(u16, u16)>,
    /// Its addresses or host names in other networks, each with a port, by a label such as `wan`.
    pub tagged_addresses: BTreeMap<String, (String, u16)>,
}

/// Why a change to a service was refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServiceError {
    /// The app itself was refused.
    #[error(transparent)]
    App(#[from] AppError),
    /// The name is empty, too long or contains a forbidden character.
    #[error("a service name must be 1 to {max} bytes of printable characters, without '='", max = limits::TAG_KEY_BYTES)]
    Name,
    /// No longer returned: a service may have no port.
    #[error("a service's port must be from 1 to 65535")]
    Port,
    /// Nobody could connect to the address.
    #[error("{0} is not an address that clients can connect to")]
    Address(IpAddr),
    /// A tag or a metadata key is empty, or some text contains a control character.
    #[error("tags and metadata must not contain control characters, an empty tag or an empty key")]
    Text,
    /// There are more than [`limits::SERVICE_TAGS`] tags or metadata entries.
    #[error("a service can have at most {max} tags and {max} metadata entries", max = limits::SERVICE_TAGS)]
    TooManyTags,
    /// The tags and metadata exceed [`limits::SERVICE_BYTES`].
    #[error("the service's tags and metadata total {0} bytes; the limit is {max}", max = limits::SERVICE_BYTES)]
    TooLarge(usize),
    /// Those of all of the member's services would exceed [`limits::SERVICES_BYTES`].
    #[error("the tags and metadata of this member's services would total {0} bytes; the limit is {max}", max = limits::SERVICES_BYTES)]
    MemberTooLarge(usize),
    /// The app has no port.
    #[error("{0:?} is not a service: attach it with a port")]
    NotAService(String),
    /// This member is set to an older protocol version.
    #[error("services need the latest protocol version: remove the setting `protocol`")]
    Protocol,
}

impl Service {
    /// The metadata key with the name of the lock that an endpoint belongs to.
    pub const LOCK_KEY: &str = "muster_lock";

    /// The metadata key with the fencing token for that lock.
    pub const TOKEN_KEY: &str = "muster_token";

    /// A service at the member's address, without tags or metadata.
    pub fn new(name: impl Into<String>, port: u16) -> Service {
        Service {
            name: name.into(),
            port,
            address: None,
            tags: Vec::new(),
            meta: BTreeMap::new(),
            details: ServiceDetails::default(),
        }
    }

    /// The lock that the endpoint belongs to, and its token. It is listed only while a program on
    /// its member holds that lock, and no endpoint of the service holds it with a later token.
    pub fn lock(&self) -> Option<(&str, Token)> {
        let token = self.meta.get(Service::TOKEN_KEY)?.parse().ok()?;
        Some((self.meta.get(Service::LOCK_KEY)?, Token(token)))
    }

    /// Checks the fields and their limits.
    pub fn check(&self) -> Result<(), ServiceError> {
        check_name(&self.name).map_err(|_| ServiceError::Name)?;

        if let Some(ip) = self
            .address
            .filter(|ip| ip.is_unspecified() || ip.is_multicast())
        {
            return Err(ServiceError::Address(ip));
        }
        if self.size() > limits::SERVICE_BYTES {
            return Err(ServiceError::TooLarge(self.size()));
        }
        let entries = self.meta.len() + self.details.tagged_addresses.len();
        if self.tags.len().max(entries) > limits::SERVICE_TAGS {
            return Err(ServiceError::TooManyTags);
        }
        let has_empty = self
            .tags
            .iter()
            .chain(self.meta.keys())
            .chain(self.details.tagged_addresses.keys())
            .chain(&self.details.host)
            .any(String::is_empty);
        if has_empty || self.texts().any(|text| text.chars().any(char::is_control)) {
            return Err(ServiceError::Text);
        }
        Ok(())
    }

    /// The bytes of the tags, metadata and details, as the limits count them.
    pub fn size(&self) -> usize {
        self.texts().map(String::len).sum()
    }

    fn texts(&self) -> impl Iterator<Item = &String> {
        let meta = self.meta.iter().flat_map(|(key, value)| [key, value]);
        let tagged = self.details.tagged_addresses.iter();
        let tagged = tagged.flat_map(|(label, (address, _))| [label, address]);
        self.tags
            .iter()
            .chain(meta)
            .chain(tagged)
            .chain(&self.details.host)
    }

    /// Whether both are the same server. One with a host name stays so when that resolves again.
    pub(crate) fn is_at_place_of(&self, other: &Service) -> bool {
        (self.port, &self.details.host) == (other.port, &other.details.host)
            && (self.details.host.is_some() || self.address == other.address)
    }
}
