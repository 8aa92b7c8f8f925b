"""A proxy for an agent's socket. It can cut connections, and make the agent look like one of a later release."""

import contextlib
import json
import socket
import threading

#: Added to instances and to the tokens of locks. The sums do not fit a floating-point number.
LARGE = 2**62 + 1

NEW_FIELD = {"added_later": {"list": [1, 2.5, None, "\"}"], "large": 2**64 - 1}}


def newer_member(member):
    return member | NEW_FIELD | {"instance": member["instance"] + LARGE, "state": "hibernating"}


def newer_document(document):
    document = document | NEW_FIELD
    if isinstance(document.get("members"), list):
        document["members"] = [newer_member(member) for member in document["members"]]
    if isinstance(document.get("member"), dict):
        document["member"] = newer_member(document["member"])
    if "endpoints" in document:
        document["endpoints"] = [endpoint | NEW_FIELD for endpoint in document["endpoints"]]
    if document.get("state") == "held":
        document["token"] += LARGE
    return document


def encode(document):
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()


def newer_line(line):
    """Rewrites one line of a stream of JSON lines or of events."""
    if line.startswith(b"{"):
        document = json.loads(line)
        is_lease = document.get("state") in ("waiting", "held", "joined", "acquired", "renewed")
        return encode(newer_document(document)) + b"\n" + b'{"state":"added-later"}\n' * is_lease
    line = line.replace(b"member-updated", b"member-teleported")
    if line.startswith(b"data: "):
        return b"added-later: 1\ndata: " + encode(newer_document(json.loads(line[6:]))) + b"\n"
    return line


class Proxy:
    def __init__(self, agent, is_newer):
        self.socket, self.target, self.is_newer = f"{agent.socket}.proxy", agent.socket, is_newer
        self.is_open, self.connections, self.sent = True, [], {}
        #: Requests with this text in their path get `no-such-route`, as from an earlier release.
        self.unknown_route = None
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
                for ends in (self.record, client, agent), (rewrite if self.is_newer else copy, agent, client):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def record(self, client, agent):
        while data := client.recv(65536):
            agent.sendall(data.replace(self.unknown_route, b"/added-later") if self.unknown_route else data)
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


def rewrite(source, target):
    with source.makefile("rb") as reader:

        def read_line():
            if not (line := reader.readline()):
                raise EOFError
            return line

        while True:
            head = [*iter(read_line, b"\r\n"), b"muster-added-later: 1\r\n"]
            length = next((line for line in head if line.startswith(b"content-length")), None)
            if length is not None:
                body = reader.read(int(length.split()[1]))
                if body.startswith(b"{"):
                    body = encode(newer_document(json.loads(body)))
                head[head.index(length)] = b"content-length: %d\r\n" % len(body)
                target.sendall(b"".join([*head, b"\r\n", body]))
                continue
            target.sendall(b"".join([*head, b"\r\n"]))
            while b"transfer-encoding: chunked\r\n" in head:
                chunk = reader.read(int(read_line(), 16) + 2)[:-2]
                chunk = b"".join(map(newer_line, chunk.splitlines(keepends=True)))
                target.sendall(b"%x\r\n%s\r\n" % (len(chunk), chunk))
                if not chunk:
                    break
