"""The command under `muster lock` and `muster shard`. It writes to its resource until its time is up.

Usage: job.py HISTORY HOST SECONDS
"""

import contextlib
import os
import signal
import socket
import sys
import time
from pathlib import Path

from chaos_run.history import Recorder, Sabotage
from testbed.schedule import pause

record, end = Recorder(Path(sys.argv[1]), sys.argv[2]), time.monotonic() + float(sys.argv[3])
shard, sabotage = os.environ.get("MUSTER_SHARD"), Sabotage(Path(sys.argv[1]), sys.argv[2])
watchdog = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
# Only KILL ends it, so it uses as much of its lease as the wrapper allows.
if shard is None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
while time.monotonic() < end:
    with contextlib.suppress(OSError):
        watchdog.sendto(b"WATCHDOG=1", socket.MSG_DONTWAIT, os.environ["NOTIFY_SOCKET"])
    while sabotage.hangs.exists():
        pause(0.1)
    if shard is not None and sabotage.fails.exists():
        sys.exit("no database")
    resource = "muster lock" if shard is None else f"muster shard {shard}"
    record("write", resource=resource, token=int(os.environ["MUSTER_TOKEN"]), holder=os.getpid())
    pause(0.05 if shard is None else 0.2)
