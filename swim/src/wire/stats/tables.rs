// The counters. `mod.rs` defines the macros and includes this file. The generator of the OpenAPI
// description, in `bindings/rust/tests/openapi`, also includes it.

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
    /// Probe rounds that were discarded because this member ran late.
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

counters! {
    /// Input that was dropped, and work that was refused because a limit was reached.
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
        /// Not a valid Muster datagram or frame.
        malformed "malformed",
        /// An unsupported protocol version.
        version "with a different version",
        /// A different cluster name.
        cluster "from another cluster",
        /// Longer than its limit.
        too_long "too long",
        /// A frame that is not expected on its stream.
        unexpected "unexpected",
        /// A new member while the member table is full.
        members "over the member limit",
        /// A stream, probe, relay or datagram that exceeded a concurrency or queue limit.
        busy "while busy",
        /// From an instance that has been replaced by a newer one.
        stale "from replaced instances",
        /// Not encrypted, although encryption is required.
        unsealed "not encrypted",
        /// Encrypted with a key that this member does not have.
        key "encrypted with an unknown key",
        /// Failed authentication: corrupted, forged, addressed to another member, or from another
        /// cluster with the same key. Also a message that only a voter may send, without a voter's
        /// signature.
        forged "forged or damaged",
        /// Encrypted, but already received, or from an earlier instance of its sender.
        replayed "replayed",
        /// A request that exceeded the peer's rate limit.
        rate "rate-limited",
        /// A new member at an address that has reached its member limit.
        crowded "over the member limit of one address",
        /// An instance, incarnation or view that is implausibly high.
        absurd "implausible",
    }
}
