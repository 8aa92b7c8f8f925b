"""Reads the members, and prints the endpoints of `web` from each kind of list: read.py SOCKET"""

import sys

import muster

with muster.Client(sys.argv[1]) as client, client.live_members(), client.live_service("web") as live:
    client.members()
    for one in *client.service("web").endpoints, *live.current, *client.services(all=True).services[0].endpoints:
        print(one.app, one.address, one.port)
