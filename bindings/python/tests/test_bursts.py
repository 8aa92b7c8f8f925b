"""Requests wait when the agent or the process is at a limit."""

from __future__ import annotations

import asyncio
import sys

from muster import aio
from support import Programs, Sidecar

FEW_DESCRIPTORS = """
import asyncio, muster, resource, sys

async def main():
    client = muster.aio.Client(sys.argv[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (40, 40))
    requests = [client.members(timeout=30) for _ in range(60)]
    requests += [client.call("n1", "job", deadline=30) for _ in range(60)]
    results = await asyncio.gather(*requests, return_exceptions=True)
    print("results:", *sorted({type(result).__name__ for result in results}))

    resource.setrlimit(resource.RLIMIT_NOFILE, (3, 40))
    try:
        next(blocking.call_all("n1", "job", deadline=0.1))
    except muster.MusterError as error:
        print("at the timeout:", type(error).__name__)

blocking = muster.Client(sys.argv[1])
asyncio.run(main())
"""


def test_requests_and_calls_wait_for_a_descriptor(sidecar: Sidecar, programs: Programs) -> None:
    _, output = programs.start(sys.executable, "-uc", FEW_DESCRIPTORS, sidecar.socket)
    assert output.wait_for("results:") == "results: Members NotDone\n"
    assert output.wait_for("at the timeout:") == "at the timeout: SystemFailed\n"


def test_more_long_polls_than_the_agent_admits(sidecar: Sidecar) -> None:
    async def main() -> None:
        client = aio.Client(sidecar.socket)
        cursor = (await client.service("web", wait=30)).cursor
        await asyncio.gather(*(client.service("web", since=cursor, wait=1, timeout=30) for _ in range(150)))

    asyncio.run(main())
