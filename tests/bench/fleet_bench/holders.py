"""Simulated members that hold locks."""

import itertools
import socket

from testbed.report import Failure

from .crowd import CLUSTER, Address, Member
from .wire import Call, Frame, Reader, blob, frame, numbers, sequence, take_frame, texts

# The marker of a greeting at version 8.
GREETING = 1 << 62 | 2
WANT, RENEW = 21, 1
STAND, RENEWED = 2, 3


class Stream:
    def __init__(self, agent: Address) -> None:
        self.socket, self.received = socket.create_connection(agent, timeout=30), bytearray()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.ask(frame(Frame.PING, texts(CLUSTER) + numbers(GREETING, 0)))

    def ask(self, request: bytes) -> Reader:
        self.socket.sendall(request)
        while not (answer := take_frame(self.received)):
            if not (data := self.socket.recv(65536)):
                raise Failure("the coordinator has closed a stream")
            self.received.extend(data)
        return answer[1]


def family(coordinator: Address) -> int:
    """The first field of the roster identifies the cluster's history."""
    stream = Stream(coordinator)
    with stream.socket:
        return stream.ask(frame(Frame.CATCH, texts(CLUSTER) + numbers(0, 0))).number()


class Holder:
    def __init__(self, member: Member, coordinator: Address, history: int) -> None:
        self.member, self.stream, self.serial = member, Stream(coordinator), itertools.count(1)
        self.requester = texts(member.name) + numbers(member.instance, history)
        hello = numbers(Call.HELLO) + texts(CLUSTER, member.name) + numbers(member.instance)
        self.stream.ask(frame(Frame.CALL, hello))
        self.tokens: list[int] = []

    def call(self, request: bytes) -> Reader:
        number = next(self.serial)
        call = numbers(Call.CALL, number, 1 << 62, 5000) + texts("muster.locks") + numbers(0, 0, 1) + blob(request)
        outcome = self.stream.ask(frame(Frame.CALL, numbers(Call.FORGET, number - 1)) + frame(Frame.CALL, call))
        for _ in range(5):
            outcome.number()
        return Reader(outcome.blob())

    def acquire(self, count: int) -> bool:
        terms, is_drained = numbers(0, 0, 0, 0, 0), numbers(0)
        wants = (texts(f"tenant-{self.member.name}-{at}") + numbers(at, 0, 0, 0, 0, 0, 0) + terms for at in range(count))
        response = self.call(numbers(WANT) + self.requester + is_drained + sequence(wants))
        if response.number() != STAND:
            return False
        _lease, stands = response.number(), response.number()
        self.tokens = [response.number() for _ in range(stands) if response.number() == 0]
        return len(self.tokens) == count

    def renew(self) -> None:
        response = self.call(numbers(RENEW) + self.requester + sequence(map(numbers, self.tokens)))
        if (response.number(), response.number() > 0, response.number()) != (RENEWED, True, 0):
            raise Failure(f"{self.member.name} has lost a lock")
