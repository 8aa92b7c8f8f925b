"""A build backend that wraps maturin, and adds the `muster` command to the package.

MUSTER_STATIC is the path of a prebuilt `muster` binary. If it is not set, Cargo builds one.
"""

import json
import os
import pathlib
import shutil
import subprocess

import maturin
from maturin import *  # noqa: F403  The other hooks are maturin's.

HERE = pathlib.Path(__file__).resolve().parent.parent
SIDECAR = HERE.parent.parent / "sidecar/Cargo.toml"
# See `data` in pyproject.toml: files in `scripts` are installed as commands. All of maturin's hooks
# need the directory to exist.
SCRIPTS = HERE / "data/scripts"
SCRIPTS.mkdir(parents=True, exist_ok=True)


def program():
    """Returns the path of a statically linked `muster` binary, which runs on any Linux."""
    if built := os.environ.get("MUSTER_STATIC"):
        return built
    cargo = ["--manifest-path", str(SIDECAR), "--locked"]
    build = ["cargo", "rustc", *cargo, "--profile", "ffi", "--bin", "muster", "--", "-C", "target-feature=+crt-static"]
    subprocess.run(build, check=True)
    about = subprocess.run(["cargo", "metadata", *cargo, "--no-deps", "--format-version=1"], check=True, stdout=subprocess.PIPE)
    return pathlib.Path(json.loads(about.stdout)["target_directory"]) / "ffi/muster"


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    shutil.copy2(program(), SCRIPTS / "muster")
    return maturin.build_wheel(wheel_directory, config_settings, metadata_directory)


def build_editable(wheel_directory, config_settings=None, metadata_directory=None):
    shutil.copy2(program(), SCRIPTS / "muster")
    return maturin.build_editable(wheel_directory, config_settings, metadata_directory)


def get_requires_for_build_wheel(config_settings=None):
    """Adds Zig if `--zig` is given, which links for older versions of glibc."""
    zig = "--zig" in maturin.get_maturin_pep517_args(config_settings)
    return maturin.get_requires_for_build_wheel(config_settings) + ["ziglang"] * zig
