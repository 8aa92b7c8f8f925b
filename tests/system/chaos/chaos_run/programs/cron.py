"""Starts a job under `muster lock --min-hold`, at the same moments on every host.

Usage: cron.py HISTORY HOST MUSTER...
"""

import contextlib
import os
import subprocess
import sys
import threading
import time
from pathlib import Path

from chaos_run.crontab import INTERVAL, arguments
from chaos_run.history import Recorder
from testbed.schedule import pause

history, host, *muster = sys.argv[1:]
record = Recorder(Path(history), host)


def has_begun(pid: int) -> bool:
    """Whether the wrapper has an event loop or a connection."""
    with contextlib.suppress(OSError):
        return any(os.readlink(one).startswith(("socket:", "anon_inode:")) for one in Path(f"/proc/{pid}/fd").iterdir())
    return False


def run(due: int) -> None:
    with subprocess.Popen([*muster, "lock", *arguments(due), "--", "echo"], stdout=subprocess.PIPE) as wrapper:
        while wrapper.poll() is None and not has_begun(wrapper.pid):
            pause(0.02)
        begun_by = time.monotonic()
        if wrapper.stdout and wrapper.stdout.readline():
            record("cron-ran", due=due, begun_by=begun_by)
    record("cron", due=due, status=wrapper.returncode)


while True:
    now = time.monotonic()
    due = (int(now) // INTERVAL + 1) * INTERVAL
    pause(due - now)
    threading.Thread(target=run, args=[due]).start()
