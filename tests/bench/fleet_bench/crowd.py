"""Thousands of simulated members around a few real agents.

Each has an address of its own, answers probes, accepts links and serves its manifest. None keeps a member table: an ack
repeats the digest and the view of the agent that has asked. So the agents do the work of a settled cluster of that size.
"""

import contextlib
import itertools
import selectors
import socket
import struct
import threading
import time
from collections.abc import Iterator, Sequence

import xxhash
from testbed.report import Failure

from .wire import VERSION, Call, Datagram, Frame, Message, Reader, address, blob, frame, mapping, numbers, sequence, take_frame, texts

CLUSTER = "fleet"
PORT = 7000
IP_PKTINFO = 8

# Only that many apps fit into a record.
RECORDED_APPS = 8

# The messages of the coordinator that carry or announce a view.
CUT, VIEW = 5, 10

Address = tuple[str, int]


class Member:
    def __init__(self, number: int, services: Sequence[str]) -> None:
        self.name, self.services = f"host-{number}.prod", services
        self.ip = f"127.1.{number // 250}.{number % 250 + 1}"
        self.instance, self.incarnation = time.time_ns() // 1000, 0
        self.tags = {"zone": f"zone-{number % 3}", "muster.protocol": "8,2000,6100,,1000,0,1"}
        #: Whether its first endpoint fails.
        self.is_failing = False
        self.manifest = numbers(10_000) + sequence(itertools.starmap(self.slot, enumerate(services)))

    @staticmethod
    def slot(at: int, service: str) -> bytes:
        definition = texts(service) + numbers(8000 + sum(service.encode()) % 1000, 0) + sequence([texts("primary")]) + mapping({"version": "1.4.2"})
        unrecorded = numbers(0) if at < RECORDED_APPS else numbers(1, at + 1, 0)
        return numbers(1) + texts(service) + numbers(1) + definition + unrecorded

    def record(self) -> bytes:
        states = ("r" if self.is_failing else "p") + "p" * (len(self.services) - 1)
        summary = {"muster.services": f"{xxhash.xxh3_64_intdigest(self.manifest):016x}{states}"} if self.services else {}
        apps = sorted(zip(self.services[:RECORDED_APPS], itertools.count(1), states))
        encoded = (texts(name) + numbers(attachment, 0, 0 if state == "p" else 2, 0) for name, attachment, state in apps)
        identity = texts(self.name) + address(self.ip, PORT) + numbers(self.instance, self.incarnation)
        return numbers(0) + identity + mapping(self.tags | summary) + numbers(0, 0) + sequence(encoded)

    def leave_message(self) -> bytes:
        return numbers(1) + texts(self.name) + numbers(self.instance, self.incarnation, 3) + texts(self.name) + numbers(0)


class Crowd:
    def __init__(self) -> None:
        self.members: dict[str, Member] = {}
        self.manifests: dict[str, bytes] = {}
        self.serial = itertools.count()
        #: The instance of each real agent. The first is the coordinator.
        self.instances: dict[Address, int] = {}
        #: The last datagram of each.
        self.agents: dict[Address, Datagram] = {}
        self.last_view: Datagram | None = None
        self.acked = threading.Event()
        self.sequence = 0
        self.datagrams = socket.socket(type=socket.SOCK_DGRAM)
        self.datagrams.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
        self.datagrams.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        self.datagrams.bind(("", PORT))
        self.listener = socket.create_server(("", PORT))
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.datagrams, selectors.EVENT_READ, self.on_datagram)
        self.selector.register(self.listener, selectors.EVENT_READ, self.on_connection)
        self.is_running = True

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        def run() -> None:
            while self.is_running:
                for key, _ in self.selector.select(0.1):
                    key.data()

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            self.is_running = False
            thread.join()
            for key in list(self.selector.get_map().values()):
                socket.socket(fileno=key.fileobj.detach()).close()  # type: ignore[union-attr]

    def join(self, services: Sequence[str] = ()) -> Member:
        member = Member(next(self.serial), services)
        self.members[member.ip], self.manifests[member.name] = member, member.manifest
        self.announce(member, member.record())
        return member

    def leave(self, member: Member) -> None:
        self.announce(member, member.leave_message())
        del self.members[member.ip], self.manifests[member.name]

    def change_health(self, member: Member) -> None:
        member.is_failing, member.incarnation = not member.is_failing, member.incarnation + 1
        self.announce(member, member.record())

    def announce(self, member: Member, update: bytes) -> None:
        for agent in self.instances:
            self.ping(member, agent, update)

    def ping(self, member: Member, agent: Address, update: bytes = b"") -> None:
        """Returns when the agent has handled it."""
        self.sequence += 1
        self.acked.clear()
        for _ in range(60):
            self.send(member, agent, numbers(Message.PING, self.sequence, self.instances[agent]) + update)
            if self.acked.wait(1):
                return
        raise Failure(f"the agent at {agent} does not answer")

    def send(self, member: Member, agent: Address, message: bytes) -> None:
        last = self.agents.get(agent)
        state = last.digest + last.lineage + numbers(last.view, 0) if last else bytes(13) + b"\xff"
        cluster = struct.pack("<BQ", VERSION, xxhash.xxh3_64_intdigest(CLUSTER))
        header = cluster + texts(member.name) + numbers(member.instance, member.incarnation) + state
        source = struct.pack("I4s4s", 0, socket.inet_aton(member.ip), bytes(4))
        self.datagrams.sendmsg([header + message], [(socket.IPPROTO_IP, IP_PKTINFO, source)], 0, agent)

    def on_datagram(self) -> None:
        data, ((_, _, target),), _, agent = self.datagrams.recvmsg(2048, 64)
        datagram, member = Datagram(data), self.members.get(socket.inet_ntoa(target[8:]))
        self.agents[agent] = datagram
        if datagram.kind in (Message.PING, Message.BEAT) and member:
            self.send(member, agent, numbers(Message.ACK, datagram.number()))
            if self.last_view and self.last_view.view > datagram.view:
                self.datagrams.sendto(self.last_view.data, agent)
        elif datagram.kind == Message.ACK and datagram.number() == self.sequence:
            self.acked.set()
        elif datagram.kind == Message.COORDINATOR and datagram.number() in (CUT, VIEW) and agent == next(iter(self.instances), None):
            self.last_view = datagram
            for other in list(self.instances)[1:]:
                self.datagrams.sendto(data, other)

    def on_connection(self) -> None:
        stream, received = self.listener.accept()[0], bytearray()
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        member = self.members.get(stream.getsockname()[0])

        def on_data() -> None:
            with contextlib.suppress(ConnectionError, EOFError):
                if not member or not (data := stream.recv(65536)):
                    raise EOFError
                received.extend(data)
                while request := take_frame(received):
                    stream.sendall(self.answer(member, *request))
                return
            self.selector.unregister(stream)
            stream.close()

        self.selector.register(stream, selectors.EVENT_READ, on_data)

    def answer(self, member: Member, kind: int, body: Reader) -> bytes:
        if kind == Frame.PING:
            # Accepts a greeting, as a member that knows no view.
            versions = blob(numbers(1) + blob(numbers(8, 8)))
            return frame(Frame.WELCOME, numbers(member.instance) + bytes(5) + b"\xff" + numbers(0, 0, 1) + versions)
        if kind == Frame.LINK:
            return frame(Frame.LINKED)
        if kind != Frame.CALL:
            raise EOFError
        call = body.number()
        if call == Call.HELLO:
            return frame(Frame.CALL, numbers(Call.WELCOME, member.instance, 0, 0))
        if call != Call.CALL:
            return b""
        number, _echo, _left, topic, _flags = body.number(), body.number(), body.number(), body.text(), body.take(3)
        answer = self.serve_catalog(Reader(body.blob())) if topic == "muster.services" else b""
        return frame(Frame.CALL, numbers(Call.OUTCOME, number, 0, 0, 0) + blob(answer))

    def serve_catalog(self, request: Reader) -> bytes:
        if request.number() != 0:
            # The catalog has settled, and has no retained endpoints.
            return numbers(2, 1, 0, 0, 0, 0)
        wanted = [(request.text(), request.number())[0] for _ in range(request.number())]
        return numbers(1) + sequence(blob(self.manifests.get(name, b"")) for name in wanted[:100])
