"""The parts of the unencrypted wire format that a simulated member needs. They are those of version 8."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable
from enum import IntEnum

VERSION = 1


class Message(IntEnum):
    PING = 0
    ACK = 1
    COORDINATOR = 6
    BEAT = 7


class Frame(IntEnum):
    PING = 1
    CATCH = 6
    LINK = 10
    LINKED = 11
    CALL = 17
    WELCOME = 19


class Call(IntEnum):
    HELLO = 0
    WELCOME = 1
    CALL = 2
    FORGET = 5
    OUTCOME = 7


def numbers(*values: int) -> bytes:
    encoded = bytearray()
    for value in values:
        while value > 0x7F:
            encoded.append(value & 0x7F | 0x80)
            value >>= 7
        encoded.append(value)
    return bytes(encoded)


def blob(value: bytes) -> bytes:
    return numbers(len(value)) + value


def texts(*values: str) -> bytes:
    return b"".join(blob(value.encode()) for value in values)


def sequence(items: Iterable[bytes]) -> bytes:
    items = list(items)
    return numbers(len(items)) + b"".join(items)


def mapping(pairs: dict[str, str]) -> bytes:
    return sequence(texts(*pair) for pair in sorted(pairs.items()))


def address(ip: str, port: int) -> bytes:
    return numbers(0) + socket.inet_aton(ip) + numbers(port)


def frame(kind: Frame, body: bytes = b"") -> bytes:
    return struct.pack("<IBB", len(body), VERSION, kind) + body


def take_frame(received: bytearray) -> tuple[int, Reader] | None:
    """Removes the first frame, if it is whole."""
    if len(received) < 6:
        return None
    length, _, kind = struct.unpack_from("<IBB", received)
    if len(received) < 6 + length:
        return None
    body, received[: 6 + length] = bytes(received[6 : 6 + length]), b""
    return kind, Reader(body)


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def take(self, count: int) -> bytes:
        self.at += count
        return self.data[self.at - count : self.at]

    def number(self) -> int:
        value = shift = 0
        while True:
            (byte,) = self.take(1)
            value, shift = value | (byte & 0x7F) << shift, shift + 7
            if byte < 0x80:
                return value

    def blob(self) -> bytes:
        return self.take(self.number())

    def text(self) -> str:
        return self.blob().decode()


class Datagram(Reader):
    """Read up to the fields of its message."""

    def __init__(self, data: bytes) -> None:
        super().__init__(data)
        self.take(1 + 8)
        self.sender, _instance, _incarnation = self.text(), self.number(), self.number()
        self.digest, self.lineage, self.view = self.take(8), self.take(4), self.number()
        self.take(1)
        self.kind = self.number()
