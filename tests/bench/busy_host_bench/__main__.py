"""Runs as process 1 of the namespaces that tests/bench/busy-hosts creates."""

import sys

from slow_link_bench.parts import run_parts

from . import cron, disks, stalls

sys.exit(run_parts("tests/bench/busy-hosts", {"disks": disks.run, "stalls": stalls.run, "cron": cron.run}))
