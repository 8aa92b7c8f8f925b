"""Records when the machine of the test gives a process no CPU time. That is an outage of all hosts.

Usage: starvation.py HISTORY
"""

import sys
import time
from pathlib import Path

from chaos_run.history import Recorder
from testbed.schedule import pause

record = Recorder(Path(sys.argv[1]), "test")
while True:
    began = time.monotonic()
    pause(0.02)
    if time.monotonic() - began > 0.15:
        record("starved", began=began)
