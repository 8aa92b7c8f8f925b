"""What the parts compare."""

import os

BINARIES = {"Muster": os.environ["MUSTER_BIN"], "Muster, last release": os.environ["MUSTER_EARLIER"]}
