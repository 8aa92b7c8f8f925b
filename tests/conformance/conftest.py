"""Builds the drivers, and runs each scenario once for each language."""

import fcntl
import os
import subprocess
import sys
from pathlib import Path

import app_user
import pytest
from participants import Driver, Member
from proxy import Proxy
from testbed.loopback import HOST, loopback

ROOT = Path(__file__).resolve().parents[2]
DRIVERS = Path(__file__).resolve().parent / "drivers"
BUILT = Path(os.environ["MUSTER_BUILT"])


def python(output, driver="driver.py"):
    build = [sys.executable, ROOT / "tests/lib/python_package.py", BUILT / "libmuster.so", output]
    return build, ["env", f"PYTHONPATH={output}", sys.executable, DRIVERS / driver]


def asyncio(output):
    return python(output, "asyncio_driver.py")


def rust(_):
    return None, [BUILT / "examples/conformance-driver"]


def tokio(_):
    return None, ["env", "RUNTIME=tokio", BUILT / "examples/conformance-async-driver"]


def smol(_):
    return None, ["env", "RUNTIME=smol", BUILT / "examples/conformance-async-driver"]


def c(output):
    build = ["cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-pthread", f"-I{ROOT}/ffi/include", "-o", output]
    library = output.with_name("libmuster.so.0")
    library.is_symlink() or library.symlink_to(BUILT / "libmuster.so")
    return [*build, DRIVERS / "driver.c", library, f"-Wl,-rpath,{output.parent}"], [output]


def go(output):
    return ["go", "build", "-C", DRIVERS / "go", "-race", "-o", output], ["env", "GORACE=halt_on_error=1", output]


def node(_):
    return None, ["node", DRIVERS / "driver.mjs"]


#: Each returns the command that builds its driver at the given path, if there is one, and the command that runs it.
LANGUAGES = [python, rust, c]
LANGUAGES += [pytest.param(one, marks=pytest.mark.system) for one in (asyncio, tokio, smol, go, node)]


@pytest.fixture(params=LANGUAGES, ids=lambda language: f"{language.__name__}_driver")
def driver_command(request, tmp_path_factory, worker_id):
    folder = tmp_path_factory.getbasetemp()
    output = (folder if worker_id == "master" else folder.parent) / request.param.__name__
    app_user.admit(output.parent)
    # The processes of one run share the build.
    with output.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        build, run = request.param(output)
        if build and not output.exists():
            subprocess.run(build, check=True)
    return app_user.command(run)


@pytest.fixture
def cluster():
    """`cluster(3, FLAG...)` starts three agents, and returns them.

    The first agent is the only voter, so that stopping another never affects the quorum.
    """
    with loopback(Member, *app_user.AGENT_FLAGS) as members:
        app_user.admit(members.folder)

        def add(*flags):
            number = len(members.agents) + 1
            role = ["--non-voting"] if number > 1 else []
            member = members.start(f"n{number}", f"--bind={HOST}:{7000 + number}", *role, *flags)
            if number > 1:
                member.await_links()
            return member

        yield lambda count, *flags: [add(*flags) for _ in range(count)]


@pytest.fixture
def drive(driver_command):
    """`drive(agent, "lock db")` starts a driver."""
    drivers = []

    def start(agent, command):
        drivers.append(Driver([*driver_command, *command.split()], agent.socket))
        return drivers[-1]

    yield start
    for driver in drivers:
        driver.close()


@pytest.fixture
def proxy():
    proxies = []

    def start(agent, release=None):
        proxies.append(Proxy(agent, release))
        app_user.admit(proxies[-1].socket)
        return proxies[-1]

    yield start
    for each in proxies:
        each.close()
