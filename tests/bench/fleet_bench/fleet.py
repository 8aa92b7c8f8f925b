"""Real agents in a crowd, and the measurement of their costs."""

import contextlib
import random
import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from testbed.agent import Agent
from testbed.schedule import pause
from testbed.usage import cpu_seconds
from testbed.wait import eventually

from .crowd import CLUSTER, Address, Crowd, Member

ENDPOINTS = 10

# The changes of one measurement, and the seconds between them.
CHANGES, INTERVAL = 40, 0.15


def loopback_bytes() -> int:
    return int(re.findall(r"lo:\s*(\d+)", Path("/proc/net/dev").read_text())[0])


class Fleet:
    """A real coordinator, a real member that answers DNS, and the crowd."""

    def __init__(self, binary: str, folder: Path, idle: float) -> None:
        self.binary, self.folder, self.idle_time = binary, folder, idle
        self.crowd, self.size, self.dice = Crowd(), 0, random.Random(1)
        self.agents: list[Agent] = []

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            with self.crowd.running():
                self.coordinator = self.start("coordinator", f"--data-dir={self.folder}/coordinator")
                self.coordinator.coordinator()
                self.member = self.start("member", "--non-voting", "--join=127.0.0.1", "--dns=127.0.0.1:8600")
                self.await_members()
                yield
        finally:
            for agent in self.agents:
                agent.process.kill()
                agent.process.wait()

    def address(self, agent: Agent) -> Address:
        return f"127.0.0.{self.agents.index(agent) + 1}", 7946

    def start(self, name: str, *flags: str) -> Agent:
        bind = f"--bind=127.0.0.{len(self.agents) + 1}"
        # The crowd speaks this version, and has no key.
        flags = ("--protocol=9", "--plaintext=send", *flags)
        agent = Agent(name, self.folder, bind, f"--cluster={CLUSTER}", "--log-level=error", *flags, binary=self.binary)
        self.agents.append(agent)
        agent.start()
        self.crowd.instances[self.address(agent)] = agent.instance()
        return agent

    def await_members(self) -> None:
        def is_agreed() -> bool:
            all = [agent.api.get("/v1/status") for agent in self.agents]
            members = len(self.crowd.members) + len(self.agents)
            return all_equal([one["view"] for one in all]) and {one["members"]["alive"] for one in all} == {members}

        last = [one.name for one in self.crowd.members.values()][-1:] or ["member"]
        eventually(lambda: self.member.api.get(f"/v1/members/{last[0]}")["verdict"] == "up", "the admission", 120, 0.2)
        eventually(is_agreed, "the same view on all agents", 120, 0.2)

    def grow(self, members: int) -> None:
        self.size = members
        while len(self.crowd.members) < members:
            self.join()
        self.await_members()
        for agent in self.agents:
            self.await_endpoints(agent)

    def await_endpoints(self, agent: Agent) -> None:
        eventually(lambda: len(agent.api.get("/v1/services/exporter")["endpoints"]) == len(self.crowd.members), "all endpoints", 120, 0.5)

    def join(self) -> Member:
        """One of its services runs on every host, and each of the others on about a hundred."""
        others = self.dice.sample(range(max(self.size // 10, ENDPOINTS)), ENDPOINTS - 1)
        return self.crowd.join(["exporter", *(f"service-{number}" for number in others)])

    def idle(self, agent: Agent) -> tuple[float, float]:
        """The agent's CPU time in milliseconds, and the bytes of both agents, per second."""
        pause(self.idle_time * 2)
        cpu, traffic = cpu_seconds(agent), loopback_bytes()
        pause(self.idle_time)
        return (cpu_seconds(agent) - cpu) * 1000 / self.idle_time, (loopback_bytes() - traffic) / self.idle_time

    def cost(self, agent: Agent, change: Callable[[], object], idle: tuple[float, float]) -> tuple[float, float]:
        """The same for one change, beyond the idle cost."""
        began, cpu, traffic = time.monotonic(), cpu_seconds(agent), loopback_bytes()
        for _ in range(CHANGES):
            change()
            pause(INTERVAL)
        seconds, cpu, traffic = time.monotonic() - began, (cpu_seconds(agent) - cpu) * 1000, loopback_bytes() - traffic
        return (cpu - idle[0] * seconds) / CHANGES, (traffic - idle[1] * seconds) / CHANGES

    def longest_step(self, agent: Agent, work: Callable[[], object]) -> float:
        """The most CPU time, in milliseconds, that the event loop has used between two answers to a constant ping."""
        schedstat, longest = Path(f"/proc/{agent.process.pid}/schedstat"), 0
        with ThreadPoolExecutor(1) as thread:
            done, used = thread.submit(work), int(schedstat.read_text().split()[0])
            while not done.done():
                agent.api.request("GET", "/v1/coordinator")
                before, used = used, int(schedstat.read_text().split()[0])
                longest = max(longest, used - before)
            done.result()
        return longest / 1e6

    def newcomer_bytes(self) -> int:
        traffic = loopback_bytes()
        agent = self.start("newcomer", "--non-voting", "--join=127.0.0.1")
        self.await_members()
        pause(2)
        traffic = loopback_bytes() - traffic
        agent.stop()
        del self.crowd.instances[self.address(agent)]
        self.agents.remove(agent)
        return traffic


def all_equal(values: list[object]) -> bool:
    return len(set(values)) == 1
