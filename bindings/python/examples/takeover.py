"""Prints the orphaned ledgers of dead members, then deletes them: takeover.py [SOCKET]"""

import sys

import muster

try:
    client = muster.Client(sys.argv[1] if len(sys.argv) > 1 else None)
    for left in client.left_ledgers():
        if left.copies:
            which = {"instance": left.instance, "attachment": left.attachment}
            ledger = client.ledger(left.member, left.name, **which)
            print(f"{left.member} {left.name}: {ledger.body.decode()}", flush=True)
            client.drop_ledger(left.member, left.name, **which)
except muster.MusterError as error:
    sys.exit(f"takeover: {error}")
