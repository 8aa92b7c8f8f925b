"""Acquires a lock, prints its fencing token, and holds it until it is lost: lock.py NAME
[SOCKET]"""

import sys

import muster

if len(sys.argv) < 2:
    sys.exit("usage: lock.py NAME [SOCKET]")
try:
    client = muster.Client(sys.argv[2] if len(sys.argv) > 2 else None)
    with client.lock(sys.argv[1]) as lock:  # blocks until the lock is acquired
        print(f"held with token {lock.token}", flush=True)
        lock.lost.wait()
        print(f"lost: {lock.reason}", flush=True)
except muster.MusterError as error:
    sys.exit(f"lock: {error}")
