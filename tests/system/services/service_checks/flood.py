"""Sends valid, malformed and slow requests to the agents at the addresses in its arguments, until it is killed."""

import asyncio
import contextlib
import random
import socket
import sys
from collections.abc import Awaitable, Callable

from .queries import CONSUL_PORT, DNS_PORT, dns_query

Client = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
QUERY = dns_query("filler-0.service.muster")


def get(route: str, headers: str = "") -> bytes:
    return f"GET /v1/{route} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n".encode()


def malformed_dns() -> bytes:
    compression_loop = QUERY[:12] + b"\xc0\x0c\0\1\0\1"
    excess_questions = QUERY[:4] + b"\xff\xff" + QUERY[6:]
    truncated = QUERY[: random.randrange(len(QUERY))]
    return random.choice([compression_loop, excess_questions, truncated, random.randbytes(64), QUERY + bytes(8000)])


def malformed_http() -> bytes:
    huge = get("catalog/nodes", f"X-Padding: {'x' * 100_000}\r\n")
    return random.choice([huge, get("health/service/%ff%?index=x"), get("kv/key"), random.randbytes(200)])


def send_once(message: Callable[[], bytes]) -> Client:
    async def client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(message())
        await asyncio.wait_for(reader.read(4096), 0.2)

    return client


def send_slowly(message: bytes) -> Client:
    async def client(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for byte in message:
            writer.write(bytes([byte]))
            await writer.drain()
            await asyncio.sleep(1)

    return client


async def read_catalog(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    routes = ["health/state/any", "health/service/filler-0", "catalog/services"] * 10
    writer.write(b"".join(map(get, routes)) + get("catalog/nodes", "Connection: close\r\n"))
    while await reader.read(1 << 16):
        pass


async def never_read(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(get("health/state/any") * 200)
    await asyncio.sleep(30)


async def repeat(address: str, port: int, client: Client) -> None:
    while True:
        with contextlib.suppress(OSError, asyncio.TimeoutError):
            reader, writer = await asyncio.open_connection(address, port)
            try:
                await client(reader, writer)
            finally:
                writer.transport.abort()
        await asyncio.sleep(0.01)


async def send_datagrams(address: str) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        while True:
            with contextlib.suppress(OSError):
                for _ in range(20):
                    client.sendto(malformed_dns(), (address, DNS_PORT))
            await asyncio.sleep(0.01)


async def main(addresses: list[str]) -> None:
    clients: list[tuple[int, Client]] = [
        *[(CONSUL_PORT, read_catalog), (CONSUL_PORT, never_read)] * 2,
        (CONSUL_PORT, send_once(malformed_http)),
        (DNS_PORT, send_once(malformed_dns)),
        *[(CONSUL_PORT, send_slowly(get("catalog/nodes"))), (DNS_PORT, send_slowly(bytes([0, len(QUERY)]) + QUERY))]
        * 50,
    ]
    connections = (repeat(address, port, client) for address in addresses for port, client in clients)
    await asyncio.gather(*connections, *map(send_datagrams, addresses))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
