"""Runs the shell and Rust examples of a shard worker."""

from __future__ import annotations

import subprocess
from typing import Any, Dict, Iterable

import pytest

from support import Programs
from testbed.wait import eventually
from test_examples import in_system_tier, sample_of


def running(lines: Iterable[str]) -> Dict[int, int]:
    """Returns the token of each shard that has started and not stopped."""
    tokens: Dict[int, int] = {}
    for words in (line.split() for line in list(lines)):
        if words[2] == "started":
            tokens[int(words[1])] = int(words[-1])
        else:
            del tokens[int(words[1])]
    return tokens


@pytest.mark.system
def test_two_workers_share_a_group(sidecar: Any, programs: Programs) -> None:
    arguments = ["orders", 4, sidecar.socket]
    _, shell = programs.start(*sample_of("shell", "shard"), *arguments)
    eventually(lambda: len(running(shell.lines)) == 4)
    before = running(shell.lines)
    process, rust = programs.start(*sample_of("rust", "shard"), *arguments, stdin=subprocess.PIPE)
    eventually(lambda: len(running(rust.lines)) == len(running(shell.lines)) == 2)
    moved = running(rust.lines)
    assert sorted([*moved, *running(shell.lines)]) == [0, 1, 2, 3]
    for shard, token in moved.items():
        assert token > before[shard]
    shard, client = min(moved), sidecar.client()
    assert client.call(f"@shard.orders.{shard}", "token").answer == b"%d" % moved[shard]
    process.stdin.write("\n")
    process.stdin.close()
    assert process.wait(30) == 0
    eventually(lambda: len(running(shell.lines)) == 4 and not running(rust.lines))


@pytest.mark.parametrize("language", ["rust", *in_system_tier("shell")])
def test_an_invalid_count_is_an_error(sidecar: Any, language: str) -> None:
    command = [*map(str, sample_of(language, "shard")), "orders", "0", sidecar.socket]
    refused = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert refused.returncode == 1 and "1 to 4096" in refused.stderr
