"""Times a trial, and prints the times of several."""

import math
import time
from collections.abc import Callable
from statistics import median

from testbed.report import Failure
from testbed.wait import eventually

# The seconds after which a trial gives up. Its sample is then infinite.
PATIENCE = 30


def seconds_until(has_happened: Callable[[], bool], interval: float = 0.02) -> float:
    began = time.monotonic()
    try:
        eventually(has_happened, timeout=PATIENCE, interval=interval)
    except Failure:
        return math.inf
    return time.monotonic() - began


def spread(times: list[float], runs: int) -> str:
    """The median and the range. A run has no time if it was aborted, or if its victim was already declared dead."""

    def text(seconds: float) -> str:
        return f"over {PATIENCE}" if math.isinf(seconds) else f"{seconds:.2f}"

    if not times:
        return "not measured"
    extremes = "" if math.isinf(min(times)) else f" ({text(min(times))} to {text(max(times))})"
    return f"{text(median(times))} s{extremes}" + (f", in {len(times)} of {runs} runs" if len(times) < runs else "")
