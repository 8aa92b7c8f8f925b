"""Installs each package in each distribution. `tests/run distributions` builds both, and sets the variables.

MUSTER_PACKAGES   the directory with the packages and the portable wheel
MUSTER_IMAGES     the archives of the distributions' root directories, separated by colons
"""

import contextlib
import ctypes
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from testbed.loopback import OUTAGE_TOLERANCE
from testbed.processes import Process, output_of, terminate
from testbed.wait import eventually

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
ENVIRONMENT = ["env", "--ignore-environment", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
UNPACK = "tar -xzf {} -C /usr/local --strip-components=1"


@dataclass(frozen=True)
class Package:
    name: str
    pattern: str
    install: str
    is_static: bool = False


PACKAGES = [
    Package("deb", "muster_*.deb", "dpkg --install {}"),
    Package("glibc-archive", "muster-*-linux-glibc.tar.gz", UNPACK),
    Package("wheel", "muster_cluster-*.whl", "PIP_BREAK_SYSTEM_PACKAGES=1 pip install --no-index --no-deps {}"),
    # The image has the same binary.
    Package("static-archive", "muster-*-linux.tar.gz", UNPACK, is_static=True),
]


@dataclass
class Agent:
    process: Process
    log: Path

    def wait_for_line(self, *words: str) -> None:
        """Waits for a line of the log with all these words. Fails if the agent exits first."""

        def is_logged() -> bool:
            status, log = self.process.poll(), self.log.read_text()
            found = any(all(word in line for word in words) for line in log.splitlines())
            assert found or status is None, f"the agent exited with status {status}:\n{log}"
            return found

        eventually(is_logged, lambda: f"{words} in:\n{self.log.read_text()}")

    def modules(self) -> set[str]:
        """The NSS modules in the process."""
        paths = Path(f"/proc/{self.process.pid}/maps").read_text().split()
        return {path.split("/libnss_")[1].split(".so")[0] for path in paths if "/libnss_" in path}

    def stop(self) -> None:
        terminate(self.process)


@dataclass
class System:
    """A distribution with one package. It shares the network of the tests, which has only loopback."""

    root: Path
    package: Package
    processes: list[Process] = field(default_factory=list)

    def run(self, script: str) -> str:
        return output_of("chroot", self.root, *ENVIRONMENT, "sh", "-ec", script, timeout=300)

    def write(self, path: str, text: str) -> None:
        file = self.root / path.lstrip("/")
        # It may be a link that leaves the root directory.
        file.unlink(missing_ok=True)
        file.write_text(text)

    def start(self, name: str, *flags: str) -> Agent:
        socket, log = f"/srv/{name}.sock", self.root / f"srv/{name}.log"
        command = ["muster", "agent", f"--name={name}", f"--socket={socket}", f"--data-dir=/srv/{name}", *flags]
        command += [f"--outage-tolerance={OUTAGE_TOLERANCE}s", f"--exit-with-parent={os.getpid()}"]
        with log.open("w") as output:
            process = subprocess.Popen(["chroot", self.root, *ENVIRONMENT, *command], stdout=output, stderr=output)
        self.processes.append(process)
        return Agent(process, log)


@pytest.fixture(scope="session", autouse=True)
def namespaces() -> None:
    """No lookup leaves this machine, and no mount outlives the tests."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create namespaces; run this as root")
    output_of("mount", "--make-rprivate", "/")
    output_of("ip", "link", "set", "lo", "up")


@pytest.fixture(
    scope="session",
    params=[(Path(image), package) for image in os.environ["MUSTER_IMAGES"].split(":") for package in PACKAGES],
    ids=lambda pair: f"{pair[0].stem}-{pair[1].name}",
)
def installed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[System]:
    image, package = request.param
    system = System(tmp_path_factory.mktemp("root"), package)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, system.root)
        output_of("tar", "--extract", "--file", image, "--directory", system.root, timeout=300)
        output_of("mount", "--types", "proc", "proc", system.root / "proc")
        cleanup.callback(output_of, "umount", system.root / "proc")
        [file] = Path(os.environ["MUSTER_PACKAGES"]).glob(package.pattern)
        shutil.copy(file, system.root / "root")
        system.run(package.install.format(f"/root/{file.name}"))
        system.write("/etc/hosts", "127.0.0.1 localhost listed.test\n")
        system.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        yield system


@pytest.fixture
def system(installed: System) -> Iterator[System]:
    """The system without the agents of other tests, or their files."""
    yield installed
    while installed.processes:
        process = installed.processes.pop()
        process.kill()
        process.wait()
    installed.run("rm -rf /srv/*")
