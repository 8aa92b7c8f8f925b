//! Estimates traffic on the wire, including headers and encryption overhead.

use crate::base::Config;
use crate::base::config::shortest_lease;
use crate::sim::Traffic;
use crate::sim::checks::Budget;

/// The IPv4 and UDP headers, and the encryption overhead that every datagram reserves room for.
const DATAGRAM_OVERHEAD: u64 = 28 + 41;

/// IPv4 and TCP headers with timestamps.
const SEGMENT_OVERHEAD: u64 = 52;

/// The payload of one full segment.
const SEGMENT_BYTES: u64 = 1448;

/// The segments that open and close a stream, half of them from each side.
const STREAM_SEGMENTS: u64 = 6;

fn segments(traffic: &Traffic) -> u64 {
    let data = traffic
        .stream_messages_sent
        .max(traffic.stream_bytes_sent / SEGMENT_BYTES);
    data + STREAM_SEGMENTS * traffic.streams_opened
}

pub(super) fn packets_sent(traffic: &Traffic) -> u64 {
    traffic.datagrams_sent + segments(traffic)
}

pub(super) fn bytes_sent(traffic: &Traffic) -> u64 {
    traffic.bytes_sent
        + DATAGRAM_OVERHEAD * traffic.datagrams_sent
        + traffic.stream_bytes_sent
        + SEGMENT_OVERHEAD * segments(traffic)
}

pub(super) fn bytes_received(traffic: &Traffic) -> u64 {
    let segments = traffic.stream_bytes_received / SEGMENT_BYTES + STREAM_SEGMENTS / 2;
    let streams = if traffic.stream_bytes_received > 0 {
        segments
    } else {
        0
    };
    traffic.bytes_received
        + DATAGRAM_OVERHEAD * traffic.datagrams_received
        + traffic.stream_bytes_received
        + SEGMENT_OVERHEAD * streams
}

/// The traffic budget of an idle member. In each period, it pings each successor and one random
/// member, and sends as many acks. 10% is added for traffic left over from joining, and the
/// member's share of 30 packets a second for the voters (design: Watching). Bytes are not limited,
/// because they depend on the lengths of names.
pub(super) fn quiet_budget(config: &Config, members: usize) -> Budget {
    let pings = (config.rings as f64 + 1.0) / config.period.as_secs_f64();
    // Shorter leases are renewed proportionally more often.
    let leases = shortest_lease(Config::lan().lease).div_duration_f64(shortest_lease(config.lease));
    let voting = if config.parts.verdicts {
        30.0 * leases
    } else {
        0.0
    };
    Budget {
        packets_per_s: 2.2 * pings + voting / members as f64,
        bytes_per_s: f64::INFINITY,
        streams_per_s: 0.1,
    }
}
