"""The contents of an installed wheel. `tests/run wheel` builds one, and names this file."""

import os
import subprocess
import sysconfig
from importlib.metadata import distribution
from pathlib import Path


def test_the_wheel_installs_the_command_of_its_version():
    program = Path(sysconfig.get_path("scripts")) / "muster"
    printed = subprocess.run([program, "--version"], capture_output=True, check=True, text=True).stdout
    assert printed == f"muster {distribution('muster-cluster').version}\n"


def test_the_wheel_has_both_licences():
    for name in ["LICENSE-APACHE", "LICENSE-MIT"]:
        text = (Path(os.environ["MUSTER_ROOT"]) / name).read_text()
        assert distribution("muster-cluster").read_text(f"licenses/{name}") == text
