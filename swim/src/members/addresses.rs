//! An estimate of the number of members at each IP address. It is never too low, and rarely too
//! high.

use std::net::IpAddr;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A count-min sketch (Cormode and Muthukrishnan 2005): an address shares one counter in each row
/// with other addresses, and the smaller of the two is its estimate. An exact map would double the
/// memory per member.
#[derive(Clone, Debug)]
pub(super) struct Addresses {
    rows: Box<[[u16; WIDTH]; 2]>,
}

/// Counters per row. With 65,536 members at distinct addresses, each counter averages 32.
const WIDTH: usize = 2048;

impl Default for Addresses {
    fn default() -> Addresses {
        Addresses {
            rows: Box::new([[0; WIDTH]; 2]),
        }
    }
}

impl Addresses {
    /// An upper bound on the number of members at `addr`.
    pub(super) fn at_most(&self, addr: IpAddr) -> usize {
        let counts = self.rows.iter().zip(places(addr));
        let counts = counts.map(|(row, place)| usize::from(row[place]));
        counts.min().unwrap_or(0)
    }

    /// Counts a member. The table's size limit keeps the counters from overflowing.
    pub(super) fn add(&mut self, addr: IpAddr) {
        for (row, place) in self.rows.iter_mut().zip(places(addr)) {
            row[place] = row[place].saturating_add(1);
        }
    }

    /// Reverses an earlier [`Addresses::add`].
    pub(super) fn remove(&mut self, addr: IpAddr) {
        for (row, place) in self.rows.iter_mut().zip(places(addr)) {
            row[place] = row[place].saturating_sub(1);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self.rows == [[0; WIDTH]; 2]
    }
}

fn places(addr: IpAddr) -> [usize; 2] {
    let bits = match addr {
        IpAddr::V4(addr) => addr.to_ipv6_mapped(),
        IpAddr::V6(addr) => addr,
    };
    [1, 2].map(|seed| xxh3_64_with_seed(&bits.octets(), seed) as usize % WIDTH)
}
