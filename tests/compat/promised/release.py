"""The sources of the previous release, and today's build. `tests/run promises` sets the variables."""

import os
import re
import subprocess
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

TODAY = Path(__file__).resolve().parents[3]
RELEASE = Path(os.environ["MUSTER_RELEASE"])
#: Today's libraries, with the release's user docs.
MIXED = Path(os.environ["MUSTER_ROOT"])
BUILT = Path(os.environ["MUSTER_BUILT"])


@dataclass(frozen=True)
class Block:
    """A code block in the release's user docs."""

    page: str
    text: str


def pages() -> list[Path]:
    """The manual and the READMEs."""
    readmes = (page for page in RELEASE.rglob("README.md") if not page.is_relative_to(RELEASE / "tests"))
    return sorted([*RELEASE.glob("docs/*.md"), *readmes])


def fenced(text: str) -> Iterator[tuple[str, str]]:
    """Yields the language and the text of each code block."""
    for language, code in re.findall(r"^ *```(\w*)[^\n]*\n(.*?)^ *```$", text, re.S | re.M):
        yield language, textwrap.dedent(code)


def blocks(*languages: str) -> list[Block]:
    found = [
        Block(str(page.relative_to(RELEASE)), code)
        for page in pages()
        for language, code in fenced(page.read_text())
        if language in languages
    ]
    assert found, f"the release has no code block in {languages}"
    return found


def run(*command: str | Path, folder: Path, environment: Mapping[str, str] | None = None, status: int = 0) -> str:
    """Runs a command that must exit with `status`, and returns all its output."""
    result = subprocess.run(
        command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120
    )
    output = result.stdout + result.stderr
    assert result.returncode == status, output
    return output


def muster(*arguments: str, folder: Path, variables: Mapping[str, str] | None = None, status: int = 0) -> str:
    """Runs today's command, which finds neither an agent nor the caller's settings."""
    environment = {**(variables or {}), "MUSTER_SOCKET": str(folder / "absent.sock")}
    return run(BUILT / "muster", *arguments, folder=folder, environment=environment, status=status)
