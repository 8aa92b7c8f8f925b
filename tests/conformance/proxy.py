"""A proxy for an agent's socket. It can cut connections, and make the agent look like one of another release."""

import contextlib
import json
import socket
import threading
from functools import partial

from releases import encode


class Proxy:
    def __init__(self, agent, release):
        self.socket, self.target, self.release = f"{agent.socket}.proxy", agent.socket, release
        self.is_open, self.connections, self.sent = True, [], {}
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(self.socket)
        self.listener.listen()
        self.accepting = threading.Thread(target=self.accept, daemon=True)
        self.accepting.start()

    def cut(self):
        """Ends all connections, and ends new ones until `is_open` is set again."""
        self.is_open = False
        for connection in list(self.connections):
            shut_down(connection)

    def carries(self, text):
        """Whether a client has sent this on a connection that is still open."""
        return any(text.encode() in sent for sent in list(self.sent.values()))

    def close(self):
        shut_down(self.listener)
        # It may be about to add a connection.
        self.accepting.join()
        self.cut()
        for each in [self.listener, *self.connections]:
            each.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                agent = socket.socket(socket.AF_UNIX)
                if not self.is_open or agent.connect_ex(self.target) != 0:
                    client.close()
                    agent.close()
                    continue
                self.connections += [client, agent]
                respond = partial(rewrite, self.release) if self.release else copy
                for ends in (self.record, client, agent), (respond, agent, client):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def record(self, client, agent):
        while data := client.recv(65536):
            agent.sendall(data)
            self.sent[client] = self.sent.get(client, b"") + data

    def forward(self, method, source, target):
        with contextlib.suppress(OSError, EOFError):
            method(source, target)
        shut_down(source)
        shut_down(target)
        self.sent.pop(source, None)


def shut_down(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def copy(source, target):
    while data := source.recv(65536):
        target.sendall(data)


def rewrite(release, source, target):
    with source.makefile("rb") as reader:

        def read_line():
            if not (line := reader.readline()):
                raise EOFError
            return line

        while True:
            head = release.head([*iter(read_line, b"\r\n")])
            length = next((line for line in head if line.startswith(b"content-length")), None)
            if length is not None:
                body = reader.read(int(length.split()[1]))
                if body.startswith(b"{"):
                    body = encode(release.document(json.loads(body)))
                head[head.index(length)] = b"content-length: %d\r\n" % len(body)
                target.sendall(b"".join([*head, b"\r\n", body]))
                continue
            target.sendall(b"".join([*head, b"\r\n"]))
            while b"transfer-encoding: chunked\r\n" in head:
                chunk = reader.read(int(read_line(), 16) + 2)[:-2]
                chunk = b"".join(map(release.line, chunk.splitlines(keepends=True)))
                target.sendall(b"%x\r\n%s\r\n" % (len(chunk), chunk))
                if not chunk:
                    break
