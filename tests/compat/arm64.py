"""Runs an arm64 agent under QEMU in an encrypted cluster with two native ones: arm64.py BINARY"""

import os
import shlex
import subprocess
import sys
from pathlib import Path

from testbed.agent import Agent, new_key
from testbed.loopback import SHORT_TIMEOUTS, loopback
from testbed.processes import output_of
from testbed.wait import eventually


def token(agent: Agent) -> int:
    """Acquires and releases a lock. The wrapper is native, because it cannot supervise a command under QEMU."""
    arguments = agent.command("lock", "job", "--", "sh", "-c", "echo $MUSTER_TOKEN")[1:]
    return int(output_of(os.environ["MUSTER_BIN"], *arguments))


def main(binary: Path) -> None:
    assert binary.read_bytes()[18] == 183, "the ELF header does not name AArch64"
    with loopback(Agent, SHORT_TIMEOUTS) as cluster:
        emulated, keys = cluster.folder / "muster-arm64", cluster.folder / "keys"
        emulated.write_text(f'#!/bin/sh\nexec qemu-aarch64 {shlex.quote(str(binary))} "$@"\n')
        emulated.chmod(0o755)
        keys.touch(0o600)
        keys.write_text(new_key())

        def start(name: str, binary: str = "") -> Agent:
            seeds = [one for one in cluster.agents if one.process.poll() is None][:1]
            flags = [f"--key-file={keys}", f"--data-dir={cluster.folder / name}", "--log-level=warn"]
            return cluster.start(name, *flags, seeds=seeds, binary=binary)

        arm, first, second = start("arm", str(emulated)), start("first"), start("second")
        eventually(lambda: all(one.sees(3, voters=3) for one in (arm, first, second)), "three voters")
        assert first.coordinator() == "arm"
        tokens = [token(first), token(arm)]

        arm.kill()
        eventually(lambda: first.api.get("/v1/members/arm")["verdict"] == "dead", "the verdict")
        # A native agent opens the data directory that the arm64 agent has written, and the reverse.
        first.stop()
        agents = [second, start("arm"), start("first", str(emulated))]
        eventually(lambda: all(one.sees(3, voters=3) for one in agents), "three voters after the restarts")
        tokens += map(token, agents)
        assert tokens == sorted(set(tokens)), tokens
    print(subprocess.check_output(["qemu-aarch64", binary, "--version"], text=True).strip(), "works on arm64")


main(Path(sys.argv[1]).resolve())
