"""The Python callers and consumers of examples/calls.rs.

    calls.py CLIENT answer ADDRESS         answers calls until it is killed
    calls.py CLIENT call ADDRESS TIMES     prints the time of each call, in nanoseconds

CLIENT is `blocking` or `asyncio` with the path of an agent's socket, or `nats` with a port.
MUSTER_LIBRARY is the path of libmuster.so.
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
import time
import types
from pathlib import Path
from typing import Any, Awaitable, Callable

import cffi
import nats

ROOT = Path(__file__).resolve().parents[3]
TOPIC = "bench"

#: How long the consumer may take to become ready, in seconds.
TIMEOUT = 30


def load_muster() -> Any:
    """Imports the package from the source tree. The library is bound as in the wheel."""
    header = (ROOT / "ffi/include/muster.h").read_text()
    header = re.sub(r"(?ms)^#ifdef __cplusplus$.*?^#endif.*?$", "", header)
    native: Any = types.ModuleType("muster._native")
    native.ffi = cffi.FFI()
    native.ffi.cdef(re.sub(r"(?m)^#.*$", "", header))
    native.lib = native.ffi.dlopen(os.environ["MUSTER_LIBRARY"])
    sys.modules[native.__name__] = native
    sys.path.insert(0, str(ROOT / "bindings/python/src"))
    import muster.aio

    return muster


async def measure(call: Callable[[], Awaitable[Any]], times: int) -> None:
    """Waits until a call succeeds, and then times further ones."""
    end = time.monotonic() + TIMEOUT
    while True:
        try:
            await call()
            break
        except Exception:
            if time.monotonic() > end:
                raise
            await asyncio.sleep(0.02)
    taken = []
    for _ in range(times):
        begun = time.perf_counter_ns()
        await call()
        taken.append(time.perf_counter_ns() - begun)
    print(*taken)


async def with_blocking(socket: str, times: int | None) -> None:
    client = load_muster().Client(socket)

    async def call() -> None:
        client.call("n1", TOPIC, b"4711")

    if times is not None:
        return await measure(call, times)
    for incoming in client.inbox(TOPIC):
        incoming.answer(b"done")


async def with_asyncio(socket: str, times: int | None) -> None:
    client = load_muster().aio.Client(socket)
    if times is not None:
        return await measure(lambda: client.call("n1", TOPIC, b"4711"), times)
    async for incoming in client.inbox(TOPIC):
        await incoming.answer(b"done")


async def with_nats(port: str, times: int | None) -> None:
    client = await nats.connect(f"nats://127.0.0.1:{port}")
    if times is not None:
        await measure(lambda: client.request(TOPIC, b"4711", timeout=10), times)
        return await client.close()

    async def answer(message: Any) -> None:
        await message.respond(b"done")

    await client.subscribe(TOPIC, cb=answer)
    await asyncio.Event().wait()


if __name__ == "__main__":
    kind, role, address, *rest = sys.argv[1:]
    run = {"blocking": with_blocking, "asyncio": with_asyncio, "nats": with_nats}[kind]
    asyncio.run(run(address, int(rest[0]) if role == "call" else None))
