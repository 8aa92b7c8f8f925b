"""A shard worker that runs a thread for each shard."""

from __future__ import annotations

import contextlib
import inspect
import threading
from typing import Any, Callable, Mapping, Optional

from . import _lib, _operations
from ._calls import Call
from ._locks import Lost
from ._membership import JoinRequest, Ownership
from ._shards import BaseWorker, OwnedShard, Slot
from ._waiting import Closing, Deadline
from .errors import MusterError, UsageError, WrongUse


class Shard(OwnedShard):
    """A shard that this worker owns.

    The event ``stop`` is set when the shard is revoked, when the worker leaves, and when only the
    grace period is left without a renewal. ``stop.is_set()`` checks the clock, so it is correct even
    immediately after the process was suspended.
    """

    stop: threading.Event


Work = Callable[[Shard], object]
Handler = Callable[[Shard, Call], Optional[_operations.Bytes]]


class Worker(BaseWorker[Shard, Call], Closing):
    """A worker of a shard group. It runs in the background until it is closed or the process exits.

    A native thread renews the lease, without the GIL. A forked child does not inherit the shards:
    there, ``stop`` is set.
    """

    def __init__(
        self,
        client: Any,
        request: JoinRequest,
        work: Work,
        answers: Mapping[str, Handler],
        check: Callable[[], None],
    ) -> None:
        for function in work, *answers.values():
            if not callable(function) or inspect.iscoroutinefunction(function):
                raise UsageError(
                    f"{function!r} is not a plain function: pass one, or use muster.aio.Client for "
                    "coroutine functions"
                )
        check()
        super().__init__(client, request, answers, Call)
        self._work = work
        self._accepted, self._done = threading.Event(), threading.Event()
        self._local = threading.local()
        thread = threading.Thread(target=self._run, name="muster-shards", daemon=True)
        try:
            thread.start()
            while not self._accepted.wait(_lib.CHECK_INTERVAL):
                check()
        except BaseException:
            self.leave()
            if thread.is_alive():
                self._done.wait()
            raise
        if self.name is None:
            self._raise_error()

    def wait(self, timeout: Optional[float] = None) -> bool:
        """Waits until the worker has left and all its work has ended. Returns False after
        ``timeout`` seconds. Raises the error that ended the worker, if there was one."""
        self._check_process()
        if getattr(self._local, "is_inside", False):
            raise WrongUse("work cannot wait for its own worker: call `leave` instead")
        deadline = Deadline(timeout)
        while not self._done.wait(deadline.step):
            if deadline.is_over:
                return False
        self._raise_error()
        return True

    def close(self) -> None:
        """Leaves the group: sets ``stop`` on all shards, and releases each when its work has ended.
        Returns when all are released. Does nothing in a forked child."""
        if not self._is_inherited:
            self.leave()
            self.wait()

    def _run(self) -> None:
        try:
            self._step()
            while not self._is_over:
                if self.name is not None:
                    self._accepted.set()
                descriptors, deadline = self._awaited()
                deadline.wait(*descriptors)
                self._step()
        finally:
            self._done.set()
            self._accepted.set()

    def _new_shard(self, number: int, token: int, ownership: Ownership) -> Shard:
        shard = Shard(self.group, number, token, ownership)
        shard.stop = Lost(ownership)
        return shard

    def _start_work(self, slot: Slot[Shard]) -> None:
        self._spawn(slot, True, lambda: self._work(slot.shard))

    def _start_handler(self, slot: Slot[Shard], call: Call) -> None:
        self._spawn(slot, False, lambda: self._answer(slot.shard, call))

    def _spawn(self, slot: Slot[Shard], is_work: bool, function: Callable[[], object]) -> None:
        def run() -> None:
            self._local.is_inside = True
            try:
                function()
            except BaseException as error:  # Logged by the worker's thread.
                self._report(slot, is_work, error)
            else:
                self._report(slot, is_work, None)

        name = f"muster-shard-{self.group}-{slot.shard.number}"
        try:
            threading.Thread(target=run, name=name, daemon=True).start()
        except RuntimeError as error:  # The process has reached its limit of threads.
            self._report(slot, is_work, error)

    def _answer(self, shard: Shard, call: Call) -> None:
        try:
            if call.begin():
                answer = self._answers[call.topic](shard, call)
                call.answer(b"" if answer is None else answer)
        except Exception as error:
            if call.has_begun:
                with contextlib.suppress(MusterError):
                    call.answer(_operations.failure_answer(error), 1)
            raise
        finally:
            call.abandon()
