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
        /// # use muster_swim::doctest::*;
        /// # let (mut node, mut now) = founder()?;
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

stats! {
    /// Datagrams accepted.
    datagrams_received as Times "muster_datagrams_received",
    /// Datagrams sent.
    datagrams_sent as Times "muster_datagrams_sent",
    /// Bytes of accepted datagrams, excluding IP and UDP headers.
    bytes_received as Bytes "muster_datagrams_received",
    /// Bytes of sent datagrams, excluding IP and UDP headers.
    bytes_sent as Bytes "muster_datagrams_sent",
    /// Streams opened to other members.
    streams_opened as Times "muster_streams_opened",
    /// Streams accepted from other members.
    streams_accepted as Times "muster_streams_accepted",
    /// Established links that closed without notice.
    links_broken as Times "muster_links_broken",
    /// Times that a member's host refused traffic to the member's port.
    refusals as Times "muster_refusals",
    /// Probe rounds that were answered.
    probes_answered,
    /// Probe rounds that were not answered.
    probes_failed,
    /// Probe rounds that were discarded because this node ran late.
    probes_void,
    /// Suspicions of this member that it refuted.
    refutations as Times "muster_refutations",
    /// Times that the agent's own timers ran late because the host was overloaded or paused.
    late as Times "muster_late",
    /// Member table synchronizations with other members.
    pulls as Times "muster_pulls",
    /// Outgoing calls that were answered, or delivered if no answer was requested.
    calls_answered as Times "muster_calls_answered",
    /// Outgoing calls that never started.
    calls_not_done as Times "muster_calls_not_done",
    /// Outgoing calls with an unknown outcome.
    calls_unknown as Times "muster_calls_unknown",
    /// Incoming calls that started on this member.
    calls_begun as Times "muster_calls_begun",
    /// Ledger writes on this member that were replicated to enough other members.
    ledgers_written as Times "muster_ledgers_written",
    /// Successful ledger reads on this member.
    ledgers_read as Times "muster_ledgers_read",
    /// Ledger requests that were refused or failed.
    ledgers_refused as Times "muster_ledgers_refused",
    /// Locks that local programs lost before they released them.
    locks_lost as Times "muster_locks_lost",
    /// Lock requests of local programs that ended without acquiring the lock.
    locks_refused as Times "muster_locks_refused",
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

include!("stats/tables.rs");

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
