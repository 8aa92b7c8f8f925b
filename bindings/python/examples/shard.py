"""Joins a shard group, and prints when the work on a shard starts and stops. Press Ctrl-C to leave:
shard.py GROUP COUNT [SOCKET]"""

import contextlib
import sys

import muster


def report(text: str) -> None:
    # One write, so that the lines of different threads do not mix.
    print(f"{text}\n", end="", flush=True)


def work(shard: muster.Shard) -> None:
    report(f"shard {shard.number} started with token {shard.token}")
    while not shard.stop.wait(1):
        pass  # Process the shard's next batch here, and pass the token with each write.
    report(f"shard {shard.number} stopped")


def token(shard: muster.Shard, call: muster.Call) -> str:
    return str(shard.token)


if len(sys.argv) < 3 or not sys.argv[2].isdecimal():
    sys.exit("usage: shard.py GROUP COUNT [SOCKET]")
try:
    client = muster.Client(sys.argv[3] if len(sys.argv) > 3 else None)
    with contextlib.suppress(KeyboardInterrupt):
        client.run_shards(sys.argv[1], count=int(sys.argv[2]), work=work, answers={"token": token})
except muster.MusterError as error:
    sys.exit(f"shard: {error}")
