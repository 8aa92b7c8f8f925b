//! A process's clock, which may run faster or slower than simulation time.

use smallvec::SmallVec;

use crate::base::Time;

/// A monotonic clock that runs at `1 + ppm / 1,000,000` times the rate of simulation time. The rate
/// can change.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// In chronological order. Each piece applies until the next one begins.
    pieces: SmallVec<[Piece; 1]>,
}

/// A period with a constant rate. It begins at simulation time `world`, when the clock shows
/// `read`.
#[derive(Clone, Copy, Debug)]
struct Piece {
    world: Time,
    read: Time,
    ppm: i32,
}

const MILLION: u128 = 1_000_000;

/// The largest supported rate error: 1% (design: One decider).
pub(super) const PPM_MAX: i32 = 10_000;

impl Clock {
    /// A clock that runs fast by `ppm` parts per million, or slow if that is negative.
    pub(super) fn new(ppm: i32) -> Clock {
        let mut clock = Clock {
            pieces: SmallVec::new(),
        };
        clock.push(Time::ZERO, Time::ZERO, ppm);
        clock
    }

    /// A clock that was suspended at `read` and resumes at simulation time `world`.
    pub(super) fn since(read: Time, world: Time) -> Clock {
        let mut clock = Clock::new(0);
        clock.push(world, read, 0);
        clock
    }

    /// Changes the rate from simulation time `world` on. Returns false if it is unchanged.
    pub(super) fn change(&mut self, ppm: i32, world: Time) -> bool {
        let last = self.pieces.last();
        if last.is_some_and(|piece| piece.ppm == ppm) {
            return false;
        }
        self.push(world, self.read(world), ppm);
        true
    }

    fn push(&mut self, world: Time, read: Time, ppm: i32) {
        assert!(
            (-PPM_MAX..=PPM_MAX).contains(&ppm),
            "a clock's rate error must be at most {PPM_MAX} ppm: {ppm}"
        );
        self.pieces.push(Piece { world, read, ppm });
    }

    /// Converts simulation time to this clock's time.
    pub(super) fn read(&self, world: Time) -> Time {
        let piece = self.piece(|piece| piece.world <= world);
        if piece.ppm == 0 {
            return piece.read + world.since(piece.world);
        }
        let passed = u128::from(world.since(piece.world).as_nanos() as u64);
        after(piece.read, passed * piece.rate() / MILLION)
    }

    /// The earliest simulation time at which this clock shows at least `read`.
    pub(super) fn world(&self, read: Time) -> Time {
        let piece = self.piece(|piece| piece.read <= read);
        if piece.ppm == 0 {
            return piece.world + read.since(piece.read);
        }
        let passed = u128::from(read.since(piece.read).as_nanos() as u64);
        after(piece.world, (passed * MILLION).div_ceil(piece.rate()))
    }

    /// The last piece that has begun.
    fn piece(&self, has_begun: impl Fn(&Piece) -> bool) -> Piece {
        let mut pieces = self.pieces.iter().rev();
        *pieces
            .find(|piece| has_begun(piece))
            .expect("the first piece begins at zero")
    }
}

impl Piece {
    fn rate(self) -> u128 {
        u128::try_from(1_000_000 + i64::from(self.ppm)).unwrap_or(MILLION)
    }
}

fn after(start: Time, nanos: u128) -> Time {
    let nanos = u64::try_from(nanos).unwrap_or(u64::MAX);
    Time::from_nanos(start.as_nanos().saturating_add(nanos))
}

#[cfg(test)]
mod tests;
