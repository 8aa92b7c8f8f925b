"""Runs as process 1 of the namespaces that tests/bench/slow-links creates."""

import sys

from . import fast, slow
from .parts import run_parts

sys.exit(run_parts("tests/bench/slow-links", {"slow": slow.run, "fast": fast.run}))
