"""Calls members and prints the outcomes: call.py TARGET TOPIC BODY [SOCKET]"""

import sys

import muster

if len(sys.argv) < 4:
    sys.exit("usage: call.py TARGET TOPIC BODY [SOCKET]")
target, topic, body = sys.argv[1:4]
try:
    client = muster.Client(sys.argv[4] if len(sys.argv) > 4 else None)
    for called in client.call_all(target, topic, body, deadline=5):
        print(called.member, called.outcome, called.reason or called.answer.decode(), flush=True)
except muster.MusterError as error:
    sys.exit(f"call: {error}")
