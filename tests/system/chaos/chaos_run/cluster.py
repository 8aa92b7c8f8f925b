"""The hosts that belong to the cluster, which change as an operator adds and retires them."""

import contextlib
import itertools
from collections import Counter
from collections.abc import Iterable

from testbed.agent import new_key
from testbed.links import adjustable_link
from testbed.network import Host
from testbed.processes import output_of
from testbed.report import log

from .conditions import Conditions
from .history import host_of
from .machine import Deployment, Machine
from .settings import Fleet
from .timing import Timing, combine


def names(machines: Iterable[Machine]) -> list[str]:
    return [machine.name for machine in machines]


class Cluster:
    def __init__(self, fleet: Fleet, deployment: Deployment, conditions: Conditions) -> None:
        self.fleet, self.deployment, self.conditions = fleet, deployment, conditions
        self.machines: list[Machine] = []
        # The victims of the faults that are in progress.
        self.impaired: list[Machine] = []
        # Whether a step has registered services through Consul's API.
        self.has_registrations = False
        self.numbers = itertools.count(1)
        self.links: dict[Machine, contextlib.ExitStack] = {}

    def add(self, is_essential: bool = False) -> Machine:
        """The new host is still switched off."""
        number, cleanup = next(self.numbers), contextlib.ExitStack()
        link = cleanup.enter_context(adjustable_link(Host(number, self.deployment.history.parent)))
        keys = self.healthy()[0].key_file.read_text() if self.machines else new_key()
        settings = self.fleet.draw_member(number, is_essential, len(self.eligible()))
        machine = Machine(link, self.deployment, settings, keys)
        log(f"  {machine.name}: {machine.settings}")
        cleanup.enter_context(self.conditions.imposed_on(machine))
        self.links[machine] = cleanup
        self.machines.append(machine)
        self.update_seeds()
        return machine

    def discard(self, machine: Machine) -> None:
        self.machines.remove(machine)
        self.update_seeds()
        self.links.pop(machine).close()
        machine.host.remove()
        output_of("umount", "--lazy", machine.disk)

    def update_seeds(self) -> None:
        self.deployment.seeds = [machine.host.address for machine in self.eligible()]

    def healthy(self) -> list[Machine]:
        return [machine for machine in self.machines if machine not in self.impaired]

    def eligible(self) -> list[Machine]:
        return [machine for machine in self.machines if not machine.settings.non_voting]

    def timing(self) -> Timing:
        return combine(max, (machine.settings.timing for machine in self.machines))

    def roles(self) -> tuple[str, list[str]]:
        """The hosts of the coordinator and of the voters, in the latest view that a healthy host has."""
        statuses = [machine.status() for machine in self.healthy() if machine.programs]
        latest = max(statuses, key=lambda status: status.get("view", 0), default={})
        return host_of(latest.get("coordinator") or ""), [host_of(voter) for voter in latest.get("voters", [])]

    def has_quorum_without(self, victims: list[Machine]) -> bool:
        _, voters = self.roles()
        return 2 * sum(one.name in voters and one not in victims for one in self.healthy()) > len(voters)

    def defect(self) -> str | None:
        """Why the hosts are not one working cluster, with the voters that the manual promises."""
        if defect := self.defect_of_members():
            return defect
        voters = [machine for machine in self.machines if machine.status().get("role") == "voter"]
        return defect_of_voters(voters, len(self.machines[0].status().get("voters", [])), self.eligible())

    def defect_of_members(self) -> str | None:
        statuses = {machine.name: machine.status() for machine in self.machines}
        for name, status in statuses.items():
            if status.get("quorum") != "held" or status["lifecycle"] != "member" or status["memory_failed"]:
                return f"{name} is not a working member: {status.get('awaits')}"
            if status["members"]["alive"] != len(statuses):
                return f"{name} counts {status['members']}"
        if len(views := {(one["lineage"], one["view"], one["epoch"]) for one in statuses.values()}) > 1:
            return f"the hosts have the views {views}"
        return None


def defect_of_voters(voters: list[Machine], slots: int, eligible: list[Machine]) -> str | None:
    available, used = (Counter(one.settings.tags.get("zone") for one in group) for group in (eligible, voters))
    is_spread = len(available) >= 3

    def can_fill(count: int) -> bool:
        return sum(min(size, count // 2 if is_spread else count) for size in available.values()) >= count

    if len(voters) < max(filter(can_fill, (3, 5)), default=1) or not set(voters) <= set(eligible):
        return f"the voters are {names(voters)}, and {names(eligible)} may vote"
    if is_spread and 2 * max(used.values()) > slots:
        return f"one zone has a majority of the voters: {dict(used)}"
    return None
