"""Sends HTTP requests at a constant rate, whether or not earlier ones have finished."""

import asyncio
import threading
import time
from collections import Counter
from dataclasses import dataclass, field

RATE = 200
TIMEOUT = 5


@dataclass
class Tally:
    sent: int = 0
    slowest: float = 0
    errors: Counter[str] = field(default_factory=Counter)
    backends: set[str] = field(default_factory=set)


class Load:
    """Runs during a `with` block, whose end waits for the requests in progress."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.tally = Tally()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=lambda: asyncio.run(self.generate()))

    def __enter__(self) -> Tally:
        self.thread.start()
        return self.tally

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self.thread.join()

    async def generate(self) -> None:
        started = time.monotonic()
        requests = []
        while not self.stopping.is_set():
            requests.append(asyncio.create_task(self.record()))
            await asyncio.sleep(started + len(requests) / RATE - time.monotonic())
        await asyncio.gather(*requests)

    async def record(self) -> None:
        started = time.monotonic()
        self.tally.sent += 1
        try:
            head, _, body = (await asyncio.wait_for(self.fetch(), TIMEOUT)).partition("\r\n\r\n")
        except (OSError, asyncio.TimeoutError) as error:
            self.tally.errors[type(error).__name__] += 1
        else:
            if head.startswith("HTTP/1.1 200") and body:
                self.tally.backends.add(body)
            else:
                self.tally.errors[head.partition("\r\n")[0] or "no response"] += 1
        self.tally.slowest = max(self.tally.slowest, time.monotonic() - started)

    async def fetch(self) -> str:
        reader, writer = await asyncio.open_connection(self.address, 80)
        try:
            writer.write(b"GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n")
            return (await reader.read()).decode()
        finally:
            writer.close()
