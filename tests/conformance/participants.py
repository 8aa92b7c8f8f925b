"""The agents of a scenario, and the drivers that use them."""

import json
import os
import select
import subprocess
import threading
import time
from pathlib import Path

from testbed.agent import Agent
from testbed.processes import Child
from testbed.wait import TIMEOUT, eventually


class Member(Agent):
    def start(self):
        super().start()
        eventually(lambda: self.api.get(f"/v1/members/{self.name}")["verdict"] == "up")

    def await_waiters(self, lock, count):
        eventually(lambda: self.api.get(f"/v1/locks/{lock}").get("waiting") == count)

    def outlast_a_lease(self):
        """Returns when every lease that was granted before this call has expired, unless it was renewed."""
        with self.api.stream("POST", "/v1/locks/witness") as response:
            renewals = (line["until"] for line in map(json.loads, response) if line["state"] == "held")
            first = next(renewals)
            while time.clock_gettime(time.CLOCK_BOOTTIME) <= first:
                next(renewals)


class Driver(Child):
    """A running driver. README.md describes its protocol."""

    def __init__(self, command, socket_path):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "encoding": "utf-8", "bufsize": 1}
        self.process = subprocess.Popen(command, env=os.environ | {"MUSTER_SOCKET": socket_path}, **pipes)
        os.set_blocking(self.process.stdout.fileno(), False)
        self.parsed, self.partial, self.taken, self.reading = [], b"", set(), threading.Lock()
        self.reader = threading.Thread(target=self.read_to_end)
        self.reader.start()

    def read_available(self):
        """Returns whether more output may follow."""
        with self.reading:
            try:
                while data := os.read(self.process.stdout.fileno(), 65536):
                    *complete, self.partial = (self.partial + data).split(b"\n")
                    self.parsed += [line.decode().split() for line in complete]
            except BlockingIOError:
                return True
            return False

    def read_to_end(self):
        while self.read_available():
            select.select([self.process.stdout], [], [])

    @property
    def lines(self):
        """The words of every line that the driver has written, even if the reader thread is behind."""
        if self.reader.is_alive():
            self.read_available()
        return self.parsed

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

        return eventually(take, lambda: f"{starts} in {self.lines}")[0]

    def ask(self, line, *answers):
        self.send(line)
        return self.expect(*answers)

    def await_idle(self):
        """Returns when all threads sleep, so the library has had its turn even on a busy machine."""

        def is_idle():
            threads = Path(f"/proc/{self.process.pid}/task").iterdir()
            return all("State:\tS" in (thread / "status").read_text() for thread in threads)

        eventually(lambda: is_idle() and is_idle(), interval=0.002, retry_on=OSError)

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
