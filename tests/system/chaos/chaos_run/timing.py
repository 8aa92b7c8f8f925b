"""The timing settings, and what the manual derives from them. All times are in seconds."""

import math
from collections.abc import Callable, Iterable
from typing import NamedTuple


class Timing(NamedTuple):
    outage_tolerance: float
    termination_grace: float
    lease: float

    def lock_lease(self, latency: float) -> float:
        """It outlasts an outage or a failover, and grows with the round trip among the voters and the time of a save."""
        over_outage = 1.02 * (self.outage_tolerance + self.termination_grace + 0.75)
        return max(over_outage, 1.65 * self.lease + 0.45, 3) + min(max(12 * latency - 0.1, 0), 2.3)

    @property
    def longest_lock_lease(self) -> float:
        return self.lock_lease(math.inf)

    @property
    def loss_window(self) -> float:
        """The time over which a member measures its packet loss."""
        return 5 * max(self.outage_tolerance, 2)


PRESETS = {
    "lan": Timing(2, 1, 2.4),
    "local": Timing(2, 1, 2.4),
    "fast": Timing(0.1, 0.333, 0.45),
    "wan": Timing(10, 4.55, 8),
}


def combine(choose: Callable[[Iterable[float]], float], timings: Iterable[Timing]) -> Timing:
    """Applies `min` or `max` to each setting."""
    return Timing(*map(choose, zip(*timings)))
