"""Runs a command in a temporary directory of its own, and removes whatever it leaves behind.

    supervise.py run COMMAND...     run the command; clean up when it exits or is interrupted
    supervise.py step COMMAND...    the same for one step of a supervised run, which fails if it leaves anything behind

The supervisor is a subreaper, so even a daemon remains its descendant. No other process is ever signalled. The tests'
namespaces have no names, so they end with the processes that hold them.
"""

import contextlib
import ctypes
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT}
#: How long processes get to exit, in seconds, before each escalation.
GRACE = 5.0


def descendants() -> dict[int, str]:
    """Returns the names of the running processes below this one."""
    children: dict[int, dict[int, str]] = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            name, _, fields = Path(f"/proc/{pid}/stat").read_text(errors="replace").partition("(")[2].rpartition(")")
            state, parent = fields.split()[:2]
            if state != "Z":
                children.setdefault(int(parent), {})[int(pid)] = name
    found: dict[int, str] = {}
    pending = [os.getpid()]
    while pending:
        below = children.get(pending.pop(), {})
        found |= below
        pending += below
    return found


def wait_for_exit() -> dict[int, str]:
    """Returns the processes that are still running after the grace period."""
    deadline = time.monotonic() + GRACE
    while (running := descendants()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return running


def terminate() -> None:
    # The second KILL reaches the children that were forked during the first.
    for number in signal.SIGTERM, signal.SIGKILL, signal.SIGKILL:
        for pid in descendants():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        wait_for_exit()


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
        wait_for_exit()
    return 128 + number


def step_directory() -> Path:
    numbers = itertools.count()
    while True:
        directory = Path(tempfile.gettempdir(), str(next(numbers)))
        with contextlib.suppress(FileExistsError):
            directory.mkdir()
            return directory


def report_leftovers(directory: Path) -> int:
    leftovers = [f"process {pid} ({name})" for pid, name in wait_for_exit().items()]
    leftovers += map(str, directory.iterdir())
    for leftover in leftovers:
        print(f"FAILED cleanup: {leftover} was left behind")
    return int(bool(leftovers))


def run(command: list[str], is_step: bool) -> int:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD, *STOP_SIGNALS})
    # The name is short, because the path of a UNIX socket has at most 107 bytes.
    directory = step_directory() if is_step else Path(tempfile.mkdtemp(prefix="mu")).resolve()
    try:
        if os.geteuid() == 0:
            # Servers such as PostgreSQL run as other users.
            directory.chmod(0o1777)
        variables = os.environ | {"TMPDIR": str(directory), "TESTS_SUPERVISOR": str(os.getpid())}
        defaults = {signal.SIGPIPE, signal.SIGXFSZ, *STOP_SIGNALS}
        status = wait_for_command(os.posix_spawnp(command[0], command, variables, setsigmask=(), setsigdef=defaults))
        is_interrupted = status - 128 in STOP_SIGNALS
        return max(status, report_leftovers(directory)) if is_step and not is_interrupted else status
    finally:
        terminate()
        empty(directory)
        directory.rmdir()


if __name__ == "__main__":
    sys.exit(run(sys.argv[2:], is_step=sys.argv[1] == "step"))
