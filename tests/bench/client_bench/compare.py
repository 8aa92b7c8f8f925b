"""Runs the programs of two releases in turns: compare.py EARLIER_AGENT EARLIER_PROGRAM AGENT PROGRAM"""

import subprocess
import sys
from collections import defaultdict
from statistics import median

from testbed.agent import Agent
from testbed.loopback import SHORT_TIMEOUTS, Loopback, loopback
from testbed.wait import eventually

ROUNDS, TIMES = 15, 500


def prepare(cluster: Loopback[Agent], binary: str, program: str) -> list[str]:
    """Starts the agents, and returns the command of one round. Neither client is on the coordinator."""
    agents = [cluster.start(name, binary=binary) for name in ("n1", "n2", "n3")]
    eventually(lambda: all(agent.sees(3, voters=3) for agent in agents))
    coordinator = agents[0].coordinator()
    return [program, *(agent.socket for agent in agents if agent.name != coordinator), str(TIMES)]


def main() -> None:
    samples: dict[str, tuple[list[int], list[int]]] = defaultdict(lambda: ([], []))
    with loopback(Agent, SHORT_TIMEOUTS) as earlier, loopback(Agent, SHORT_TIMEOUTS) as current:
        commands = prepare(earlier, sys.argv[1], sys.argv[2]), prepare(current, sys.argv[3], sys.argv[4])
        for number in range(ROUNDS):
            for side in number % 2, 1 - number % 2:
                for line in subprocess.check_output(commands[side], text=True).splitlines():
                    name, microseconds = line.split("\t")
                    samples[name][side].append(int(microseconds))
    print(f"| median of {ROUNDS} rounds of {TIMES} | last release | this release | ratio in a round |\n|---|---|---|---|")
    for name, (before, after) in samples.items():
        ratios = sorted(new / old for old, new in zip(before, after, strict=True))
        spread = f"{median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"
        print(f"| {name} | {median(before) / 1000:.2f} ms | {median(after) / 1000:.2f} ms | {spread} |")


main()
