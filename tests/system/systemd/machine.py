"""A machine that boots the systemd of this one, on a copy-on-write image of its root file system."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

from testbed.network import Host
from testbed.processes import Process, output_of
from testbed.report import Failure
from testbed.wait import eventually

# Runs as process 1 of the new namespaces. Nothing in the machine can change the kernel's settings, clock or modules.
FIRMWARE = """
cd "$0" && mount --bind . . && cd "$0"
mount -t proc proc proc && mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys && mount -t cgroup2 cgroup2 sys/fs/cgroup
for folder in run tmp dev; do mount -t tmpfs tmpfs $folder; done
chmod 755 run dev && mkdir dev/shm dev/pts && cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts && ln -s pts/ptmx dev/ptmx
hostname h1 && pivot_root . . && umount --lazy . && cd /
exec env -i container=other setpriv --bounding-set=-sys_module,-sys_rawio,-sys_time,-syslog,-audit_control,-audit_read \
    /lib/systemd/systemd --unit=multi-user.target
"""


def own_cgroup() -> Path:
    mounts = output_of("findmnt", "--noheadings", "--types", "cgroup2", "--output", "TARGET").split()
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    return Path(mounts[0] + next(line[3:] for line in lines if line.startswith("0::")))


class Machine:
    """Uses the network of a host. Its disk lasts across reboots, and is visible at `root`."""

    def __init__(self, host: Host, root: Path, cgroup: Path) -> None:
        self.host, self.root, self.cgroup = host, root, cgroup
        self.power: Process | None = None
        self.init = ""

    def disable_all_units(self) -> None:
        """Leaves only the journal, so that no service of the real machine starts."""
        vendor = self.root / "usr/lib/systemd"
        unwanted = [*vendor.glob("system/*.wants"), vendor / "system-generators", self.root / "etc/systemd/system"]
        for folder in unwanted:
            shutil.rmtree(folder, ignore_errors=True)
        wants = self.root / "etc/systemd/system/sysinit.target.wants"
        wants.mkdir(parents=True)
        (wants / "systemd-journald.service").symlink_to("/lib/systemd/system/systemd-journald.service")
        for unit in ["systemd-journald-audit.socket", "systemd-remount-fs.service", "systemd-tmpfiles-setup.service"]:
            (wants.parent / unit).symlink_to("/dev/null")
        self.write("/etc/systemd/journald.conf", "[Journal]\nStorage=persistent\nReadKMsg=no\nAudit=\n")
        self.write("/etc/machine-id", os.urandom(16).hex() + "\n")
        self.write("/etc/hostname", "h1\n")
        # Container images forbid packages to start their services.
        (self.root / "usr/sbin/policy-rc.d").unlink(missing_ok=True)

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def boot(self) -> None:
        self.cgroup.mkdir()
        enter = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self.cgroup]
        namespaces = ["unshare", "--pid", "--mount", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child"]
        self.power = self.host.start("console", *enter, *namespaces, "sh", "-ec", FIRMWARE, self.root)
        children = Path(f"/proc/{self.power.pid}/task/{self.power.pid}/children")

        def runs_systemd() -> bool:
            self.init = children.read_text().strip()
            return Path(f"/proc/{self.init}/comm").read_text() == "systemd\n"

        eventually(runs_systemd, "systemd", retry_on=OSError)
        self.until("systemctl is-active multi-user.target")

    def shut_down(self) -> None:
        """Does what `reboot` does, up to the point at which the machine would start again."""
        self.run("systemctl start --no-block --job-mode=replace-irreversibly reboot.target")
        eventually(lambda: self.power and self.power.poll() is not None, "the shutdown", timeout=60)
        self.switch_off()

    def switch_off(self) -> None:
        if self.power:
            self.power.kill()
            self.power.wait()
        if self.cgroup.exists():
            eventually(lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), "an empty cgroup")
            for folder, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(folder)

    def attempt(self, commands: str) -> subprocess.CompletedProcess[str]:
        enter = ["nsenter", "--target", self.init, "--all", "--root", "--wd", "sh", "-ec", commands]
        variables = {"PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive"}
        return subprocess.run(enter, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)

    def run(self, commands: str) -> str:
        done = self.attempt(commands)
        if done.returncode != 0:
            raise Failure(f"`{commands}` exited with status {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout.strip()

    def until(self, commands: str) -> None:
        eventually(lambda: self.attempt(commands).returncode == 0, f"`{commands}`", timeout=60)

    def show(self, unit: str, name: str) -> str:
        return self.run(f"systemctl show --value --property={name} {unit}")


@contextlib.contextmanager
def machine_on(host: Host, packages: Iterable[Path] = ()) -> Iterator[Machine]:
    """Requires a private mount namespace. The files of the Debian `packages` replace those of the real machine."""
    disk = host.folder / "disk"
    disk.mkdir()
    output_of("mount", "-t", "tmpfs", "tmpfs", disk)
    for name in ["root", "changes", "work"]:
        (disk / name).mkdir()
    layers = f"lowerdir=/,upperdir={disk}/changes,workdir={disk}/work"
    output_of("mount", "-t", "overlay", "-o", layers, "overlay", disk / "root")
    machine = Machine(host, disk / "root", own_cgroup() / f"muster-test-{os.urandom(4).hex()}")
    try:
        for package in packages:
            unpack = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink --directory "$1"'
            output_of("bash", "-o", "pipefail", "-c", unpack, package, machine.root)
        machine.disable_all_units()
        # The real machine may have an agent of its own.
        for folder in ["etc/muster", "var/lib/muster"]:
            shutil.rmtree(machine.root / folder, ignore_errors=True)
        machine.boot()
        yield machine
    finally:
        if machine.power and machine.power.poll() is None:
            host.log("journal").write_text(machine.attempt("journalctl --output=short-precise").stdout)
        machine.switch_off()
        output_of("umount", "--recursive", "--lazy", disk)
