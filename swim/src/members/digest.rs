//! Digests of the member table. Equal tables have equal digests, and the buckets of unequal ones
//! show where they differ.

use std::net::SocketAddr;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Name, Rank, Statement, Status};
use crate::base::limits::DIGEST_BUCKETS;

/// The XOR of the hashes of all members' statements, in total and per bucket of names.
///
/// Suspicion is excluded, because it is expected to differ for a while and ends by itself. Departed
/// members are excluded, so that tables stay equal although each node forgets them at a different
/// time.
#[derive(Clone, Debug)]
pub(crate) struct Digest {
    buckets: Vec<u64>,
    total: u64,
}

impl Digest {
    pub(crate) fn new() -> Digest {
        Digest {
            buckets: vec![0; DIGEST_BUCKETS],
            total: 0,
        }
    }

    /// Adds a statement, or removes it if it was added before.
    pub(crate) fn toggle(&mut self, statement: &Statement) {
        if statement.status == Status::Left {
            return;
        }
        let name = &statement.record.name;
        let hash = entry_hash(name, statement.rank(), statement.record.addr);
        self.buckets[bucket(name, DIGEST_BUCKETS)] ^= hash;
        self.total ^= hash;
    }

    /// The digest of the whole table.
    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// The digests of `count` buckets. `count` must be a power of two, at most [`DIGEST_BUCKETS`].
    pub(crate) fn fold(&self, count: usize) -> Vec<u64> {
        debug_assert!(count.is_power_of_two() && count <= DIGEST_BUCKETS);
        let each = DIGEST_BUCKETS / count;
        self.buckets
            .chunks(each)
            .map(|chunk| chunk.iter().fold(0, |sum, hash| sum ^ hash))
            .collect()
    }
}

/// The number of buckets for comparing a table of this size, with about four members in each.
pub(crate) fn bucket_count(members: usize) -> usize {
    (members / 4).next_power_of_two().clamp(1, DIGEST_BUCKETS)
}

/// The bucket of a name among `count` buckets. `count` must be a power of two.
pub(crate) fn bucket(name: &Name, count: usize) -> usize {
    let hash = xxh3_64_with_seed(name.as_str().as_bytes(), SEED_BUCKET);
    // Use the top bits, so that halving the count merges adjacent buckets.
    ((hash >> 32) as usize * count) >> 32
}

/// The address is included because nothing else distinguishes two instances that started in the
/// same microsecond.
fn entry_hash(name: &Name, rank: Rank, addr: SocketAddr) -> u64 {
    let ip = match addr {
        SocketAddr::V4(addr) => addr.ip().to_ipv6_mapped(),
        SocketAddr::V6(addr) => *addr.ip(),
    };
    let mut bytes = [0; 31];
    bytes[..8].copy_from_slice(&rank.instance.0.to_le_bytes());
    bytes[8..12].copy_from_slice(&rank.incarnation.0.to_le_bytes());
    bytes[12] = u8::from(rank.status == Status::Unreachable);
    bytes[13..29].copy_from_slice(&ip.octets());
    bytes[29..].copy_from_slice(&addr.port().to_le_bytes());
    let of_name = xxh3_64_with_seed(name.as_str().as_bytes(), SEED_ENTRY);
    xxh3_64_with_seed(&bytes, of_name)
}

// Arbitrary seeds that differ from the ring numbers. They are part of the wire format.
const SEED_BUCKET: u64 = 0x6275_636b;
const SEED_ENTRY: u64 = 0x656e_7472;
