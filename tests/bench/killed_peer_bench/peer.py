"""Follows a service through the local agent: `peer.py muster SERVICE SOCKET`, or `peer.py consul SERVICE`.

It prints `listed` or `gone` for each change, with the time of the monotonic clock, which all the hosts share.
"""

import sys
import time


def report(state: str) -> None:
    print(state, time.monotonic(), flush=True)


def follow_muster(service: str, socket: str) -> None:
    import muster

    states = {"endpoint-listed": "listed", "endpoint-ended": "gone"}
    events = muster.Client(socket).watch(service=service)
    report("gone")
    for event in events:
        if event.type in states:
            report(states[event.type])


def follow_consul(service: str) -> None:
    import consul

    client, index, was_listed = consul.Consul(), None, None
    while True:
        index, passing = client.health.service(service, index=index, passing=True)
        if bool(passing) != was_listed:
            was_listed = bool(passing)
            report("listed" if passing else "gone")


if __name__ == "__main__":
    if sys.argv[1] == "muster":
        follow_muster(*sys.argv[2:])
    else:
        follow_consul(*sys.argv[2:])
