"""Writes through Consul's API. The services stay, so `checks.registrations` judges them after every later step."""

import random
import signal

from testbed.wait import eventually

from ..machine import CONSUL_PORT, Machine
from ..registrations import SERVICE, request, states
from ..scene import Scene, Victims
from .step import Step, everyone


def register(machine: Machine, app: str, dice: random.Random, fate: str) -> None:
    beats = {f"{app}:beat-{number}": dice.choice(["passing", "warning"]) for number in range(dice.randint(1, 3))}
    if fate == "fails":
        beats[f"{app}:failed"] = "critical"
    checks, wanted = [{"CheckID": name, "TTL": "24h"} for name in beats], dict(beats)
    if dice.random() < 0.5:
        checks.append({"CheckID": f"{app}:port", "TCP": f"localhost:{CONSUL_PORT}", "Interval": "1s"})
        wanted[f"{app}:port"] = "passing"
    if fate == "expires":
        checks.append({"CheckID": f"{app}:expired", "TTL": "1s", "Status": "passing"})
        wanted[f"{app}:expired"] = "critical"
    if fate == "stays":
        # One endpoint is always listed, because a service that is down would be an incident.
        checks = [check | {"Status": "passing"} for check in checks]
    place = {"Port": dice.choice([0, 80]), "Address": dice.choice(["", "localhost", machine.host.address])}
    definition = {"Name": SERVICE, "ID": app, "Checks": checks, **place}
    request(machine, "PUT", "service/register?replace-existing-checks=true", definition)
    for name, state in beats.items():
        request(machine, "PUT", f"check/update/{name}", {"Status": state})
    request(machine, "PUT", f"service/maintenance/{app}?enable={fate == 'rests'}")
    if fate == "rests":
        wanted[f"_service_maintenance:{app}"] = "critical"
    eventually(lambda: states(machine).get(app) == wanted, lambda: f"{wanted} among {states(machine)}")
    if fate == "leaves":
        request(machine, "PUT", f"service/deregister/{app}")
    machine.record("registered", app=app, states=None if fate == "leaves" else wanted)


def register_services(scene: Scene, victims: Victims) -> None:
    scene.cluster.has_registrations = True
    for victim, number in zip(victims, [signal.SIGKILL, signal.SIGTERM]):
        fates = ["stays", *scene.dice.sample(["works", "fails", "expires", "rests", "leaves"], 3)]
        for index, fate in enumerate(fates):
            register(victim, f"{SERVICE}:{index}", scene.dice, fate)
        scene.restart(victim, number)
    scene.await_steady()


def two_with_services(scene: Scene) -> Victims:
    return [one for one in everyone(scene) if one.settings.has_services][:2]


STEPS = {"register-services": Step(register_services, two_with_services)}
