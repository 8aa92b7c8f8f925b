"""The short form of `tests/system/shards/run example`, with the installed package."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.system
def test_each_message_is_applied_once_and_in_order_under_all_faults() -> None:
    script = Path(os.environ["MUSTER_ROOT"]) / "tests/system/shards/run"
    env = {**os.environ, "MUSTER": os.environ["MUSTER_BIN"], "MUSTER_INTERPRETER": sys.executable}
    command = [str(script), "example", "--messages=5000", "--rounds=1"]
    result = subprocess.run(command, env=env, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    assert "| 5,000 of 5,000 |" in result.stdout
    assert re.search(r"token rejected \| [1-9]", result.stdout)
