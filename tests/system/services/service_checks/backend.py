"""An HTTP server: `backend.py NAME PORT`. It responds with its name, and to `/status/N` with that status.

`PUT /status/N` also sets the status of `/healthz`.
"""

import contextlib
import socketserver
import sys


class Handler(socketserver.StreamRequestHandler):
    health = "200"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            request = self.rfile.readline().decode().split()
            if len(request) != 3:
                return
            while self.rfile.readline().strip():
                pass
            status = request[1].removeprefix("/status/") if request[1].startswith("/status/") else "200"
            if request[0] == "PUT":
                Handler.health = status
            elif request[1] == "/healthz":
                status = Handler.health
            name = sys.argv[1]
            head = f"HTTP/1.1 {status} Status\r\nConnection: close\r\nContent-Length: {len(name)}"
            self.wfile.write(f"{head}\r\n\r\n{name}".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 1024


if __name__ == "__main__":
    Server(("", int(sys.argv[2])), Handler).serve_forever()
