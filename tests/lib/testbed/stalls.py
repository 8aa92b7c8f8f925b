"""A busy host, on which a process waits for the CPU about twice a second."""

from __future__ import annotations

import contextlib
import random
import signal
import threading
from collections.abc import Callable, Iterator

from .processes import Process

#: The seconds of a stall, and the range of the seconds between two.
STALL = 0.15
RUNNING = (0.25, 0.45)


@contextlib.contextmanager
def stalling(current: Callable[[], Process | None], suspension: threading.Lock | None = None) -> Iterator[None]:
    """Other code that suspends the process must hold `suspension`, so that the end of a stall does not resume it."""
    ended = threading.Event()

    def run() -> None:
        while not ended.wait(random.uniform(*RUNNING)):
            with suspension or contextlib.nullcontext():
                if process := current():
                    process.send_signal(signal.SIGSTOP)
                    ended.wait(STALL)
                    process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
