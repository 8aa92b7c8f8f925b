"""Starts a job under `muster lock --min-hold`, at the same moments on every host.

Usage: cron.py HISTORY HOST MUSTER...
"""

import subprocess
import sys
import threading
import time
from pathlib import Path

from chaos_run.history import Recorder
from testbed.schedule import pause

INTERVAL = 3

history, host, *muster = sys.argv[1:]
record = Recorder(Path(history), host)


def run(due: int) -> None:
    """Each job has a lock of its own, so that a delayed job is no reason to skip the next one."""
    command = [*muster, "lock", f"cron-{due}", "--min-hold=2s", "--", "echo"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as wrapper:
        if wrapper.stdout and wrapper.stdout.readline():
            record("cron-ran", due=due)
    record("cron", due=due, status=wrapper.returncode)


while True:
    now = time.monotonic()
    due = (int(now) // INTERVAL + 1) * INTERVAL
    pause(due - now)
    threading.Thread(target=run, args=[due]).start()
