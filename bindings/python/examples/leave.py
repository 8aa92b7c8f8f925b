"""Makes the agent leave the cluster and stop: leave.py [SOCKET]"""

import sys

import muster

try:
    muster.Client(sys.argv[1] if len(sys.argv) > 1 else None).leave()  # waits until it has left
except muster.MusterError as error:
    sys.exit(f"leave: {error}")
