"""Sends the requests of many cron jobs from one process, so that they arrive faster than processes can start.

Usage: cron_requests.py SOCKET JOBS MIN_HOLD GATE FOLDER

It writes the same files as the crontab in cron.py.
"""

import asyncio
import contextlib
import fcntl
import json
import resource
import socket
import sys
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

address, jobs, min_hold, gate, folder = sys.argv[1:]

# The seconds for which a job repeats a request that is not decided, as `muster lock` does.
PATIENCE = 20
RETRY_INTERVAL = 0.1


def note(name: str, line: object) -> None:
    with Path(folder, name).open("a") as file:
        print(line, file=file)


@contextlib.asynccontextmanager
async def request(method: str, path: str) -> AsyncIterator[asyncio.StreamReader]:
    """Yields the body. HTTP/1.0 has no chunks."""
    # Only a blocking socket waits while the agent's backlog is full.
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(address)
    connection.sendall(f"{method} /v1/locks/{path} HTTP/1.0\r\nHost: muster\r\nContent-Length: 0\r\n\r\n".encode())
    reader, writer = await asyncio.open_unix_connection(sock=connection)
    with contextlib.closing(writer):
        await reader.readuntil(b"\r\n\r\n")
        yield reader


def is_busy(answer: object) -> bool:
    return isinstance(answer, dict) and answer.get("status") == 503


async def ask(method: str, path: str) -> dict[str, Any]:
    end = time.monotonic() + PATIENCE
    while True:
        async with request(method, path) as body:
            answer: dict[str, Any] = json.loads(await body.read() or "{}")
        if not is_busy(answer) or time.monotonic() > end:
            return answer
        await asyncio.sleep(RETRY_INTERVAL)


async def attempt(job: int, due: float) -> object:
    """Returns the exit status that `muster lock` would have, or the unexpected response."""
    async with request("POST", f"cron-{job}?cron=true&timeout=0s&answer_timeout={PATIENCE}s") as lines:
        while (line := json.loads(await lines.readline())).get("state") == "waiting":
            pass
        if line.get("state") != "held":
            return 124 if line.get("reason") == "held" or line.get("type", "").endswith(":lock-held") else line
        lost, path = asyncio.create_task(lines.read()), f"cron-{job}/run?token={line['token']}"
        if (answer := await ask("POST", f"{path}&min_hold={min_hold}s&due={due}")).get("decision") != "start":
            return 124 if answer.get("member") else answer
        note("starts", f"{job} {time.time()}")
        problem = await ask("PUT", f"{path}&state=exited&status=0")
        await asyncio.wait([lost], timeout=int(min_hold))
        return 123 if lost.done() else problem or 0


async def run(job: int, due: float) -> object:
    end = time.monotonic() + PATIENCE
    while True:
        if not is_busy(outcome := await attempt(job, due)) or time.monotonic() > end:
            return outcome
        await asyncio.sleep(RETRY_INTERVAL)


async def main() -> None:
    due = time.clock_gettime(time.CLOCK_BOOTTIME)
    for status in await asyncio.gather(*(run(job, due) for job in range(int(jobs))), return_exceptions=True):
        note("statuses", repr(status))


_, most = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
for number in range(int(jobs)):
    note("waiting", number)
with open(gate) as closed:
    fcntl.flock(closed, fcntl.LOCK_SH)
asyncio.run(main())
