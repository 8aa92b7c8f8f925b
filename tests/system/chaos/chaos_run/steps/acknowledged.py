"""Agents restart immediately after a pause, a resumption, a move and a revocation were acknowledged."""

import contextlib
import itertools
import signal
from collections.abc import Iterator
from datetime import datetime
from typing import Any
from urllib.parse import quote

from testbed.processes import Process
from testbed.report import Failure
from testbed.wait import eventually

from ..machine import Machine
from ..scene import RECOVERY, Scene, Victims
from .moves import MOVE_TIMEOUT
from .step import Action, Step, everyone
from .together import restart_together

SERIALS = itertools.count(1)


def look_up(machine: Machine, lock: str) -> dict[str, Any]:
    found: dict[str, Any] = eventually(lambda: machine.agent.api.get(f"/v1/locks/{lock}"), lock, RECOVERY, 0.2)
    return found


def end_of_pause(machine: Machine, lock: str) -> float | None:
    text = look_up(machine, lock).get("paused_until")
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() if text else None


def order(machine: Machine, method: str, path: str) -> None:
    if (answer := machine.agent.api.request(method, f"/v1/locks/{path}")).status >= 300:
        raise Failure(f"{method} {path} on {machine.name}: {answer.text}")


@contextlib.contextmanager
def job(machine: Machine, lock: str, *flags: str, lingers: bool = False) -> Iterator[Process]:
    """Yields once it holds the lock, or waits for its holder. If it lingers, only the end of its lease stops it."""
    started, waiting = machine.host.folder / f"started-{next(SERIALS)}", look_up(machine, lock)["waiting"]
    script = ('trap "" TERM; ' if lingers else "") + 'touch "$0"; exec sleep infinity'
    wrapper = machine.host.start(lock, *machine.agent.command("lock", lock, *flags, "--", "sh", "-c", script, str(started)))

    def is_in_place() -> bool:
        state = look_up(machine, lock)
        return started.exists() or bool(state["token"] and state["waiting"] > waiting)

    try:
        eventually(is_in_place, f"the request for {lock} on {machine.name}", RECOVERY, 0.1)
        yield wrapper
    finally:
        wrapper.terminate()
    eventually(lambda: wrapper.poll() is not None, f"the exit of the job under {lock}", RECOVERY)


def restart_after_orders(number: int) -> Action:
    def run(scene: Scene, victims: Victims) -> None:
        scene.await_steady()
        serial, operator = next(SERIALS), scene.dice.choice(scene.cluster.machines)
        paused, resumed, moved, revoked = (f"{name}-{serial}" for name in ("paused", "resumed", "moved", "revoked"))
        holder, target = scene.dice.sample(scene.cluster.machines, 2)
        with contextlib.ExitStack() as jobs:
            holders = {lock: jobs.enter_context(job(holder, lock, lingers=True)) for lock in (moved, revoked)}
            # Without the move, this waiter would be next.
            jobs.enter_context(job(holder, moved, "--priority=1"))
            jobs.enter_context(job(target, moved))
            token = look_up(operator, moved)["token"]
            # These locks keep no holder or waiter that could remember a pause.
            for lock in paused, resumed:
                with job(holder, lock):
                    order(operator, "PUT", f"{lock}/pause")
            order(operator, "DELETE", f"{resumed}/pause")
            promised = end_of_pause(operator, paused)
            scene.record("revoked", locks=list(holders))
            order(operator, "POST", f"{moved}/move?to={quote(target.settings.name)}&timeout={MOVE_TIMEOUT}s")
            order(operator, "DELETE", revoked)
            restart_together(number)(scene, victims)

            def running() -> list[str]:
                return [lock for lock, wrapper in holders.items() if wrapper.poll() is None]

            def successor() -> str | None:
                lock = look_up(operator, moved)
                return lock["holder"]["member"] if lock["token"] not in (None, token) else None

            timeout = MOVE_TIMEOUT + 2 * scene.cluster.timing().longest_lock_lease
            eventually(lambda: not running(), lambda: f"the holders of {running()} to stop", timeout, 0.1)
            if (member := eventually(successor, "the end of the move", RECOVERY, 0.2)) != target.settings.name:
                raise Failure(f"{moved} went to {member} instead of {target.name}")
        # A restart may extend a pause by the time without a coordinator.
        end = end_of_pause(operator, paused)
        if not (promised and end and promised - 1 <= end <= promised + RECOVERY):
            raise Failure(f"the pause of {paused} ends at {end} instead of {promised}")
        if end_of_pause(operator, resumed):
            raise Failure(f"{resumed} is paused again")
        scene.insist(operator, "locks", f"--resume={paused}")

    return run


def all_agents(scene: Scene) -> Victims:
    """Requires two hosts."""
    return everyone(scene) if len(scene.cluster.machines) > 1 else []


def coordinator(scene: Scene) -> Victims:
    name, _ = scene.cluster.roles()
    return [machine for machine in all_agents(scene) if machine.name == name]


STEPS = {
    f"acknowledge-{verb}-{whom}": Step(restart_after_orders(number), choose, is_interruptible=False)
    for verb, number in [("kill", signal.SIGKILL), ("restart", signal.SIGTERM)]
    for whom, choose in [("coordinator", coordinator), ("all", all_agents)]
}
