//! What an agent says, and what it is told: the JSON of its local socket as Rust types.
//!
//! Fields may be added, never renamed; decoding ignores fields that it does not know. Words that
//! may grow (states, event types, causes) are text here, so that an older client reads a newer
//! agent.
//!
//! ```
//! use muster_client::shapes::Member;
//!
//! let member: Member = serde_json::from_str(
//!     r#"{"name":"n1","addr":"10.0.0.1:7946","instance":17,"incarnation":2,"state":"alive",
//!         "verdict":"up","view":3,"since":"2026-01-02T02:57:25.678Z","zone":null,
//!         "tags":{"role":"worker"},"voter":true,"self":false,"rtt_us":230,"new":"ignored"}"#,
//! )?;
//! assert_eq!(member.state, "alive");
//! assert_eq!(member.tags["role"], "worker");
//! # Ok::<(), serde_json::Error>(())
//! ```

mod agreed;
mod apps;
mod calls;
mod counters;
mod events;
mod keys;
mod ledgers;
mod locks;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

pub use agreed::{Case, Coordinator, Evidence, Hearing, Recover, Removed, Suspicion, Testimony};
pub use apps::{App, Apps, Attach, AttachedLine, ENDINGS, Ended, HEALTHS, Health, SignalWord};
pub use calls::{CallSummary, Called, Offered};
pub use counters::Counters;
pub use events::{Cursor, CursorError, Details, EVENT_TYPES, Event, Grounds, RESET, Reset};
pub use keys::{KEY_STATES, Key, KeyMember, Keys, PLAINTEXTS};
pub use ledgers::{Ledger, LeftLedger, LeftLedgers, WrittenLedger};
pub use locks::{Lock, LockHolder, LockLine, Locks, PastLock};

/// A word of the vocabulary: a state, an event type, a cause.
pub type Word = Cow<'static, str>;

/// The states a member can have, as `state` in JSON and as filter.
pub const STATES: [&str; 6] = [
    "alive",
    "suspect",
    "degraded",
    "unreachable",
    "left",
    "dead",
];

/// Response of `POST /v1/reload`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// println!("needs a restart: {:?}", client.reload()?.restart_needed);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reloaded {
    /// Settings that have changed in the file, but take effect only after a restart.
    pub restart_needed: Vec<String>,
}

/// A member as this agent sees it now.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let me = client.status()?.name;
/// let member = client.member(&me)?;
/// println!("{} has {}, in zone {:?}", member.name, member.addr, member.zone);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Unique in the cluster.
    pub name: String,
    /// Where it listens.
    pub addr: SocketAddr,
    /// Its present life; below 2^53.
    pub instance: u64,
    /// Its version within that life.
    pub incarnation: u32,
    /// One of [`STATES`].
    pub state: Word,
    /// What was agreed about this life: `up`, `dead` or `left`; null before anything was.
    pub verdict: Option<Word>,
    /// The view in which that was agreed; 0 without a verdict.
    pub view: u64,
    /// Since when it has that state here; RFC 3339, UTC, milliseconds.
    pub since: String,
    /// Its tag `zone`.
    pub zone: Option<String>,
    /// What it publishes.
    pub tags: BTreeMap<String, String>,
    /// What lives beside it: apps that run, and the last that ended, by their names.
    #[serde(default)]
    pub apps: BTreeMap<String, App>,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it is the member asked.
    #[serde(rename = "self")]
    pub is_self: bool,
    /// Smoothed round-trip time in microseconds, once measured.
    pub rtt_us: Option<u64>,
}

/// Answer of `GET /v1/members`: members in the order of their names.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let now = client.members(&[("state", "unreachable")])?;
/// println!("{} are gone, as of {}", now.members.len(), now.cursor);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The agreed membership; 0 before there is one.
    pub view: u64,
    /// The coordinator's term; 0 before there is one.
    pub epoch: u64,
    /// The events after this cursor continue exactly from this list.
    pub cursor: String,
    /// The members that passed the filters.
    pub members: Vec<Member>,
}

/// Answer of `GET /v1/status`, and of `POST /v1/join` and `POST /v1/leave`.
///
/// The agent has a type of its own for its counters; whoever asks reads them by name.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let status = client.status()?;
/// println!("{} alive, quorum {}", status.members["alive"], status.quorum);
/// println!("{} probes failed", status.stats.get("probes_failed"));
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status<S = Counters> {
    /// This member.
    pub name: String,
    /// Where it listens, as it tells others.
    pub addr: SocketAddr,
    /// Its present life.
    pub instance: u64,
    /// Its version within that life.
    pub incarnation: u32,
    /// Its cluster.
    pub cluster: String,
    /// Version of the program.
    pub version: Word,
    /// The agreed membership; 0 before there is one.
    pub view: u64,
    /// The coordinator's term; 0 before there is one.
    pub epoch: u64,
    /// The coordinator's name; null while there is none.
    pub coordinator: Option<String>,
    /// `forming`, `held` or `lost`.
    pub quorum: Word,
    /// `voter` or `non-voting`.
    pub role: Word,
    /// Who votes, in order of the names.
    #[serde(default)]
    pub voters: Vec<String>,
    /// Which history of views: hexadecimal digits, 16 for the cluster as it formed and the rest for
    /// how often its quorum was rebuilt; null while this member is in none.
    #[serde(default)]
    pub lineage: Option<String>,
    /// The history of another cluster of the same name that was met; the two never merge.
    #[serde(default)]
    pub conflict: Option<String>,
    /// How many more voters may fail before the quorum is lost. Absent before release 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_tolerance: Option<u64>,
    /// Whether saving failed: then this member votes no more.
    #[serde(default)]
    pub memory_failed: bool,
    /// How many members have each state; every state is present.
    pub members: BTreeMap<Word, u64>,
    /// Local health score: 0 is fine, 8 is worst.
    pub health: u8,
    /// `joining`, `member`, `leaving`, `left` or `removed`.
    pub lifecycle: Word,
    /// The newest protocol that it speaks.
    #[serde(default)]
    pub protocol: u8,
    /// Voters of an earlier release: what they do not understand waits until they are upgraded.
    #[serde(default)]
    pub held_back_by: Vec<String>,
    /// The app that it waits for before it joins; null when it does not.
    #[serde(default)]
    pub waits_for: Option<String>,
    /// For what it waits and cannot go on without, in words: other members, or its place in the
    /// agreed view; null when it can.
    #[serde(default)]
    pub awaits: Option<String>,
    /// The file of settings that the agent read.
    #[serde(default)]
    pub config: Option<String>,
    /// Where it remembers how it voted.
    #[serde(default)]
    pub data_dir: Option<String>,
    /// The file with its keys.
    #[serde(default)]
    pub key_file: Option<String>,
    /// Process id of the agent.
    pub pid: u32,
    /// Milliseconds since the agent started to serve.
    pub uptime_ms: u64,
    /// Digest of the member table: 16 hexadecimal digits, equal where tables are equal.
    pub digest: String,
    /// What the agent joins through.
    pub seeds: Vec<Seed>,
    /// Counters since the start; they only grow.
    pub stats: S,
}

/// A seed and how it fares.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for seed in client.status()?.seeds.iter().filter(|seed| !seed.joined) {
///     println!("{}: {}", seed.seed, seed.last_error.as_deref().unwrap_or("not yet"));
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed {
    /// As it was given: `host:port`.
    pub seed: String,
    /// Whether the cluster was joined through it.
    pub joined: bool,
    /// What went wrong at the last try.
    pub last_error: Option<String>,
}

/// Answer of `GET /v1/ring`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let rings = client.ring()?;
/// println!("{} links are up", rings.links.iter().filter(|link| link.state == "up").count());
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rings {
    /// One place per ring, in the order of the rings.
    pub rings: Vec<Ring>,
    /// Names of all neighbours, each once, in the order of the names.
    pub buddies: Vec<String>,
    /// The links to and from them and, between voters, to voters.
    pub links: Vec<Link>,
    /// What came of datagrams from and to each of them, in the order of the names.
    #[serde(default)]
    pub contacts: Vec<Contact>,
    /// Milliseconds in which this member pings each successor once, and each predecessor it.
    #[serde(default)]
    pub period_ms: u64,
}

/// What is known of the datagrams between this member and a buddy.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for contact in client.ring()?.contacts {
///     println!("{} last answered at {:?}", contact.name, contact.answered);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The buddy.
    pub name: String,
    /// Where it listens.
    pub addr: Option<SocketAddr>,
    /// When a datagram of it came last, whatever for: the way from it is open.
    pub heard: Option<String>,
    /// When it last answered a ping without a relay: both ways are open.
    pub answered: Option<String>,
    /// When the first ping left that it has not answered so since.
    pub unanswered_since: Option<String>,
}

/// An idle stream to another member, whose end tells that its process may be gone.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for link in client.ring()?.links.iter().filter(|link| link.state == "down") {
///     println!("{} is watched by probes only since {}", link.name, link.since);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Who is at the other end.
    pub name: String,
    /// Whether this member opens it.
    pub ours: bool,
    /// `up`, `opening`, or `down`: then the other is watched by probes only.
    pub state: Word,
    /// Since when.
    pub since: String,
    /// When one that is down is tried again.
    pub again: Option<String>,
}

/// This member's place on one ring.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for ring in client.ring()?.rings {
///     println!("{}: {:?}", ring.ring, ring.successor.map(|whom| whom.name));
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ring {
    /// Number of the ring, from 0.
    pub ring: usize,
    /// Who probes this member; null when it is alone.
    pub predecessor: Option<Neighbour>,
    /// Whom this member probes; null when it is alone.
    pub successor: Option<Neighbour>,
}

/// A neighbour on a ring.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for whom in client.ring()?.rings.into_iter().filter_map(|ring| ring.successor) {
///     println!("{} is {}, {:?} us away", whom.name, whom.state, whom.rtt_us);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Neighbour {
    /// Its name.
    pub name: String,
    /// Where it listens.
    pub addr: SocketAddr,
    /// One of [`STATES`].
    pub state: Word,
    /// Smoothed round-trip time in microseconds, once measured.
    pub rtt_us: Option<u64>,
}

/// Body of `POST /v1/join`.
///
/// ```
/// use muster_client::shapes::Join;
///
/// let body = Join { seeds: vec!["10.0.0.1:7946".to_owned()] };
/// assert_eq!(serde_json::to_string(&body)?, r#"{"seeds":["10.0.0.1:7946"]}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// `host:port` each.
    pub seeds: Vec<String>,
}

/// Answer of `GET /healthz` and `GET /readyz` when all is well.
///
/// ```
/// use muster_client::shapes::Probe;
///
/// let body = Probe { status: "ok".into() };
/// assert_eq!(serde_json::to_string(&body)?, r#"{"status":"ok"}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// `ok`.
    pub status: Word,
}

/// An error answer (RFC 9457, which leaves all fields to whoever answers).
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::{Client, Error};
///
/// match Client::find(None)?.member("n3") {
///     Ok(member) => println!("n3 is {}", member.state),
///     Err(Error::Refused(problem)) if problem.word() == "no-such-member" => {
///         println!("nobody ever heard of n3");
///     }
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Stable id of the kind of problem, a URN.
    #[serde(rename = "type", default = "no_kind")]
    pub kind: Word,
    /// The kind in a few words.
    #[serde(default)]
    pub title: Word,
    /// The HTTP status.
    #[serde(default)]
    pub status: u16,
    /// What happened here, and what to do.
    #[serde(default)]
    pub detail: String,
    /// The path that was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// Of `no-coordinator`: whether the last coordinator may go on in the same epoch. If not, its
    /// term is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

/// Of a problem that is told by nothing but its HTTP status.
fn no_kind() -> Word {
    "about:blank".into()
}

impl Problem {
    /// The last part of its kind, by which problems are told apart.
    pub fn word(&self) -> &str {
        self.kind.rsplit(':').next().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
