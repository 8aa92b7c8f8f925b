#!/usr/bin/python3
"""Performs its arguments in order, and exits: `sleep:SECONDS`, `feed:SECONDS`, or a notification with commas for newlines.

Like the strictest libraries, it feeds the watchdog only if WATCHDOG_PID is its own id.
"""

import os
import socket
import sys
import time


def notify(message: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.sendto(message.encode(), os.environ["NOTIFY_SOCKET"].replace("@", "\0"))


for step in sys.argv[1:]:
    action, _, seconds = step.partition(":")
    end = time.monotonic() + float(seconds or 0)
    while time.monotonic() < end:
        if action == "feed" and os.environ.get("WATCHDOG_PID") == str(os.getpid()):
            notify("WATCHDOG=1")
        time.sleep(0.25)
    if not seconds:
        notify(step.replace(",", "\n").replace("SELF", str(os.getpid())))
