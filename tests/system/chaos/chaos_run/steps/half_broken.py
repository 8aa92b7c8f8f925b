"""Hosts that are neither working nor dead. `checks.half_broken` judges what becomes of them."""

import signal
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

from testbed.faults import dropping, flapping, partition
from testbed.report import log
from testbed.schedule import pause
from testbed.wait import eventually

from .. import accounts
from ..checks.disturbances import BACK_WITHIN, Outcome
from ..checks.half_broken import IDLE_WITHIN, SILENCE_NOTICED, UNLISTED_WITHIN
from ..machine import Machine
from ..scene import RECOVERY, Scene, Victims
from .network import hosts
from .step import Step, minority

PERCENTAGES = [5, 20, 35, 50, 50, 65, 80, 80, 100]
DIRECTIONS = {"outgoing": ["iifname"], "incoming": ["oifname"], "both": ["iifname", "oifname"]}

# The windows for which a fault goes on after its last deadline.
OBSERVED = 0.6

# A fault of more windows than this can cause so many removals and relapses that the return takes minutes.
LONGEST = 4


@dataclass(frozen=True)
class Fault:
    description: str
    outcome: Outcome
    in_effect: AbstractContextManager[None]


def lossy_link(scene: Scene, victim: Machine) -> Fault:
    percent, direction = scene.dice.choice(PERCENTAGES), scene.dice.choice(list(DIRECTIONS))
    some = f"numgen random mod 100 <= {percent - 1}"
    rules = [f"{side} {victim.host.port} {some}" for side in DIRECTIONS[direction]]
    failed_round_trips = 1 - (1 - percent / 100) ** len(rules)
    return Fault(f"{percent}% loss, {direction}", outcome_of(failed_round_trips), dropping(*rules))


def outcome_of(failed_round_trips: float) -> Outcome:
    if failed_round_trips >= 0.75:
        return "idle"
    if failed_round_trips >= 0.5:
        return "unlisted"
    return "settles" if failed_round_trips > 0.1 else "stays"


def flapping_link(scene: Scene, victim: Machine) -> Fault:
    """The short outages are tolerated one by one. Each of the long ones exceeds the tolerance."""
    window, is_fast = scene.cluster.timing().loss_window, scene.dice.random() < 0.6
    down, up = (0.15 * window, 0.15 * window) if is_fast else (0.4 * window, 0.6 * window)
    return Fault(f"down for {down:g} s, up for {up:g} s", "unlisted" if is_fast else "idle", flapping(victim.host, down, up))


def bad_path(scene: Scene, victim: Machine) -> Fault:
    """One of the two links of a bond is broken."""
    flow = f"jhash ip daddr . th sport . th dport mod 2 seed {scene.dice.randrange(1, 1000)}"
    return Fault("half of its flows are lost", "unlisted", dropping(f"iifname {victim.host.port} {flow} == 0"))


def cut_from_peers(scene: Scene, victim: Machine) -> Fault:
    """A cut from a single peer could be the fault of either host, so neither may suffer."""
    peers = scene.others([victim])
    half = (len(peers) + 1) // 2
    lost = scene.dice.sample(peers, scene.dice.choice([1, half, half, half]))
    outcome: Outcome = "stays" if len(lost) == 1 else "unlisted"
    return Fault(f"cut from {' '.join(peer.name for peer in lost)}", outcome, partition([victim.host], hosts(lost)))


def half_broken(draw: Callable[[Scene, Machine], Fault]) -> Step:
    def run(scene: Scene, victims: Victims) -> None:
        settle(scene)
        fault, window = draw(scene, victims[0]), scene.cluster.timing().loss_window
        log(f"  {fault.description}: {fault.outcome}")
        began = time.monotonic()
        with scene.disturbing("loss", victims, outcome=fault.outcome, endpoints=endpoints(scene)), fault.in_effect:
            pause(window * ((IDLE_WITHIN if fault.outcome == "idle" else UNLISTED_WITHIN) + OBSERVED))
            accounts.record_problems(scene.dice.choice(scene.others(victims)))
            scene.allow_overlap()
        if time.monotonic() > began + LONGEST * window:
            scene.restart(victims[0])
        await_complete_lists(scene, RECOVERY + BACK_WITHIN * window)

    # The choice is a minority already.
    return Step(run, one_of_three_or_more, removes=True, is_background=True, impairs=False)


def power_off_after_agent(scene: Scene, victims: Victims) -> None:
    """The others see the agent exit on a host that is up, and so retain its endpoints."""
    settle(scene)
    (victim,) = victims
    with scene.disturbing("power-off", victims, endpoints=endpoints(scene)):
        victim.stop_agent(scene.dice.choice([signal.SIGTERM, signal.SIGKILL]))
        pause(scene.dice.choice([0.05, 0.3, 1.5]))
        victim.host.disconnect()
        victim.record("went-off")
        victim.kill_programs()
        scene.hold(scene.cluster.timing().outage_tolerance + SILENCE_NOTICED + 2)
        victim.power_on()


def one_of_three_or_more(scene: Scene) -> Victims:
    """Requires a quorum without the victim."""
    return minority(scene)[:1] if len(scene.cluster.machines) >= 3 else []


def settle(scene: Scene) -> None:
    """An earlier step must not explain a missing endpoint."""
    if scene.last_disturbed > scene.last_steady:
        scene.await_steady()


def endpoints(scene: Scene) -> dict[str, int]:
    return {machine.name: machine.endpoint for machine in scene.cluster.machines if machine.endpoint}


def await_complete_lists(scene: Scene, timeout: float) -> None:
    def is_complete(machine: Machine) -> bool:
        listed = machine.agent.api.get("/v1/services/worker")["endpoints"]
        return {endpoint["port"] for endpoint in listed} == set(endpoints(scene).values())

    def is_back() -> bool:
        return not scene.cluster.defect_of_members() and all(map(is_complete, scene.cluster.machines))

    eventually(is_back, "the return of the half-broken host", timeout, 0.5)


STEPS = {
    "lossy-link": half_broken(lossy_link),
    "flapping-link": half_broken(flapping_link),
    "bad-path": half_broken(bad_path),
    "cut-from-peers": half_broken(cut_from_peers),
    "power-off-after-agent": Step(power_off_after_agent, one_of_three_or_more),
}
