"""A web server that responds with its own address. Usage: backend.py IP PORT

It has no graceful shutdown, so SIGTERM fails the requests in progress.
"""
import http.server
import socketserver
import sys

HOST, PORT = sys.argv[1], int(sys.argv[2])


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f"{HOST}:{PORT}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def log_message(self, format: str, *args: object) -> None:
        pass


# `HTTPServer` would look up its own name in DNS.
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


Server((HOST, PORT), Handler).serve_forever()
