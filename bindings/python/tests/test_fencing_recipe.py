"""The fencing recipe in `docs/locks.md`, against a PostgreSQL server that the test starts."""

from __future__ import annotations

import os
import pwd
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Callable, Iterator

import pytest

pytestmark = pytest.mark.system

PAGE = (Path(os.environ["MUSTER_ROOT"]) / "docs/locks.md").read_text(encoding="utf-8")
SCHEMA = PAGE.split("```sql\n")[1].split("```")[0]
RECIPE = next(code for part in PAGE.split("```python\n")[1:] if "psycopg" in (code := part.split("```")[0]))
#: Real tokens start at the Unix time in microseconds, and need 64 bits.
OLD, NEW = 1798065893000002, 1798065893000003
#: Stops the process in the middle of its transaction, while it holds the row lock.
FREEZE = """
import signal
execute = db.execute
def execute_and_freeze(query, *arguments):
    cursor = execute(query, *arguments)
    if query.startswith("INSERT"):
        os.kill(os.getpid(), signal.SIGSTOP)
    return cursor
db.execute = execute_and_freeze
"""

Scheduler = Callable[[int, str], "subprocess.Popen[str]"]


def connect(url: str) -> Any:
    # Imported here, because `tests/run` collects this module without the package.
    import psycopg

    return psycopg.connect(url)


@pytest.fixture
def database() -> Iterator[str]:
    """The connection string of a new server that has the recipe's tables. It listens only on a UNIX socket."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"))
    assert found, "apt-get install postgresql"
    # PostgreSQL refuses to run as root.
    user = pwd.getpwnam("postgres").pw_uid if os.geteuid() == 0 else os.geteuid()
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, user, -1)

        def pg_ctl(*arguments: str) -> None:
            command = [str(found[-1]), "--silent", "--pgdata", f"{folder}/data", *arguments]
            subprocess.run(command, check=True, user=user, cwd=folder)

        pg_ctl("initdb", "-o", "--no-sync --auth=trust --username=test --locale=C --encoding=UTF8")
        pg_ctl("start", "--wait", "--log", f"{folder}/log", "-o", f"-h '' -k {folder} -p 5432 -F")
        try:
            url = f"host={folder} port=5432 user=test dbname=postgres"
            with connect(url) as db:
                db.execute(SCHEMA.encode())
            yield url
        finally:
            pg_ctl("stop", "--mode", "immediate")


@pytest.fixture
def scheduler(database: str) -> Iterator[Scheduler]:
    """Starts the recipe with a token, followed by more code."""
    started: list[subprocess.Popen[str]] = []

    def start(token: int, code: str) -> subprocess.Popen[str]:
        env = {**os.environ, "MUSTER_TOKEN": str(token), "DATABASE_URL": database}
        command = [sys.executable, "-c", f"{RECIPE}\n{code}"]
        started.append(subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True))
        return started[-1]

    yield start
    for process in started:
        with process:
            process.kill()


def errors(process: subprocess.Popen[str]) -> str:
    """Waits for the process to exit, and returns its standard error."""
    return process.communicate(timeout=60)[1]


def jobs(database: str) -> list[str]:
    with connect(database) as db:
        return [job for (job,) in db.execute("SELECT job FROM plan ORDER BY job")]


def test_a_replaced_scheduler_cannot_write(database: str, scheduler: Scheduler) -> None:
    assert errors(scheduler(OLD, "write('a'); write('b')")) == ""
    assert errors(scheduler(NEW, "write('c')")) == ""
    assert errors(scheduler(OLD, "write('d')")) == "another scheduler leads\n"
    assert errors(scheduler(NEW, "write('e')")) == ""
    assert jobs(database) == ["a", "b", "c", "e"]


def test_a_scheduler_frozen_in_a_transaction_does_not_block_its_successor(database: str, scheduler: Scheduler) -> None:
    frozen = scheduler(OLD, f"{FREEZE}\nwrite('stale')")
    _, status = os.waitpid(frozen.pid, os.WUNTRACED)
    assert os.WIFSTOPPED(status), errors(frozen)
    assert errors(scheduler(NEW, "write('fresh')")) == ""
    frozen.send_signal(signal.SIGCONT)
    assert "psycopg" in errors(frozen) and frozen.returncode != 0
    assert jobs(database) == ["fresh"]
