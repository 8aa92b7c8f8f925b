"""Progress messages, which go to standard error."""

import sys
import time

STARTED = time.monotonic()


def log(message: str) -> None:
    print(f"tests/shards: {time.monotonic() - STARTED:5.1f} s  {message}", file=sys.stderr, flush=True)
