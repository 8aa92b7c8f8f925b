"""A build backend that wraps maturin, and adds the `muster` command to the package.

MUSTER_STATIC is the path of a prebuilt `muster` binary. If it is not set, Cargo builds one.
"""

import json
import os
import pathlib
import shutil
import subprocess
from collections.abc import Mapping
from typing import Any, Optional

import maturin
from maturin import *  # noqa: F403  The other hooks are maturin's.

Settings = Optional[Mapping[str, Any]]

HERE = pathlib.Path(__file__).resolve().parent.parent
SIDECAR = HERE.parent.parent / "sidecar"
# That of manylinux2014.
OLDEST_GLIBC = "2.17"
# See `data` in pyproject.toml: files in `scripts` are installed as commands. All of maturin's hooks
# need the directory to exist.
SCRIPTS = HERE / "data/scripts"
SCRIPTS.mkdir(parents=True, exist_ok=True)


def uses_zig(config_settings: Settings) -> bool:
    """Whether `--zig` is given, which links for older versions of glibc."""
    return "--zig" in maturin.get_maturin_pep517_args(config_settings)


def program(config_settings: Settings) -> pathlib.Path:
    """Returns the path of a `muster` binary that runs wherever the wheel's library does."""
    if built := os.environ.get("MUSTER_STATIC"):
        return pathlib.Path(built)
    cargo = ["--manifest-path", str(SIDECAR / "Cargo.toml"), "--locked"]
    about = subprocess.check_output(["cargo", "metadata", *cargo, "--no-deps", "--format-version=1"])
    folder = pathlib.Path(json.loads(about)["target_directory"])
    build = ["cargo", "build"]
    if uses_zig(config_settings):
        host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
        target = f"{host}.{OLDEST_GLIBC}" if host.endswith("-gnu") else host
        build, folder = ["cargo-zigbuild", "zigbuild", "--target", target], folder / host
    subprocess.run([*build, *cargo, "--profile", "ffi", "--bin", "muster"], check=True)
    return folder / "ffi/muster"


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    shutil.copy2(program(config_settings), SCRIPTS / "muster")
    return maturin.build_wheel(wheel_directory, config_settings, metadata_directory)


def build_editable(wheel_directory, config_settings=None, metadata_directory=None):
    shutil.copy2(program(config_settings), SCRIPTS / "muster")
    return maturin.build_editable(wheel_directory, config_settings, metadata_directory)


def get_requires_for_build_wheel(config_settings=None):
    requirements = maturin.get_requires_for_build_wheel(config_settings)
    if uses_zig(config_settings):
        lines = (SIDECAR / "deploy/zig-requirements.txt").read_text().splitlines()
        requirements += [line for line in lines if not line.startswith("#")]
    return requirements
