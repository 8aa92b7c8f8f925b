"""A command that runs until its wrapper terminates it.

Usage: daemon.py HISTORY HOST PORT leader|lock|shard [STOP_SIGNAL]

Several hosts compete to run the `leader`. Nothing competes for the `lock` and the `shard` of a host.
"""

import os
import signal
import sys
from pathlib import Path

from chaos_run.history import Recorder, Sabotage
from testbed.schedule import pause

history, host, port, job, *named = sys.argv[1:]
stop = signal.Signals[f"SIG{named[0]}"] if named else signal.SIGTERM
record, sabotage = Recorder(Path(history), host), Sabotage(Path(history), host)
identity = {"job": job, "port": int(port), "pid": os.getpid()}


def token() -> int:
    return int(os.environ["MUSTER_TOKEN"])


def write() -> None:
    if not sabotage.hangs.exists():
        record("write", resource="leader lock", token=token(), holder=os.getpid())


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, stop])
record("started", **identity)
while job == "leader" and not signal.sigpending():
    write()
    pause(0.1)
if (received := signal.sigwait([signal.SIGTERM, stop])) != stop:
    record("crash", trace=f"the {job} got the signal {received} in place of {stop}")
record("terminated", **identity)
while job == "leader" and sabotage.lingers(token()).exists():
    write()
    pause(0.1)
# The last of these entries shows how much grace it got.
while job == "lock":
    record("stopping", **identity)
    pause(0.1)
