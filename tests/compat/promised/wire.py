"""Prints the encoding of each message, as a release's `wire.txt` has it."""

import re
from pathlib import Path

COMPAT = Path(__file__).resolve().parents[1]


def encodings() -> list[str]:
    files = COMPAT.glob("wire/*.hex")
    return sorted(f"{file.name} {''.join(re.sub('#.*', '', file.read_text()).split())}" for file in files)


if __name__ == "__main__":
    print("\n".join(encodings()))
