"""The examples, as a user runs them."""

from __future__ import annotations

import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable, Dict, Iterable, List, Optional, Set

import pytest

import muster
from support import Programs, Sidecar, eventually

EXAMPLES = Path(os.environ["MUSTER_ROOT"]) / "bindings/python/examples"
SHELL = Path(os.environ["MUSTER_ROOT"]) / "bindings/shell"
RUST = Path(os.environ["MUSTER_RUST_EXAMPLES"])


def sample_of(language: str, name: str) -> List[Any]:
    if language == "python":
        return [sys.executable, EXAMPLES / f"{name}.py"]
    return [(SHELL if language == "shell" else RUST) / name]


@pytest.mark.parametrize("language", ["python", "shell", "rust"])
def test_call(sidecar: Any, language: str) -> None:
    command = [*map(str, sample_of(language, "call")), "@all", "kill", "4711", sidecar.socket]
    told = subprocess.run(command, check=True, capture_output=True, text=True)
    assert told.stdout == "n1 not-done no-consumer\n"


@pytest.mark.parametrize("language", ["python", "shell", "rust"])
def test_join_watch_and_leave(
    cluster: Callable[..., Any], programs: Programs, language: str, tmp_path: Path
) -> None:
    def sample(name: str) -> List[Any]:
        return sample_of(language, name)

    first = cluster("n1")
    first.client().coordinator(wait=20)
    second = type(first)(tmp_path, "n2", "--expect=2")
    try:
        _, said = programs.start(*sample("watch"), first.socket)
        said.wait_for("n1 is alive")
        subprocess.run([*map(str, sample("join")), first.addr, second.socket], check=True)
        said.wait_for("member-up n2")
        subprocess.run([*map(str, sample("leave")), second.socket], check=True)
        said.wait_for("member-left n2")
        refused = subprocess.run([*map(str, sample("leave")), "/nowhere"], capture_output=True)
        assert refused.returncode != 0 and b"/nowhere" in refused.stderr or language == "shell"
    finally:
        second.kill()


@pytest.mark.parametrize("language", ["python", "shell", "rust"])
def test_lock(sidecar: Any, programs: Programs, language: str) -> None:
    client = sidecar.client()
    holder, said = programs.start(*sample_of(language, "lock"), "a", sidecar.socket)
    line, token = said.wait_for("held"), client.held_lock("a").token
    assert str(token) in line
    client.take_lock("a")
    said.wait_for("taken-away")
    holder.terminate()
    with client.lock("a", timeout=20) as lock:
        assert lock.token > token


def test_the_first_example_of_the_readme(
    cluster: Callable[..., Any], programs: Programs
) -> None:
    readme = (EXAMPLES.parent / "README.md").read_text(encoding="utf-8")
    example = readme.split("```python\n")[1].split("```")[0]
    first = cluster("n1")
    first.client().coordinator(wait=20)
    here = {**os.environ, "MUSTER_SOCKET": first.socket, "PYTHONUNBUFFERED": "1"}
    started, said = programs.start(sys.executable, "-c", example, env=here)
    # It watches from when it has connected; until then nobody would be told of.
    names = iter(f"n{number}" for number in range(2, 100))

    def told() -> bool:
        assert started.poll() is None, said.lines
        cluster(next(names), "--tag=role=worker")
        return any("is a new worker" in line for line in said.lines)

    eventually(told)
    second = cluster("last", "--tag=role=worker")
    said.wait_for("last is a new worker")
    second.kill()
    said.wait_for("last is dead, agreed as view")
    assert started.poll() is None


#: With `MUSTER_JOBS=10000` the pools show what their READMEs say.
JOBS = int(os.environ.get("MUSTER_JOBS", "500"))
KILLS = 8 if JOBS <= 500 else JOBS // 100


class Hosts:
    """Sidecars with programs beside each. They are killed, and come back."""

    def __init__(
        self, folder: Path, programs: Programs, beside: Callable[[Sidecar], List[Any]], **options: Any
    ) -> None:
        self.folder, self.programs, self.beside, self.options = folder, programs, beside, options
        self.sidecars: Dict[str, Sidecar] = {}
        self.running: Dict[str, List[Any]] = {}
        #: Processes of programs that have ended.
        self.ended: List[int] = []
        for number in range(1, 8):
            self.start(f"n{number}")
        self.tend()

    def client(self) -> muster.Client:
        return next(iter(self.sidecars.values())).client()

    def start(self, name: str) -> None:
        join = [f"--join={sidecar.addr}" for sidecar in list(self.sidecars.values())[:2]]
        self.sidecars[name] = Sidecar(self.folder, name, "--voters=7", *join)

    def tend(self) -> None:
        """Starts programs that do not run, as systemd would."""
        for name, sidecar in self.sidecars.items():
            running = self.running.get(name, [])
            for place, command in enumerate(self.beside(sidecar)):
                if place == len(running):
                    running.append(None)
                elif running[place].poll() is None:
                    continue
                else:
                    self.ended.append(running[place].pid)
                running[place] = self.programs.start(*command, **self.options)[0]
            self.running[name] = running

    def kill(self, hosts: Set[str], sidecars: Set[str]) -> None:
        """Kills the programs of these hosts and these sidecars at once."""
        for process in [process for name in hosts for process in self.running[name]]:
            os.killpg(process.pid, signal.SIGKILL)
        gone = [self.sidecars.pop(name) for name in sidecars]
        for sidecar in gone:
            assert sidecar.process is not None
            sidecar.process.send_signal(signal.SIGKILL)
        for sidecar in gone:
            sidecar.kill()
            self.start(sidecar.name)

    def wait_for(self, check: Callable[[], bool]) -> None:
        def is_so() -> bool:
            self.tend()
            return check()

        eventually(is_so, 120)

    def is_whole(self) -> bool:
        """Whether all vote: then three of them may die."""
        try:
            members = self.client().members(consistent=True)
        except muster.Refused:
            return False
        up = {member.instance for member in members if member.voter}
        return up == {
            sidecar.client().member(name).instance for name, sidecar in self.sidecars.items()
        }

    def leader(self) -> Optional[str]:
        """Beside which sidecar the program has the lock; none while that is one that was killed."""
        (holder,) = [lock.holder for lock in self.client().locks()] or [None]
        if holder is None:
            return None
        now = self.sidecars[holder.member].client().member(holder.member)
        return holder.member if now.instance == holder.instance else None

    def hurt(self, done: Callable[[], int]) -> None:
        """Kills again and again while jobs are done, until all are."""
        dice = random.Random(7)
        for kill in range(KILLS):
            self.wait_for(lambda: done() >= JOBS * kill // KILLS)
            self.wait_for(self.is_whole)
            names = sorted(self.sidecars)
            if kill == KILLS // 2:
                # The leader with its sidecar, a worker with its own, and one more sidecar, the
                # coordinator's if it is not that of the leader. The first hosts have workers.
                leader = eventually(self.leader)
                coordinator = self.client().coordinator(wait=20).name
                worker, third = [name for name in names if name not in (leader, coordinator)][:2]
                third = third if coordinator == leader else coordinator
                self.kill({leader, worker}, {leader, worker, third})
            else:
                victim = dice.choice(names)
                self.kill({victim}, {victim} if dice.random() < 0.5 else set())
        self.wait_for(lambda: done() == JOBS)

    def end(self) -> None:
        for sidecar in self.sidecars.values():
            sidecar.kill()


def done_of(journal: Path) -> int:
    """How many jobs are done."""
    lines = journal.read_text().splitlines() if journal.exists() else []
    return len({line.split()[1] for line in lines if line.startswith("done")})


def twice_of(journal: Path, ended: Iterable[int]) -> int:
    """How many jobs ran twice. Each had been the last one of a process that ended."""
    runs: Dict[str, List[str]] = {}
    last: Dict[str, str] = {}
    for line in journal.read_text().splitlines():
        word, job, _, process = line.split()
        if word == "begin":
            runs.setdefault(job, []).append(process)
            last[process] = job
    again = {job: processes for job, processes in runs.items() if len(processes) > 1}
    for job, processes in again.items():
        for process in processes[:-1]:
            assert int(process) in set(ended) and last[process] == job, (job, processes)
    return len(again)


def test_a_pool_loses_no_job_and_runs_only_those_of_the_dead_twice(
    programs: Programs, tmp_path: Path
) -> None:
    results, pool = tmp_path / "results.txt", EXAMPLES / "pool/pool.py"

    def beside(sidecar: Sidecar) -> List[Any]:
        of_it = ["--socket", sidecar.socket, "--results", results, "--seconds", "0.02"]
        return [[sys.executable, pool, *of_it]]

    hosts = Hosts(tmp_path, programs, beside)
    try:
        add = [sys.executable, pool, "--socket", hosts.sidecars["n3"].socket, "--jobs", str(JOBS)]
        subprocess.run(add, check=True)
        begun = time.monotonic()
        hosts.hurt(lambda: done_of(results))
        took = time.monotonic() - begun
        twice = twice_of(results, hosts.ended)
        print(f"{JOBS} jobs in {took:.0f} s, {KILLS} times something killed, {twice} ran twice")
        # Who gives orders with an older token is refused.
        client, order = hosts.client(), json.dumps([1, 1, 0, 10])
        topic = f"work-{client.member('n3').apps['worker']['attachment']}"
        assert client.call("n3", topic, order).status == 1
    finally:
        hosts.end()


def test_a_pool_runs_no_job_twice_while_its_agents_restart(
    trio: List[Sidecar], programs: Programs, tmp_path: Path
) -> None:
    results, pool = tmp_path / "results.txt", [sys.executable, EXAMPLES / "pool/pool.py"]
    options = ["--results", results, "--seconds", "0.05"]
    workers = [programs.start(*pool, "--socket", one.socket, *options)[1] for one in trio]
    subprocess.run([*pool, "--socket", trio[0].socket, "--jobs", "400"], check=True)
    for turn, sidecar in enumerate(trio, 1):
        eventually(lambda: done_of(results) >= 100 * turn, 60)
        sidecar.stop()
        sidecar.start()
    eventually(lambda: done_of(results) == 400, 60)
    assert [worker.process.poll() for worker in workers] == [None] * 3, [w.lines for w in workers]
    assert twice_of(results, []) == 0


def test_celery_on_redis_loses_no_task_and_runs_only_those_of_the_dead_twice(
    programs: Programs, tmp_path: Path
) -> None:
    redis = shutil.which("redis-server")
    assert redis is not None, "apt-get install redis-server"
    broker, journal = tmp_path / "redis.sock", tmp_path / "journal.txt"
    programs.start(redis, "--port", "0", "--unixsocket", broker, "--save", "", cwd=tmp_path)
    eventually(broker.exists)
    environment = {**os.environ, "BROKER": f"redis+socket://{broker}", "C_FORCE_ROOT": "1"}
    here = {"cwd": EXAMPLES / "celery_pool", "env": environment}
    celery = [sys.executable, "-m", "celery", "-A", "tasks", "worker", "-I", "muster_worker"]

    def beside(sidecar: Sidecar) -> List[Any]:
        environment["MUSTER_SOCKET"] = sidecar.socket
        requeue = [sys.executable, "requeue.py", "--socket", sidecar.socket]
        # Three hosts are there for their votes.
        is_worker = sidecar.name < "n5"
        return [requeue, [*celery, "-n", f"{sidecar.name}@test", "-c", "1"]][: 1 + is_worker]

    hosts = Hosts(tmp_path, programs, beside, **here)
    try:
        # Each tenth is not to begin yet: workers hold it until then, or until they are killed.
        send = f"""
from tasks import work
for job in range({JOBS}):
    countdown = {JOBS // 100} if job % 10 == 9 else 0
    work.apply_async((job, 0.02, {str(journal)!r}), countdown=countdown)
"""
        begun = time.monotonic()
        subprocess.run([sys.executable, "-c", send], check=True, **here)
        hosts.hurt(lambda: done_of(journal))
        took = time.monotonic() - begun
        twice = twice_of(journal, hosts.ended)
        print(f"{JOBS} tasks in {took:.0f} s, {KILLS} times something killed, {twice} ran twice")

        # One more, to see how soon a task of a killed worker begins again.
        journal = tmp_path / "last.txt"
        send = f"from tasks import work; work.delay(0, 1, {str(journal)!r})"
        subprocess.run([sys.executable, "-c", send], check=True, **here)
        eventually(journal.exists)
        eventually(lambda: journal.read_text().endswith("\n"))
        os.killpg(int(journal.read_text().split()[-1]), signal.SIGKILL)
        killed = time.monotonic()
        eventually(lambda: journal.read_text().count("begin") == 2)
        print(f"the task of a killed worker begins again after {time.monotonic() - killed:.2f} s")
    finally:
        hosts.end()
