"""The agents of a scenario, and the drivers that use them."""

import json
import os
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
