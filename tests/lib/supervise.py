"""Runs a command in a temporary directory of its own, and removes whatever it leaves behind.

    supervise.py run COMMAND...    run the command; clean up when it exits or is interrupted
    supervise.py check PID         from within the command, given its PID: remove the leftovers, and fail if any exist

The supervisor is a subreaper, so even a daemon remains its descendant. No other process is ever signalled. The tests'
namespaces have no names, so they end with the processes that hold them.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT}
#: How long processes get to exit, in seconds, before each escalation.
GRACE = 5.0


def descendants(root: int, skipped: int = 0) -> dict[int, str]:
    """Returns the names of the running processes below `root`, except for the tree of `skipped`."""
    children: dict[int, dict[int, str]] = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            name, _, fields = Path(f"/proc/{pid}/stat").read_text(errors="replace").partition("(")[2].rpartition(")")
            state, parent = fields.split()[:2]
            if state != "Z" and int(pid) != skipped:
                children.setdefault(int(parent), {})[int(pid)] = name
    found: dict[int, str] = {}
    pending = [root]
    while pending:
        below = children.get(pending.pop(), {})
        found |= below
        pending += below
    return found


def wait_for_exit(processes: Callable[[], dict[int, str]]) -> dict[int, str]:
    """Returns the processes that are still running after the grace period."""
    deadline = time.monotonic() + GRACE
    while (running := processes()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return running


def terminate(processes: Callable[[], dict[int, str]]) -> None:
    # The second KILL reaches the children that were forked during the first.
    for number in signal.SIGTERM, signal.SIGKILL, signal.SIGKILL:
        for pid in processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        wait_for_exit(processes)


def empty(directory: Path) -> None:
    mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    for mount in reversed(mounts):
        if Path(mount).is_relative_to(directory):
            subprocess.run(["umount", "--lazy", mount], check=True)
    for entry in directory.iterdir():
        if entry.is_dir() and not entry.is_symlink():
            subprocess.run(["chmod", "-R", "u+rwX", entry], check=False)
            shutil.rmtree(entry)
        else:
            entry.unlink()


def wait_for_command(command: int) -> int:
    """Reaps orphans until the command exits or a signal arrives. Returns the exit status."""
    while (number := signal.sigwait({signal.SIGCHLD, *STOP_SIGNALS})) == signal.SIGCHLD:
        while (exited := os.waitpid(-1, os.WNOHANG))[0]:
            if exited[0] == command:
                status = os.waitstatus_to_exitcode(exited[1])
                return status if status >= 0 else 128 - status
    if number == signal.SIGINT:
        # The terminal has sent it to the tests too, which are cleaning up.
        wait_for_exit(lambda: descendants(os.getpid()))
    return 128 + number


def run(command: list[str]) -> int:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD, *STOP_SIGNALS})
    # The name is short, because the path of a UNIX socket has at most 107 bytes.
    directory = Path(tempfile.mkdtemp(prefix="mu")).resolve()
    try:
        if os.geteuid() == 0:
            # Servers such as PostgreSQL run as other users.
            directory.chmod(0o1777)
        variables = os.environ | {"TMPDIR": str(directory), "TESTS_SUPERVISOR": f"{os.getpid()} {directory}"}
        defaults = {signal.SIGPIPE, signal.SIGXFSZ, *STOP_SIGNALS}
        return wait_for_command(os.posix_spawnp(command[0], command, variables, setsigmask=(), setsigdef=defaults))
    finally:
        terminate(lambda: descendants(os.getpid()))
        empty(directory)
        directory.rmdir()


def check(command: int) -> int:
    supervisor, directory = os.environ["TESTS_SUPERVISOR"].split(" ", 1)

    def orphans() -> dict[int, str]:
        return descendants(int(supervisor), skipped=command)

    leftovers = [f"process {pid} ({name})" for pid, name in wait_for_exit(orphans).items()]
    leftovers += map(str, Path(directory).iterdir())
    for leftover in leftovers:
        print(f"FAILED cleanup: {leftover} was left behind")
    terminate(orphans)
    empty(Path(directory))
    return int(bool(leftovers))


if __name__ == "__main__":
    sys.exit(run(sys.argv[2:]) if sys.argv[1] == "run" else check(int(sys.argv[2])))
