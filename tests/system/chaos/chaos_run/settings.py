"""Draws the settings of a cluster and of its members."""

import json
import random
from dataclasses import dataclass

from .timing import PRESETS, Timing

MOST_MEMBERS = 9
NAME_BYTES, TAG_BYTES, TAG_COUNT = 128, 1024, 64

VALUES: dict[str, list[float]] = {
    "outage_tolerance": [1, 1, 2, 2, 3, 3, 5, 5, 8, 20],
    "termination_grace": [0.5, 1, 2, 2, 6],
    "lease": [1.2, 2.4, 4],
}


@dataclass
class Settings:
    name: str
    preset: str
    timing: Timing
    tags: dict[str, str]
    non_voting: bool
    has_services: bool
    # Whether it competes for the leader's lock, and runs the Go and TypeScript programs.
    is_candidate: bool
    # The flags that steer its leader.
    priority: int
    stop_signal: str
    stop_timeout: int | None
    # Whether it runs a job under a lock and a shard of its own.
    has_jobs: bool
    # Whether its disk outlasts a loss of power.
    keeps_disk: bool
    # Whether a death retires it. It returns all the same, like a host that was only cut off.
    is_ephemeral: bool

    def toml(self) -> str:
        lines = [f'preset = "{self.preset}"', f"non_voting = {json.dumps(self.non_voting)}"]
        if self.is_ephemeral:
            lines.append("ephemeral = true")
        if self.timing != PRESETS[self.preset]:
            lines += [f'{name} = "{round(1000 * value)}ms"' for name, value in self.timing._asdict().items()]
        return "\n".join([*lines, "[tags]", *(f'{key} = "{value}"' for key, value in self.tags.items()), ""])

    def __str__(self) -> str:
        traits = {
            f"zone {self.tags.get('zone')}": "zone" in self.tags,
            "non-voting": self.non_voting,
            "no jobs": not self.has_jobs,
            "temporary disk": not self.keeps_disk,
            "ephemeral": self.is_ephemeral,
            f"candidate with priority {self.priority}": self.is_candidate,
            "longest name": len(self.name.encode()) == NAME_BYTES,
            f"{size_of(self.tags)} bytes of tags": len(self.tags) > 1,
        }
        return ", ".join([self.preset, str(self.timing), *(trait for trait, applies in traits.items() if applies)])


class Fleet:
    """What the members have in common, and how likely each of them is to differ."""

    def __init__(self, seed: int) -> None:
        self.dice = dice = random.Random(f"cluster {seed}")
        self.controls = random.Random(f"controls {seed}")
        self.size = dice.choice([*range(1, MOST_MEMBERS + 1), 3, 3, 4, 5])
        self.preset = dice.choice(["lan", "lan", "lan", "lan", "local", "fast", "wan"])
        self.timing = vary(PRESETS[self.preset], dice) if dice.random() < 0.5 else PRESETS[self.preset]
        self.zones = dice.choice(["", "", "ab", "abc", "abcaa", "abcde"])
        self.own_timing, self.non_voting, self.at_limits = (dice.choice([0, 0.3]) for _ in range(3))
        self.shape = random.Random(f"shape {seed}")
        # If it is not 0, only this many hosts may vote, and the jobs run on the others.
        self.servers = self.shape.choice([0, 0, 0, 3, 3, 5])
        # Whether an agent that has a data directory knows only one other host as a seed.
        self.has_few_seeds = self.shape.random() < 0.5
        self.temporary_disks = self.shape.choice([0, 0.5])
        self.lifetimes = random.Random(f"lifetimes {seed}")
        self.ephemeral = self.lifetimes.choice([0, 0, 0.5, 1])

    def draw_member(self, number: int, is_essential: bool, eligible: int) -> Settings:
        """An essential member can vote, and runs every workload. `eligible` hosts can vote already."""
        dice, name = self.dice, f"h{number}"
        tags = {"zone": self.zones[(number - 1) % len(self.zones)]} if self.zones else {}
        has_services = True
        if dice.random() < self.at_limits:
            name = f"{name}-é ".encode().ljust(NAME_BYTES, b"n").decode()
        if dice.random() < self.at_limits:
            has_services = is_essential or dice.random() < 0.5
            tags = padded(tags, TAG_COUNT, TAG_BYTES)
        timing = vary(self.timing, dice) if dice.random() < self.own_timing else self.timing
        non_voting = not is_essential and dice.random() < self.non_voting
        if self.servers:
            non_voting = not is_essential and eligible >= self.servers
        return Settings(
            name=name,
            preset=self.preset,
            timing=timing,
            tags=tags,
            non_voting=non_voting,
            has_services=has_services,
            is_candidate=is_essential or (has_services and (number == 2 or dice.random() < 0.4)),
            priority=self.controls.choice([0, 0, -1, 5, 10]),
            stop_signal=self.controls.choice(["TERM", "TERM", "INT", "QUIT"]),
            stop_timeout=self.controls.choice([None, 2, 20]),
            has_jobs=is_essential or non_voting or not self.servers,
            keeps_disk=not non_voting or self.shape.random() >= self.temporary_disks,
            is_ephemeral=non_voting and self.lifetimes.random() < self.ephemeral,
        )


def vary(timing: Timing, dice: random.Random) -> Timing:
    """Raises or lowers one setting."""
    name = dice.choice(["outage_tolerance", *VALUES])
    return timing._replace(**{name: dice.choice([one for one in VALUES[name] if one != getattr(timing, name)])})


def size_of(tags: dict[str, str]) -> int:
    return sum(len(key) + len(value) for key, value in tags.items())


def padded(tags: dict[str, str], count: int, size: int) -> dict[str, str]:
    fillers = {f"t{number}": "" for number in range(count - len(tags))}
    each, rest = divmod(size - size_of(tags | fillers), len(fillers))
    return tags | {key: "v" * (each + (index < rest)) for index, key in enumerate(fillers)}
