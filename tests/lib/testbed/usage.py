"""The resources that a process has used."""

import re
from pathlib import Path

from .processes import Child


def cpu_seconds(child: Child) -> float:
    threads = Path(f"/proc/{child.process.pid}/task").glob("*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


def megabytes(child: Child, field: str) -> float:
    status = Path(f"/proc/{child.process.pid}/status").read_text()
    return int(re.findall(rf"{field}:\s*(\d+)", status)[0]) / 1024
