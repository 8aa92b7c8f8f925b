"""Reads configuration from the code blocks of the manual, so that the tests run what it shows."""

import re
from pathlib import Path

from testbed.report import Failure

DOCS = Path(__file__).resolve().parents[4] / "docs"


def code_block(containing: str, page: str = "proxies.md") -> str:
    blocks: list[str] = re.findall(r"^```\w*\n(.*?)^```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    found = [block for block in blocks if containing in block]
    if len(found) != 1:
        raise Failure(f"{page} has {len(found)} code blocks with {containing!r}, not one")
    return found[0]
