"""Sends data over four TCP connections until it is terminated.

Usage: upload.py ADDRESS PORT
"""

import socket
import struct
import sys
import threading


def upload(address: str, port: int) -> None:
    with socket.socket() as connection:
        # Reno fills a queue, whereas BBR keeps it short.
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
        # The kernel must discard the unsent data when this process exits.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.connect((address, port))
        while True:
            connection.sendall(bytes(65536))


if __name__ == "__main__":
    for _ in range(4):
        threading.Thread(target=upload, args=[sys.argv[1], int(sys.argv[2])]).start()
