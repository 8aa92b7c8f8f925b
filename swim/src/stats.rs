//! Counters of a node, as `GET /v1/status` tells them too.

use serde::{Deserialize, Serialize};

use crate::wire::DropReason;

/// What a counter counts.
///
/// ```
/// use muster_swim::Stats;
/// use muster_swim::stats::Counted;
///
/// let bytes = Stats::COUNTERS.iter().filter(|counter| counter.counted == Counted::Bytes);
/// assert!(bytes.map(|counter| counter.metric).any(|metric| metric == "muster_datagrams_sent"));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    /// Things that happened.
    Times,
    /// Bytes.
    Bytes,
}

/// A counter as a metric tells it.
///
/// ```
/// use muster_swim::Stats;
///
/// let stats = Stats { late: 2, ..Stats::default() };
/// let late = Stats::COUNTERS.iter().find(|counter| counter.metric == "muster_late");
/// assert_eq!(late.map(|counter| (counter.read)(&stats)), Some(2));
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Counter {
    /// The name of the metric, without its unit and ending.
    pub metric: &'static str,
    /// What it counts.
    pub counted: Counted,
    /// The same in a sentence.
    pub help: &'static str,
    /// Its value.
    pub read: fn(&Stats) -> u64,
}

/// Each counter with its sentence and, if it is a metric of its own, with the name of that: its
/// field, its word in JSON, the metric and the line on the page of metrics are made of this.
macro_rules! stats {
    ($( #[doc = $help:literal] $field:ident $(as $counted:ident $metric:literal)?, )*) => {
        /// Counters since the node was made; they only grow.
        ///
        /// ```
        /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time};
        /// # use muster_swim::VoterKey;
        /// # fn drain(node: &mut Node) {
        /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
        /// #     while node.poll_action().is_some() {}
        /// #     while node.poll_event().is_some() {}
        /// # }
        /// # let identity = Identity {
        /// #     cluster: Name::new("example")?,
        /// #     name: Name::new("anna")?,
        /// #     addr: "10.0.0.1:7946".parse()?,
        /// #     instance: Instance(1),
        /// #     tags: Tags::default(),
        /// # };
        /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
        /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
        /// # let mut now = Time::ZERO;
        /// # while node.mark().is_none() {
        /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
        /// #     node.handle_timeout(now);
        /// #     drain(&mut node);
        /// # }
        /// node.handle_datagram("10.0.0.9:7946".parse()?, b"something else", now);
        /// drain(&mut node);
        /// let dropped = node.stats().dropped.each();
        /// assert_eq!(dropped.map(|(_, count)| count).sum::<u64>(), 1);
        /// # Ok::<(), Box<dyn std::error::Error>>(())
        /// ```
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct Stats {
            $( #[doc = $help] pub $field: u64, )*
            /// What was dropped, by reason.
            pub dropped: Dropped,
        }

        impl Stats {
            /// Those that are metrics of their own; see the example of [`Counter`].
            pub const COUNTERS: &[Counter] = &[$($(
                Counter {
                    metric: $metric,
                    counted: Counted::$counted,
                    help: $help,
                    read: |stats| stats.$field,
                },
            )?)*];
        }
    };
}

stats! {
    /// Datagrams accepted.
    datagrams_received as Times "muster_datagrams_received",
    /// Datagrams handed to the network.
    datagrams_sent as Times "muster_datagrams_sent",
    /// Bytes of the datagrams accepted, without the headers of IP and UDP.
    bytes_received as Bytes "muster_datagrams_received",
    /// Bytes of the datagrams sent, without the headers of IP and UDP.
    bytes_sent as Bytes "muster_datagrams_sent",
    /// Streams opened to other members.
    streams_opened as Times "muster_streams_opened",
    /// Streams accepted from other members.
    streams_accepted as Times "muster_streams_accepted",
    /// Links that stood and ended without a word.
    links_broken as Times "muster_links_broken",
    /// Times a host said that nobody listens where a member should.
    refusals as Times "muster_refusals",
    /// Probe rounds that ended with an answer.
    probes_answered,
    /// Probe rounds that ended without one.
    probes_failed,
    /// Probe rounds that count for nothing because this node ran late.
    probes_void,
    /// Suspicions of this member that it refuted.
    refutations as Times "muster_refutations",
    /// Times that the agent's own timers ran late: the host is overloaded, or was paused.
    late as Times "muster_late",
    /// Member tables compared with another member.
    pulls as Times "muster_pulls",
    /// Calls to a member that was told or answered.
    calls_answered as Times "muster_calls_answered",
    /// Calls to a member that never began.
    calls_not_done as Times "muster_calls_not_done",
    /// Calls to a member of which it is unknown what became.
    calls_unknown as Times "muster_calls_unknown",
    /// Calls that were begun at this member.
    calls_begun as Times "muster_calls_begun",
    /// Ledgers written here that enough other members hold.
    ledgers_written as Times "muster_ledgers_written",
    /// Ledgers found and read from here.
    ledgers_read as Times "muster_ledgers_read",
    /// Questions about ledgers that were refused or could not be answered.
    ledgers_refused as Times "muster_ledgers_refused",
    /// Locks that programs beside this node had, and lost before they let go of them.
    locks_lost as Times "muster_locks_lost",
    /// Locks that programs beside this node waited for in vain.
    locks_refused as Times "muster_locks_refused",
}

/// Counters of one kind, each with its word in JSON and metrics, and its words for people.
macro_rules! counters {
    (
        $(#[$about:meta])* $name:ident as $label:literal {
            $(#[$first_doc:meta])* $first:ident $first_words:literal,
            $($(#[$doc:meta])* $field:ident $words:literal,)*
        }
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            $(#[$first_doc])* pub $first: u64,
            $($(#[$doc])* pub $field: u64,)*
        }

        impl $name {
            /// What tells them apart in a metric, and its words.
            pub const LABEL: &str =
                concat!($label, ": ", stringify!($first) $(, ", ", stringify!($field))*);

            /// Each with its word.
            pub fn each(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                let first = (stringify!($first), self.$first);
                [first, $((stringify!($field), self.$field)),*].into_iter()
            }

            /// Each with what it says to people, after the count.
            pub fn in_words(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                [($first_words, self.$first), $(($words, self.$field)),*].into_iter()
            }
        }
    };
}

counters! {
    /// Input that was dropped, and work that was refused because a maximum was reached.
    ///
    /// ```
    /// use muster_swim::Dropped;
    ///
    /// let dropped = Dropped { key: 2, ..Dropped::default() };
    /// assert!(dropped.each().any(|each| each == ("key", 2)));
    /// assert!(dropped.in_words().any(|each| each == ("encrypted with an unknown key", 2)));
    /// assert!(Dropped::LABEL.starts_with("reason: malformed, version"));
    /// ```
    Dropped as "reason" {
        /// Not a datagram or frame of ours.
        malformed "malformed",
        /// Another protocol version.
        version "with a different version",
        /// Another cluster.
        cluster "from another cluster",
        /// Longer than its limit.
        too_long "too long",
        /// A frame that does not belong there.
        unexpected "unexpected",
        /// A member beyond the table's maximum.
        members "over the member limit",
        /// A stream, probe, relay or datagram beyond its maximum.
        busy "while busy",
        /// From an instance that a newer one replaced.
        stale "from replaced instances",
        /// Not sealed, where all must be.
        unsealed "not encrypted",
        /// Sealed with a key that this node does not have.
        key "encrypted with an unknown key",
        /// Sealed, and does not open: damaged, forged, for another member, or of another cluster
        /// with the same key. Or what only a voter can say, without its signature.
        forged "forged or damaged",
        /// Sealed, and heard before, or of a former life of its sender.
        replayed "replayed",
        /// Asked more often than one peer may.
        rate "rate-limited",
        /// A member beyond those that may be at one address.
        crowded "over the member limit of one address",
        /// An instance, incarnation or view that no member gets to.
        absurd "implausible",
    }
}

impl Dropped {
    /// Counts what was dropped for this reason.
    pub(crate) fn count(&mut self, reason: DropReason) {
        match reason {
            DropReason::Malformed => self.malformed += 1,
            DropReason::Version => self.version += 1,
            DropReason::Cluster => self.cluster += 1,
            DropReason::TooLong => self.too_long += 1,
            DropReason::Unsealed => self.unsealed += 1,
            DropReason::Key => self.key += 1,
            DropReason::Forged => self.forged += 1,
            DropReason::Replayed => self.replayed += 1,
        }
    }
}
