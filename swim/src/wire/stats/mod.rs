//! A node's counters, which `GET /v1/status` also returns.

use serde::{Deserialize, Serialize};

use crate::wire::DropReason;

/// The unit of a counter.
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
    /// Occurrences.
    Times,
    /// Bytes.
    Bytes,
}

/// A counter that is exported as a metric.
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
    /// The name of the metric, without its unit and suffix.
    pub metric: &'static str,
    /// Its unit.
    pub counted: Counted,
    /// Its help text.
    pub help: &'static str,
    /// Reads its value.
    pub read: fn(&Stats) -> u64,
}

/// Defines each counter once. The struct field, the JSON key, the metric and its line in
/// `docs/metrics.md` all come from here. The doc comment is the help text, and must be one line.
macro_rules! stats {
    ($( #[doc = $help:literal] $field:ident $(as $counted:ident $metric:literal)?, )*) => {
        /// Monotonic counters since the node was created.
        ///
        /// ```
        /// # use muster_swim::{Config, Identity, Instance, Name, Node, Tags, Time};
        /// # use muster_swim::{PersistentState, VoterKey};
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
        /// # let memory = PersistentState::volatile(VoterKey::from_seed(&[7; 32]));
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
            /// Dropped input, by reason.
            pub dropped: Dropped,
        }

        impl Stats {
            /// The counters that have their own metric; see the example of [`Counter`].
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

/// Defines a group of counters, each with a name for JSON and metrics and a description for people.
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
            /// The metric label that distinguishes the counters, and its possible values.
            pub const LABEL: &str =
                concat!($label, ": ", stringify!($first) $(, ", ", stringify!($field))*);

            /// Each counter with its name.
            pub fn each(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                let first = (stringify!($first), self.$first);
                [first, $((stringify!($field), self.$field)),*].into_iter()
            }

            /// Each counter with a description, which reads correctly after the count.
            pub fn in_words(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                [($first_words, self.$first), $(($words, self.$field)),*].into_iter()
            }
        }
    };
}

include!("tables.rs");

impl Dropped {
    pub(crate) fn count(&mut self, reason: DropReason) {
        match reason {
            DropReason::Malformed => self.malformed += 1,
            DropReason::Version => self.version += 1,
            DropReason::Cluster => self.cluster += 1,
            DropReason::TooLong => self.too_long += 1,
            DropReason::Unencrypted => self.unsealed += 1,
            DropReason::Key => self.key += 1,
            DropReason::Forged => self.forged += 1,
            DropReason::Replayed => self.replayed += 1,
            DropReason::Implausible => self.absurd += 1,
            DropReason::Unexpected => self.unexpected += 1,
            DropReason::Stale => self.stale += 1,
        }
    }
}
