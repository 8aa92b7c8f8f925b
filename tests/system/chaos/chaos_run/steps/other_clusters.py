"""Contacts with a second cluster. They are not recorded as disturbances, so they explain no harm.

A merge is never legitimate here: each cluster keeps several members, and removes at most one of the other's names.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence

from testbed.processes import output_of
from testbed.report import Failure, log
from testbed.schedule import pause
from testbed.wait import eventually

from ..checks.events import instances_gone
from ..checks.isolation import is_reported
from ..history import Entry
from ..machine import Machine, keys_of
from ..scene import RECOVERY, Scene, Victims
from ..second_cluster import SIZE, Twin, second_cluster
from .scaling import able_to_fail, add_host, is_essential, remove
from .step import Step, everyone

Side = Sequence[Machine | Twin]


def identity(side: Side) -> Entry:
    return {"id": side[0].agent.api.get("/v1/status")["lineage"], "addresses": [one.agent.addr for one in side]}


def join_by_mistake(scene: Scene, twins: Side) -> None:
    sides: list[Side] = [scene.cluster.healthy(), twins]
    sources, targets = scene.dice.sample(sides, 2)
    source, target = scene.dice.choice(sources), scene.dice.choice(targets)
    log(f"  {source.host.name} joins {target.host.name}")
    # It names the member that it has met last, which may have contacted it meanwhile.
    other, errors = identity(targets), []
    try:
        output_of(*source.agent.command("join", target.host.address))
    except Failure as failure:
        errors.append(str(failure))
    scene.record("conflict", source=f"`muster join` on {source.host.name}", other=other, reports=errors)


def await_report(scene: Scene, side: Side, other: Entry) -> None:
    """Only the members that have met the other cluster report it. The checker judges a missing report."""

    def reports() -> list[str]:
        statuses = [one.agent.api.get("/v1/status") for one in side]
        return [f"{status.get('conflict')} at {status.get('conflict_addr')}" for status in statuses]

    with contextlib.suppress(Failure):
        eventually(lambda: is_reported(other, reports()), timeout=RECOVERY / 2, interval=0.2)
    scene.record("conflict", source=f"the cluster of {side[0].host.name}", other=other, reports=reports())


@contextlib.contextmanager
def watching_keys(scene: Scene, side: Side) -> Iterator[None]:
    """This side does not change its key during the block."""
    before = {one.host: keys_of(one.host) for one in side}
    try:
        yield
    finally:
        for host, keys in before.items():
            scene.record("keys", host=host.name, before=keys, after=keys_of(host))


def await_one_key(side: Side) -> None:
    """An agent that has just restarted rotates its key alone. The others adopt that key after the command has ended."""
    eventually(lambda: len({keys_of(one.host)[0] for one in side}) <= 1, "the same key on all hosts", RECOVERY)


def coexist(scene: Scene, twins: Side, joins: bool) -> None:
    machines, rotates = scene.cluster.healthy(), scene.dice.random() < 0.6
    with watching_keys(scene, [*machines, *twins]):
        if joins:
            join_by_mistake(scene, twins)
        await_report(scene, machines, identity(twins))
        await_report(scene, twins, identity(machines))
    with watching_keys(scene, twins):
        scene.hold()
    if rotates:
        log("  the second cluster rotates its key")
        await_one_key(scene.cluster.healthy())
        with watching_keys(scene, scene.cluster.healthy()):
            output_of(*scene.dice.choice(twins).agent.command("keys", "rotate"))
            # An overlapping step could rotate this cluster's own key.
            pause(2)


def mistaken_join(scene: Scene, _: Victims) -> None:
    with second_cluster(scene, everyone(scene)) as twins:
        coexist(scene, twins, joins=True)


def is_convicted_soon(scene: Scene, since: float) -> bool:
    """Whether a verdict has been issued since then, or follows within a second."""
    with contextlib.suppress(Failure):
        eventually(lambda: any(map(instances_gone, scene.history.since(since, "event"))), timeout=1, interval=0.05)
        return True
    return False


def reuse_dead_address(scene: Scene, victims: Victims) -> None:
    """Probes make the two meet. After the verdict, the address is contacted only at random, so a join does that."""
    (victim,), originals, began = victims, everyone(scene), time.monotonic()
    with scene.disturbing("power-off", victims, is_reused=True):
        victim.power_off()
        with second_cluster(scene, originals, address_of=victim) as twins:
            coexist(scene, twins, joins=is_convicted_soon(scene, began))
        victim.power_on()


def reuse_retired_address(scene: Scene, victims: Victims) -> None:
    """A cluster need not contact a retired host, so a join makes sure that the two meet."""
    (victim,), originals = victims, everyone(scene)
    add_host(scene, is_essential(victim))
    scene.await_steady()
    remove(scene, victims)
    scene.await_steady()
    with second_cluster(scene, originals, address_of=victim) as twins:
        coexist(scene, twins, joins=True)


def has_enough_hosts(scene: Scene) -> bool:
    """With fewer, a restart or a failure leaves a single member, which may merge."""
    return len(scene.cluster.machines) >= SIZE


def able_to_meet(scene: Scene) -> Victims:
    return everyone(scene) if has_enough_hosts(scene) else []


def able_to_lose_its_address(scene: Scene) -> Victims:
    return able_to_fail(scene) if has_enough_hosts(scene) else []


STEPS = {
    "mistaken-join": Step(
        mistaken_join, able_to_meet, is_background=True, impairs=False, excludes=("leave", "remove", "replace-hosts")
    ),
    "reuse-dead-address": Step(reuse_dead_address, able_to_lose_its_address, is_interruptible=False),
    "reuse-retired-address": Step(reuse_retired_address, able_to_lose_its_address),
}
