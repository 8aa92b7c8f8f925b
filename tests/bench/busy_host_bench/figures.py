"""What the parts compare, and how they time and print it."""

import math
import os
import time
from collections.abc import Callable
from statistics import median

from testbed.report import Failure
from testbed.wait import eventually

BINARIES = {"Muster": os.environ["MUSTER_BIN"], "Muster, last release": os.environ["MUSTER_EARLIER"]}

# The seconds after which a trial gives up. Its sample is then infinite.
PATIENCE = 30


def seconds_until(has_happened: Callable[[], bool]) -> float:
    began = time.monotonic()
    try:
        eventually(has_happened, timeout=PATIENCE)
    except Failure:
        return math.inf
    return time.monotonic() - began


def spread(times: list[float]) -> str:
    """The median and the range."""

    def text(seconds: float) -> str:
        return f"over {PATIENCE}" if math.isinf(seconds) else f"{seconds:.2f}"

    if not times:
        return ""
    return f"{text(median(times))} s" + ("" if math.isinf(min(times)) else f" ({text(min(times))} to {text(max(times))})")
