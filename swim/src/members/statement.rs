//! Statements about a member, and the precedence between them.

use std::cmp::Ordering;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::apps::AppsRef;
use super::name::{NameHash, NameRef};
use super::tag_map::{TagMap, TagMapRef};
use super::{Apps, Name, RecordFields, Tags};
use crate::base::{State, VoterId, limits};

/// Identifies one run of a member. A later start has a larger number. The sidecar uses the Unix
/// time in microseconds, which JSON represents exactly.
///
/// ```
/// use muster_swim::Instance;
///
/// let started = std::time::UNIX_EPOCH.elapsed()?;
/// assert!(Instance(started.as_micros().try_into()?) > Instance(1).next());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Instance(pub u64);

impl Instance {
    /// The next instance, for a member that must supersede another instance with its name.
    /// Saturates at [`limits::INSTANCES`].
    #[must_use]
    pub fn next(self) -> Instance {
        self.later_by(1)
    }

    /// The microseconds within the second at which the instance started.
    pub(crate) fn micros(self) -> u64 {
        self.0 % 1_000_000
    }

    /// The instance `us` microseconds later. Saturates at [`limits::INSTANCES`].
    pub(crate) fn later_by(self, us: u64) -> Instance {
        Instance(self.0.saturating_add(us).min(limits::INSTANCES))
    }
}

impl fmt::Display for Instance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// A counter within an instance. Only the member itself increments it, to refute a suspicion or to
/// publish new tags or apps.
///
/// ```
/// use muster_swim::Incarnation;
///
/// assert_eq!(Incarnation(1).next(), Some(Incarnation(2)));
/// assert_eq!(Incarnation(u32::MAX).next(), None);
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Incarnation(pub u32);

impl Incarnation {
    /// The next incarnation, or `None` on overflow. The member then needs a new instance.
    pub fn next(self) -> Option<Incarnation> {
        self.0.checked_add(1).map(Incarnation)
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// A member's description of itself; see the example of [`Statement`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The member's name, which is unique in the cluster.
    pub name: Name,
    /// The address at which it receives datagrams and streams.
    pub addr: SocketAddr,
    /// Its current instance.
    pub instance: Instance,
    /// Its incarnation within that instance.
    pub incarnation: Incarnation,
    /// The tags that it publishes.
    pub tags: Tags,
    /// What it publishes for the protocol.
    pub fields: RecordFields,
    /// Identifies the storage with which it would vote, if it is eligible.
    pub voter: VoterId,
    /// How many times this process was removed and returned as a new instance. Such a process must
    /// wait for readmission, unlike one that was restarted.
    pub returns: u32,
    /// Its apps.
    pub apps: Apps,
}

impl Record {
    /// Where datagrams for this member go, and for whom they are encrypted.
    pub(crate) fn recipient(&self) -> (NameHash, SocketAddr) {
        (NameHash::of(self.name.as_str()), self.addr)
    }
}

impl Serialize for Record {
    /// The layout is that of `RecordRef`, which decodes it.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let tag_map = TagMap {
            tags: &self.tags,
            fields: self.fields.encoded(),
        };
        let mut record = serializer.serialize_struct("Record", 8)?;
        record.serialize_field("name", &self.name)?;
        record.serialize_field("addr", &self.addr)?;
        record.serialize_field("instance", &self.instance)?;
        record.serialize_field("incarnation", &self.incarnation)?;
        record.serialize_field("tags", &tag_map)?;
        record.serialize_field("voter", &self.voter)?;
        record.serialize_field("returns", &self.returns)?;
        record.serialize_field("apps", &self.apps)?;
        record.end()
    }
}

impl<'de> Deserialize<'de> for Record {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Record, D::Error> {
        RecordRef::deserialize(deserializer).map(|record| record.to_record())
    }
}

impl Status {
    /// Whether a member with this status is on the rings.
    pub(crate) fn is_present(self) -> bool {
        matches!(self, Status::Alive | Status::Suspect)
    }
}

/// A validated record that borrows from a received message. It is copied only if it is new.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct RecordRef<'a> {
    #[serde(borrow)]
    pub(crate) name: NameRef<'a>,
    pub(crate) addr: SocketAddr,
    pub(crate) instance: Instance,
    pub(crate) incarnation: Incarnation,
    #[serde(borrow)]
    tags: TagMapRef<'a>,
    pub(crate) voter: VoterId,
    pub(crate) returns: u32,
    #[serde(borrow)]
    pub(crate) apps: AppsRef<'a>,
}

impl RecordRef<'_> {
    /// Whether it has the same version, address, tags, fields and apps as `record`, which must
    /// have the same name.
    pub(crate) fn matches(&self, record: &Record) -> bool {
        debug_assert_eq!(self.name.as_str(), record.name.as_str());
        (self.instance, self.incarnation) == (record.instance, record.incarnation)
            && self.addr == record.addr
            && self.tags.matches(record)
            && self.apps.equals(&record.apps)
    }

    pub(crate) fn to_record(&self) -> Record {
        Record {
            name: self.name.to_name(),
            addr: self.addr,
            instance: self.instance,
            incarnation: self.incarnation,
            tags: self.tags.to_tags(),
            fields: self.tags.to_fields(),
            voter: self.voter,
            returns: self.returns,
            apps: self.apps.to_apps(),
        }
    }
}

/// The status of a member at one incarnation, from weakest to strongest (SWIM section 4.2).
///
/// ```
/// use muster_swim::Status;
///
/// assert!(Status::Suspect > Status::Alive, "the stronger is the greater");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Status {
    /// It answers.
    Alive,
    /// Another member could not reach it.
    Suspect,
    /// It did not refute the suspicion in time. This is a hint: it may come back.
    Unreachable,
    /// It sent a leave message. Only the member itself can retract this status, which it does if
    /// the message was forged.
    Left,
}

/// A member's record together with a status.
///
/// A member refutes a suspicion by publishing the same record with a higher incarnation:
///
/// ```
/// use std::cmp::Ordering;
/// use std::sync::Arc;
///
/// use muster_swim::members::{RecordFields, precedence};
/// use muster_swim::{Apps, Incarnation, Instance, Name, Record, Statement, Status, Tags, VoterId};
///
/// let record = Record {
///     name: Name::new("bert")?,
///     addr: "10.0.0.2:7946".parse()?,
///     instance: Instance(1),
///     incarnation: Incarnation(0),
///     tags: Tags::default(),
///     fields: RecordFields::default(),
///     voter: VoterId::NEVER,
///     returns: 0,
///     apps: Apps::default(),
/// };
/// let refuted = Record { incarnation: Incarnation(1), ..record.clone() };
/// let suspicion = Statement { record: Arc::new(record), status: Status::Suspect };
/// let refutation = Statement { record: Arc::new(refuted), status: Status::Alive };
/// assert_eq!(precedence(&refutation, &suspicion), Ordering::Greater);
/// assert!(refutation.rank() > suspicion.rank());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The record, which only the member itself creates.
    pub record: Arc<Record>,
    /// The status, which other members can set.
    pub status: Status,
}

/// The rank of a statement among those about the same member. The higher rank wins.
///
/// Within an instance, a higher incarnation outranks every status of a lower one. That is how a
/// member refutes a suspicion (SWIM section 4.2) or a forged leave message. A member that really
/// left never publishes a higher incarnation.
///
/// ```
/// use muster_swim::members::Rank;
/// use muster_swim::{Incarnation, Instance, Status};
///
/// let rank = |incarnation, status| Rank::new(Instance(1), Incarnation(incarnation), status);
/// assert!(rank(0, Status::Suspect) > rank(0, Status::Alive));
/// assert!(rank(1, Status::Alive) > rank(0, Status::Left));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Compared first.
    pub instance: Instance,
    /// Compared second.
    pub incarnation: Incarnation,
    /// Compared last.
    pub status: Status,
}

impl Rank {
    /// The rank of `status` for this instance and incarnation.
    pub fn new(instance: Instance, incarnation: Incarnation, status: Status) -> Rank {
        Rank {
            instance,
            incarnation,
            status,
        }
    }

    /// Whether the rank is implausible, given the `known` version of the member: the instance
    /// exceeds the limit, or the incarnation is too far ahead.
    pub(crate) fn is_implausible(&self, known: Option<(Instance, Incarnation)>) -> bool {
        let ahead_of = |(instance, incarnation): (Instance, Incarnation)| {
            let since = match self.instance.cmp(&instance) {
                Ordering::Less => return false,
                Ordering::Equal => incarnation.0,
                Ordering::Greater => 0,
            };
            self.incarnation.0.saturating_sub(since) > limits::INCARNATIONS_AHEAD
        };
        self.instance.0 > limits::INSTANCES || known.is_some_and(ahead_of)
    }
}

impl Statement {
    /// The rank by which this statement is compared.
    pub fn rank(&self) -> Rank {
        Rank::new(self.record.instance, self.record.incarnation, self.status)
    }

    /// The member's state according to gossip alone. One that loses packets is suspected again and
    /// again, which is no news.
    pub(crate) fn state(&self) -> State {
        match self.status {
            Status::Alive | Status::Suspect if self.record.fields.loss().is_some() => {
                State::Degraded
            }
            Status::Alive => State::Alive,
            Status::Suspect => State::Suspect,
            Status::Unreachable => State::Unreachable,
            Status::Left => State::Left,
        }
    }

    /// Whether the statement differs from `before` only in its status and incarnation, and neither
    /// of them is a leave message.
    pub(crate) fn differs_only_in_status(&self, before: &Statement) -> bool {
        let (said, word) = (&before.record, &self.record);
        let believed = self.status != Status::Left && before.status != Status::Left;
        believed
            && **word
                == Record {
                    incarnation: word.incarnation,
                    ..(**said).clone()
                }
    }
}

/// Orders two statements about the *same name*. The greater one wins.
///
/// This is a total order, so merging is commutative, associative and idempotent. Two instances that
/// started in the same microsecond are ordered by address, tags, fields and apps, so that all
/// members choose the same one. See the example of [`Statement`].
pub fn precedence(one: &Statement, other: &Statement) -> Ordering {
    debug_assert_eq!(
        one.record.name, other.record.name,
        "statements about different members"
    );
    one.rank()
        .cmp(&other.rank())
        .then_with(|| one.record.addr.cmp(&other.record.addr))
        .then_with(|| one.record.tags.cmp(&other.record.tags))
        .then_with(|| one.record.fields.cmp(&other.record.fields))
        .then_with(|| one.record.apps.cmp(&other.record.apps))
}
