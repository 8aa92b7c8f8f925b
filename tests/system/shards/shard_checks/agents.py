"""A Muster agent on each host, with three voters and encryption."""

from testbed.agent import Agent, new_key
from testbed.network import Host
from testbed.wait import eventually

PATIENCE = 90


class Agents(dict[Host, Agent]):
    def __init__(self, hosts: list[Host], *flags: str) -> None:
        key = new_key()
        for host in hosts:
            self[host] = Agent.on(host, key, hosts[:3], "--cluster=shards", *flags)
            self[host].spawn()
        self.await_members()

    def restart(self, host: Host) -> None:
        """Stops the agent gracefully if it is running, and waits until its successor has joined."""
        self[host].stop()
        self[host].spawn()
        self.await_members()

    def await_members(self) -> None:
        eventually(lambda: all(one.sees(len(self), voters=3) for one in self.values()), "all members", PATIENCE, 0.05)
