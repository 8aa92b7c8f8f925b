#!/usr/bin/python3
"""Performs its arguments in order, and exits.

Each is `sleep:SECONDS`, `feed:SECONDS`, `await:SIGNAL`, which also feeds, or a notification with commas for newlines.
Like the strictest libraries, it feeds the watchdog only if WATCHDOG_PID is its own id.
"""

import os
import signal
import socket
import sys
import time


def notify(message: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.sendto(message.encode(), os.environ["NOTIFY_SOCKET"].replace("@", "\0"))


def feed() -> None:
    if os.environ.get("WATCHDOG_PID") == str(os.getpid()):
        notify("WATCHDOG=1")


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP, signal.SIGUSR2])
for step in sys.argv[1:]:
    action, _, argument = step.partition(":")
    if action == "await":
        while not signal.sigtimedwait([signal.Signals[f"SIG{argument}"]], 0.25):
            feed()
    elif argument:
        end = time.monotonic() + float(argument)
        while time.monotonic() < end:
            if action == "feed":
                feed()
            time.sleep(0.25)
    else:
        notify(step.replace(",", "\n").replace("SELF", str(os.getpid())).replace("NOW", str(time.monotonic_ns() // 1000)))
