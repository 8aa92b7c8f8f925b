"""Real agents, and the drivers that use them."""

import http.client
import json
import os
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

#: How long anything may take before a scenario fails, in seconds.
TIMEOUT = 40

#: A loopback address that only this process uses, so that an agent finds its port free after a restart.
HOST = ".".join(map(str, (0x7F800000 + os.getpid()).to_bytes(4, "big")))


def eventually(check, describe=lambda: ""):
    """Polls `check` until it returns a true value, and returns that value."""
    end = time.monotonic() + TIMEOUT
    while True:
        try:
            if found := check():
                return found
        except (ConnectionError, FileNotFoundError):
            pass
        assert time.monotonic() < end, f"timed out {describe()}"
        time.sleep(0.02)


class Pausable:
    process: subprocess.Popen

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self, number=signal.SIGKILL):
        self.process.send_signal(number)
        self.process.wait(TIMEOUT)


class Agent(Pausable):
    """The first agent is the only voter, so that stopping another never affects the quorum."""

    def __init__(self, folder: Path, number: int, flags):
        self.name, self.socket = f"n{number}", str(folder / f"n{number}.sock")
        self.command = [os.environ["MUSTER_BIN"], "agent", "--cluster=test", "--preset=local", "--exit-with-parent"]
        self.command += [f"--name={self.name}", f"--socket={self.socket}", f"--bind={HOST}:{7000 + number}", *flags]
        self.command += [f"--join={HOST}:7001", "--non-voting"] if number > 1 else []
        self.start()

    def start(self):
        self.process = subprocess.Popen(self.command)
        eventually(lambda: self.request("GET", f"/v1/members/{self.name}").get("verdict") == "up")

    def restart(self, number=signal.SIGKILL):
        self.kill(number)
        self.start()

    def open(self, method, path, body=None):
        connection = http.client.HTTPConnection("muster")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(TIMEOUT)
            connection.sock.connect(self.socket)
            connection.request(method, path, body)
            return connection.getresponse()

    def request(self, method, path, body=None):
        with self.open(method, path, body) as response:
            return json.loads(response.read() or "{}")

    def instance(self):
        return self.request("GET", f"/v1/members/{self.name}")["instance"]

    def metric(self, name):
        with self.open("GET", "/metrics") as response:
            lines = response.read().decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{name} "))

    def await_waiters(self, lock, count):
        eventually(lambda: self.request("GET", f"/v1/locks/{lock}").get("waiting") == count)

    def outlast_a_lease(self):
        """Returns when every lease that was granted before this call has expired, unless it was renewed."""
        with self.open("POST", "/v1/locks/witness") as response:
            renewals = (line["until"] for line in map(json.loads, response) if line["state"] == "held")
            first = next(renewals)
            while time.clock_gettime(time.CLOCK_BOOTTIME) <= first:
                next(renewals)


class Driver(Pausable):
    """A running driver. README.md describes its protocol."""

    def __init__(self, command, socket_path):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "encoding": "utf-8", "bufsize": 1}
        self.process = subprocess.Popen(command, env=os.environ | {"MUSTER_SOCKET": socket_path}, **pipes)
        self.lines, self.taken = [], set()
        self.reader = threading.Thread(target=lambda: self.lines.extend(map(str.split, self.process.stdout)))
        self.reader.start()

    def send(self, line):
        self.process.stdin.write(f"{line}\n")

    def printed(self, start):
        """The remaining words of all lines so far that start with these words."""
        words = start.split()
        return [line[len(words) :] for line in list(self.lines) if line[: len(words)] == words]

    def expect(self, *starts):
        """Waits for a line with one of these starts that was not expected before, and returns its remaining words."""

        def take():
            is_running = self.reader.is_alive()
            for index, line in enumerate(list(self.lines)):
                for words in map(str.split, starts):
                    if index not in self.taken and line[: len(words)] == words:
                        self.taken.add(index)
                        return [line[len(words) :]]
            assert is_running, f"the driver exited without {starts}: {self.lines}"

        return eventually(take, lambda: f"waiting for {starts}: {self.lines}")[0]

    def ask(self, line, *answers):
        self.send(line)
        return self.expect(*answers)

    def output(self, status=0):
        """Waits for the exit, and returns all lines."""
        exited = self.process.wait(TIMEOUT)
        self.reader.join()
        assert exited == status, self.lines
        return [" ".join(line) for line in self.lines]

    def close(self):
        self.kill()
        self.reader.join()
        self.process.stdin.close()
        self.process.stdout.close()
