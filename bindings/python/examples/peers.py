"""Joins the service `worker`, and prints its peers and what happens to them: peers.py [APP]"""

import sys

import muster

client = muster.Client(wait=60)  # the sidecar may start after this program
with client.attach(sys.argv[1] if len(sys.argv) > 1 else "worker", service="worker"):
    for event in client.watch(service="worker", snapshot=True):
        if isinstance(event, muster.Reset):  # at first, and after missed events
            for run in event.endpoints:
                print(f"running: {run.endpoint.app} on {run.endpoint.member}", flush=True)
        elif isinstance(event, muster.EndpointEvent):
            print(f"{event.type}: {event.endpoint.app} on {event.endpoint.member} ({event.cause})", flush=True)
