"""Delays that are part of a measured scenario: a drain time, a period under load, or a random moment of failure."""

import time


def pause(seconds: float) -> None:
    """Never use it to wait for something to happen; `wait_for` does that."""
    time.sleep(seconds)
