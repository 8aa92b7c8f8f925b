"""Delays that are part of a scenario: a drain time, a period under load, or the moment or length of a fault."""

import time


def pause(seconds: float) -> None:
    """Never use it to wait for something to happen; `wait_for` does that."""
    time.sleep(seconds)
