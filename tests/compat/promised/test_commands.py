"""Today's `muster` parses each command line in the previous release's user docs."""

import itertools
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from interface import commands
from release import RELEASE, blocks, muster

SUBCOMMANDS = "|".join(sorted({name[0].split()[1] for name in commands(RELEASE)}))
#: One sample copies the program together with a file named `keys`.
INVOCATION = re.compile(rf"(?<![\w.-])(?<!scp target/release/)muster (?=(?:{SUBCOMMANDS})\b)")


def is_argument(word: str) -> bool:
    """Whether a word belongs to `muster`, and neither to the shell nor to a wrapped command."""
    return not re.fullmatch(r"--|[();<>|&]+", word)


def command_lines() -> Iterator[str]:
    for block in blocks("sh", "console", "crontab", "ini"):
        for line in block.text.replace("\\\n", " ").splitlines():
            for invocation in INVOCATION.finditer(line.partition(" # ")[0]):
                words = shlex.shlex(line[invocation.end() :], posix=True, punctuation_chars=True)
                words.whitespace_split = True
                yield shlex.join(itertools.takewhile(is_argument, words))


def test_the_command_lines_are_found() -> None:
    assert len(set(command_lines())) > 50


@pytest.mark.parametrize("line", sorted(set(command_lines())))
def test_a_command_line_is_parsed(line: str, tmp_path: Path) -> None:
    # The parser checks the words from left to right, and exits when it reaches this flag.
    assert "Usage: muster" in muster(*shlex.split(line), "--help", folder=tmp_path)
