"""Prints the members, and then each event: watch.py [SOCKET]"""

import sys

import muster

try:
    client = muster.Client(sys.argv[1] if len(sys.argv) > 1 else None)
    members = client.members()
    for member in members:
        print(f"{member.name} is {member.state}", flush=True)
    for event in client.watch(since=members.cursor):  # starts with the first event after the list
        print(event.type, event.member.name if event.member else "(full member list)", flush=True)
except muster.MusterError as error:
    sys.exit(f"watch: {error}")
